/**
 * `kill -9` at five moments of the growth to three control planes, and at five of their restore. The next run must
 * complete each. Needs root.
 *
 * npm run e2e -- control-plane-kills [STEP...] [--in FOLDER]
 * Without steps it runs all. With a folder, the lab is kept, and later runs go on with it.
 */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { etcdctlScript } from '../../kube/control-plane/etcd.ts'
import { ends, killAt, type Moment, starts, waitsFor } from '../support/control-plane/kills.ts'
import { proveUninstall } from '../support/control-plane/uninstall.ts'
import { equal, figure, proof, selectSteps } from '../support/proof.ts'
import { changedIds } from '../support/run-playbook.ts'
import { SmallLab, smallHosts } from '../support/small-lab.ts'

const { values, positionals } = parseArgs({ options: { in: { type: 'string' } }, allowPositionals: true })
const lab = await SmallLab.make({ name: 'planes', folder: values.in })
// For the backup's key.
process.env.XDG_CONFIG_HOME = lab.folder

const { cp, ...others } = smallHosts
const controlPlanes = ['cp', 'cp2', 'cp3']
const hosts = { ...Object.fromEntries(controlPlanes.map(name => [name, { ...cp }])), ...others }
const kubectl = (args: string, host = 'cp') => lab.on(host, `kubectl --kubeconfig /etc/kubernetes/admin.conf ${args}`)
const file = '/mnt/nfs-share/day'

async function expectWhole(what: string): Promise<void> {
  const members = await lab.on('cp3', `${etcdctlScript}\netcdctl member list | cut -d, -f3,6 | tr -d ' ' | sort`)
  const voters = controlPlanes.map(name => `${name},false`)
  equal(members.trim().split('\n'), voters, 'members of etcd, and whether they are learners')
  equal(atob(await kubectl("get secret data --output 'jsonpath={.data.day}'", 'cp3')), 'monday', 'the Secret')
  equal((await lab.on('nfs', `cat ${file}`)).trim(), 'monday', 'the file')
  const second = await lab.up()
  equal(second.exit, 0, 'exit status of one more up')
  figure(`${what}: changes of one more up`, changedIds(second).length, { atMost: 0 }, '')
  equal((await lab.start('verify').done).exit, 0, 'exit status of verify')
}

async function build(): Promise<void> {
  const { exit, events } = await lab.up()
  equal(exit, 0, 'exit status of up')
  equal(JSON.stringify(events).match(/\b[a-z0-9]{6}\.[a-z0-9]{16}\b/), null, 'bootstrap tokens in the events')
  await kubectl('create secret generic data --from-literal day=monday')
  await lab.on('nfs', `echo monday >${file}`)
}

const ofGrowth: readonly Moment[] = [
  ['while the only member of etcd restarts', waitsFor('the control plane', 'waiting for etcd'), 2],
  ["while the clients get the proxy's address", starts('cluster-settings'), 1],
  ['when the second member is a learner', waitsFor('kubeadm join', '[etcd]'), 0],
  ['with two members', ends('kubeadm-join'), 3],
  ["while the worker's kubelet is pointed at the proxy", starts('kubelet-settings', 'worker1'), 1],
]

async function grow(): Promise<void> {
  await lab.rewrite({ hosts })
  await killAt(ofGrowth, () => lab.start('up', '--yes'))
  equal((await lab.up()).exit, 0, 'exit status of the last run')
  await expectWhole('growth')
  const direct = "ss -Htnp state established '( dport = :6443 )' | grep -E 'kubelet|kube-proxy|flanneld' || :"
  equal(await lab.on('worker1', direct), '', 'clients that bypass the proxy')
}

const ofRestore: readonly Moment[] = [
  ['while the snapshot is unpacked', starts('restore', 'snapshot'), 1],
  ['while the nodes are reset', starts('restore', 'node'), 3],
  ["while etcd's data is replaced", starts('restore', 'etcd'), 1],
  ['while the volumes are replaced', starts('restore', '/mnt/nfs-share'), 0],
  ['while kubeadm starts the control plane', waitsFor('kubeadm init', '[control-plane-check]'), 0],
]

async function restore(): Promise<void> {
  await lab.rewrite({ hosts })
  const archive = join(lab.folder, 'lab.tar.age')
  await rm(archive, { force: true })
  equal((await lab.start('backup', '--out', archive).done).exit, 0, 'exit status of backup')
  await kubectl('delete secret data')
  await kubectl('create configmap newer')
  await lab.on('nfs', `echo tuesday >${file}`)
  const start = () => lab.start('restore', archive, '--yes')
  await killAt(ofRestore, start)
  equal((await lab.up()).end?.failure?.code, 'restore-unfinished', 'error of up')
  equal((await start().done).exit, 0, 'exit status of the last run')
  equal(await kubectl('get configmap newer --ignore-not-found'), '', 'what is newer than the backup')
  await expectWhole('restore')
}

const steps = {
  build: ['up builds a lab with one control plane, which gets data', build],
  grow: ['five killed runs and one more give it three', grow],
  restore: ['five killed runs and one more restore it', restore],
  uninstall: ['down --uninstall leaves only the data', () => proveUninstall(lab, hosts, file)],
} as const

await proof('killed changes of the control plane', selectSteps(steps, positionals), () => lab.end())
