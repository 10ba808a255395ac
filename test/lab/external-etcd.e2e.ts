/**
 * A lab whose etcd runs on three hosts of its own: built, changed, deprived of a member, backed up and restored, given
 * more control planes, and shrunk to one member. Needs root.
 *
 * npm run e2e -- external-etcd [STEP...] [--in FOLDER]
 * Without steps it runs all. With a folder, the lab is kept, and later runs go on with it.
 */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import pRetry from 'p-retry'
import { etcdctlScript } from '../../kube/control-plane/etcd.ts'
import { attributes, converge, failures } from '../support/control-plane/converge.ts'
import { proveUninstall } from '../support/control-plane/uninstall.ts'
import { killHost } from '../support/local-lab.ts'
import { equal, holds, proof, selectSteps } from '../support/proof.ts'
import { changedIds } from '../support/run-playbook.ts'
import { SmallLab, smallHosts } from '../support/small-lab.ts'

const { values, positionals } = parseArgs({ options: { in: { type: 'string' } }, allowPositionals: true })
const lab = await SmallLab.make({ name: 'etcd', folder: values.in })
// For the backup's key.
process.env.XDG_CONFIG_HOME = lab.folder

const three = ['etcd1', 'etcd2', 'etcd3']
const secret = 'kept-through-every-change'
const kubectl = (args: string, host = 'cp') => lab.on(host, `kubectl --kubeconfig /etc/kubernetes/admin.conf ${args}`)
const etcdctl = (args: string) => lab.on('etcd2', `${etcdctlScript}\netcdctl ${args}`)

/** All steps after `build` have them. */
const etcdFlags = { 'quota-backend-bytes': 1073741824 }

function hostsWith(etcd: readonly string[], controlPlanes: readonly string[]) {
  const { cp, ...others } = smallHosts
  return {
    ...Object.fromEntries(controlPlanes.map(name => [name, { ...cp }])),
    ...Object.fromEntries(etcd.map(name => [name, { groups: ['etcd'], memory: '1G', cpus: 1 }])),
    ...others,
  }
}

function declare({ etcd = three, controlPlanes = ['cp'], vars = {} } = {}): Promise<void> {
  return lab.rewrite({
    hosts: hostsWith(etcd, controlPlanes),
    vars: { 'control-plane': { ignorePreflightErrors: ['NumCPU'], etcdFlags, ...vars }, 'etcd-snapshots': { keep: 2 } },
  })
}

async function expectWhole(members = three): Promise<void> {
  equal((await etcdctl('member list | cut -d, -f3 | sort')).trim().split(/\s+/), members, 'members of etcd')
  equal(await kubectl("get secret data --output 'jsonpath={.data.word}' | base64 -d"), secret, 'the Secret')
  const servers = await lab.on('cp', "tr '\\0' '\\n' </proc/$(pidof kube-apiserver)/cmdline | grep -e --etcd-servers")
  equal(servers.split(',').length, members.length, `endpoints in ${servers}`)
}

async function build(): Promise<void> {
  await declare({ vars: { etcdFlags: {} } })
  await converge(lab, 'a new lab')
  await kubectl(`create secret generic data --from-literal word=${secret}`)
  await expectWhole()
  equal((await lab.on('cp', 'pidof etcd || :')).trim(), '', 'etcd on the control plane')
  holds((await etcdctl('get /registry/secrets/default/data -w fields')).includes('secretbox:v1:key1:'), 'encrypted')
  await Promise.all(three.map(host => lab.on(host, 'systemctl start etcd-snapshot')))
  holds((await lab.on('nfs', 'ls /var/backups/etcd-snapshots')).startsWith('etcd-'), 'the timer has saved a snapshot')
}

async function refuse(): Promise<void> {
  const cases: readonly [Parameters<typeof declare>[0], string][] = [
    [{ etcd: [] }, 'etcd-left'],
    [{ etcd: ['etcd4'] }, 'etcd-left'],
    [{ controlPlanes: ['cp2'] }, 'cluster-keys-lost'],
  ]
  for (const [inventory, code] of cases) {
    await declare(inventory)
    equal(failures(await lab.up('--check')), [code], `error for ${JSON.stringify(inventory)}`)
  }
}

async function change(): Promise<void> {
  await lab.on('etcd1', 'rm /etc/kubernetes/pki/etcd/healthcheck-client.crt')
  await lab.on('etcd3', "echo 'maxPods: 5' >>/var/lib/kubelet/config.yaml")
  await declare()
  const changed = attributes(await converge(lab, 'a flag and two manual changes'))
  const expected = [
    ...three.map(host => `${host}: etcd --quota-backend-bytes`),
    ...['etcd1: pki/etcd/healthcheck-client.crt', 'etcd3: config.yaml maxPods'],
  ]
  equal(
    expected.filter(name => !changed.includes(name)),
    [],
    'changes that were not made',
  )
  await expectWhole()
}

async function replace(): Promise<void> {
  await killHost(join(lab.folder, 'state'), lab.name, 'etcd1')
  await pRetry(() => kubectl('annotate secret data without=etcd1 --overwrite'), { retries: 3 })
  await lab.removeHost('etcd1')
  await declare()
  await converge(lab, 'the first member replaced', /nfs-export/)
  await expectWhole()
}

async function restore(): Promise<void> {
  await declare()
  const archive = join(lab.folder, 'lab.tar.age')
  await rm(archive, { force: true })
  equal((await lab.start('backup', '--out', archive).done).exit, 0, 'exit status of backup')
  await kubectl('delete secret data')
  await kubectl('create configmap newer')
  equal((await lab.start('restore', archive, '--yes').done).exit, 0, 'exit status of restore')
  await expectWhole()
  equal(await kubectl('get configmap newer --ignore-not-found'), '', 'what is newer than the backup')
  equal(changedIds(await lab.up()), [], 'changes of the next up')
}

async function shrink(): Promise<void> {
  await declare({ etcd: ['etcd2'], vars: { encryptionKey: 2 } })
  await converge(lab, '3 -> 1 members, and a new key')
  await expectWhole(['etcd2'])
  holds((await etcdctl('get /registry/secrets/default/data -w fields')).includes('secretbox:v1:key2:'), 'the new key')
}

async function grow(): Promise<void> {
  await declare({ etcd: ['etcd2'], controlPlanes: ['cp', 'cp2', 'cp3'], vars: { encryptionKey: 2 } })
  await converge(lab, '1 -> 3 control planes')
  await expectWhole(['etcd2'])
  equal((await kubectl('get nodes', 'cp3')).match(/ Ready /g)?.length, 4, 'ready nodes')
}

async function uninstall(): Promise<void> {
  const file = '/mnt/nfs-share/data'
  await lab.on('nfs', `echo ${secret} >${file}`)
  await proveUninstall(lab, hostsWith(['etcd2'], ['cp', 'cp2', 'cp3']), file)
}

const steps = {
  build: ['up builds the lab, and no control plane runs etcd', build],
  refuse: ['an inventory that would lose the data or the keys is refused', refuse],
  change: ['a flag reaches one member after the other, and manual changes are repaired', change],
  replace: ['the API works without the first member, and up replaces it', replace],
  restore: ['a backup is restored in place', restore],
  shrink: ['three members become one, and the key is rotated', shrink],
  grow: ['one control plane becomes three', grow],
  uninstall: ['down --uninstall leaves only the data', uninstall],
} as const

await proof('external etcd', selectSteps(steps, positionals), () => lab.end())
