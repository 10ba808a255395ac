/**
 * The control plane is state: a lab of the release c265968 is taken over, changed by hand and by its inventory, encrypted,
 * grown to three control planes, deprived of the first, left to expire, and shrunk again. Needs root.
 */

import assert from 'node:assert'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { beforeAll, describe, expect } from 'vitest'
import { etcdctlScript } from '../../kube/control-plane/etcd.ts'
import { type ManualChange, ofControlPlane, ofObjectsAndWorkers } from '../support/control-plane/manual-changes.ts'
import { smallHosts } from '../support/lab.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure } from '../support/log.ts'
import { checkOut, runPlaybookOf } from '../support/release.ts'
import { attributes, changedIds, failures } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const lab = useNewLab({ name: 'planes' })

const controlPlanes = ['cp', 'cp2', 'cp3']
const kubectl = 'kubectl --kubeconfig /etc/kubernetes/admin.conf'

let encryptionKey = 1

function declare(count: number, controlPlane: object = {}, others: object = {}): Promise<void> {
  const { cp, ...rest } = smallHosts
  return lab.rewrite({
    hosts: { ...Object.fromEntries(controlPlanes.slice(0, count).map(name => [name, { ...cp }])), ...rest },
    vars: { 'control-plane': { ignorePreflightErrors: ['NumCPU'], encryptionKey, ...controlPlane }, ...others },
  })
}

const secret = 'kept-through-every-change'

async function storeData(): Promise<void> {
  await lab.kubectl(`create secret generic data --from-literal word=${secret}`)
  await lab.on('nfs', `echo ${secret} >/srv/data`)
}

/** Builds the lab, or gives it this many control planes, so that each step can run alone. */
async function prepare(count: number): Promise<void> {
  const isNew = !existsSync(lab.stateFolder)
  if (!isNew) encryptionKey = Number(/:v1:key(\d+):/.exec(await storedSecret())?.[1] ?? 1)
  await declare(count)
  await lab.succeed('up', '--yes')
  if (isNew) await storeData()
}

async function hasData(host = 'cp'): Promise<void> {
  const read = `${kubectl} get secret data --output 'jsonpath={.data.word}' | base64 -d`
  expect((await lab.on(host, read)).trim(), 'the Secret').toEqual(secret)
  expect((await lab.on('nfs', 'cat /srv/data')).trim(), 'the file').toEqual(secret)
}

const storedSecret = (): Promise<string> =>
  lab.on('cp', `${etcdctlScript}\netcdctl get /registry/secrets/default/data --write-out fields`)

const members = async (host: string): Promise<readonly string[]> =>
  (await lab.on(host, `${etcdctlScript}\netcdctl member list | cut -d, -f3 | sort`)).trim().split(/\s+/)

async function buildEarlier(): Promise<void> {
  const release = join(lab.folder, 'release')
  if (!existsSync(release)) await checkOut('c265968', release)
  const built = await runPlaybookOf(release, 'up', ['--inventory', lab.inventory], lab.env)
  expect(built.exit, 'exit status of the earlier release').toBe(0)
  await storeData()
}

async function takeOver(): Promise<void> {
  const settings = (ids: readonly string[]) => ids.filter(id => /static-pods|-settings/.test(id))
  const check = await lab.up('--check')
  assert(check.exit === 0 || check.exit === 2, 'check knows everything')
  expect(settings(changedIds(check)), 'settings of an untouched lab that would change').toEqual([])

  await lab.on('worker1', "echo 'maxPods: 42' >>/var/lib/kubelet/config.yaml")
  const unasked = await lab.run('up')
  expect([unasked.exit, settings(changedIds(unasked))], 'a run that cannot ask').toEqual([0, []])
  assert(unasked.stderr.includes('worker1: config.yaml maxPods: 42 -> not set'), 'it shows the manual change')
  await lab.converge('takeover')
}

async function repair(changes: readonly ManualChange[], what: string): Promise<void> {
  for (const { host, script } of changes) await lab.on(host, script)
  const drift = await lab.run('drift')
  const unnamed = changes
    .map(({ host, named }) => `${host}: ${named}`)
    .filter(name => !attributes(drift).includes(name))
  expect([drift.exit, unnamed], 'exit status of drift, and the changes that it does not name').toEqual([2, []])
  await lab.converge(what)
  expect(changes.length, 'manual changes').toBeGreaterThanOrEqual(10)
  await hasData()
}

async function variables(): Promise<void> {
  const controlPlane = {
    certSANs: ['api.lab.test'],
    apiServerFlags: { 'audit-log-path': '/var/log/kubernetes/audit.log' },
    apiServerMounts: ['/var/log/kubernetes'],
    controllerManagerFlags: { 'node-monitor-grace-period': '55s' },
    schedulerFlags: { v: 1 },
    etcdFlags: { 'quota-backend-bytes': 1073741824 },
  }
  const corefile = '.:53 {\n  health\n  ready\n  kubernetes cluster.local\n  cache 10\n}\n'
  const kubelet = { config: { maxPods: 50 }, labels: { disktype: 'ssd' }, taints: ['slow=yes:PreferNoSchedule'] }
  await declare(1, controlPlane, { kubelet, addons: { proxyMode: 'nftables', corefile } })
  const changed = attributes(await lab.converge('variables'))
  const expected = [
    ...['pki/apiserver.crt SAN api.lab.test', 'kube-apiserver --audit-log-path', 'kube-scheduler --v'],
    ...['kube-apiserver spec.volumes[var-log-kubernetes].name', 'etcd --quota-backend-bytes', 'config.yaml maxPods'],
    ...['kube-controller-manager --node-monitor-grace-period', 'label disktype', 'taint slow:PreferNoSchedule'],
    ...['kube-proxy config.conf mode', 'coredns Corefile'],
  ]
  expect(
    expected.filter(name => !changed.includes(`cp: ${name}`)),
    'variables without a change',
  ).toEqual([])
  const node = `${kubectl} get node worker1 --output 'jsonpath={.status.capacity.pods} {.metadata.labels.disktype}'`
  expect((await lab.on('cp', node)).trim(), "the worker's capacity and label").toBe('50 ssd')
  await lab.succeed('verify')
}

async function removeVariables(): Promise<void> {
  await declare(1)
  await lab.converge('variables removed')
}

/** The API is away until its server has crashed three times and the old one is back. */
async function rollBackAlone(): Promise<void> {
  const readySince = () =>
    lab.kubectl(`get nodes --output 'jsonpath={..conditions[?(@.type=="Ready")].lastTransitionTime}'`)
  const before = await readySince()
  expect(before.trim().split(' '), 'nodes').toHaveLength(2)
  await declare(1, { apiServerFlags: { 'no-such-flag': 1 } })
  expect(failures(await lab.up()), 'errors').toEqual(['setting-rolled-back'])
  await declare(1)
  await lab.succeed('up')
  expect(await readySince(), 'since when the nodes are ready').toBe(before)
}

async function encryption(): Promise<void> {
  assert((await storedSecret()).includes(secret), 'an earlier release has stored the Secret in plain text')
  await declare(1, { encryptSecrets: true })
  await lab.converge('encryption')
  assert((await storedSecret()).includes('k8s:enc:secretbox:v1:key1:'), 'the Secret is encrypted')
  expect(
    (await lab.on('cp', `grep -c ${secret} /var/lib/etcd/member/snap/db || :`)).trim(),
    "plain text in etcd's file",
  ).toBe('0')
  await hasData()
}

async function grow(): Promise<void> {
  await declare(3)
  await lab.converge('1 -> 3')
  expect(await members('cp3'), 'members of etcd').toEqual(controlPlanes)
  await hasData('cp3')
}

/** Writes through the worker's proxy, and logs the number and time of each write that was acknowledged. */
const writer = `for n in $(seq 10000); do
  if kubectl --kubeconfig /root/admin.conf --request-timeout 5s create configmap write-$n >/dev/null 2>&1; then echo "$n $(date +%s.%N)"; fi
done >/root/writes`

async function destroyFirst(): Promise<void> {
  const ca = await lab.on('cp2', 'cat /etc/kubernetes/pki/ca.crt')
  await lab.on('worker1', `cat >/root/admin.conf <<'END'\n${await lab.on('cp', 'cat /etc/kubernetes/admin.conf')}\nEND`)
  await lab.on(
    'worker1',
    `: >/root/writes; cat >/root/writer <<'END'\n${writer}\nEND\nsystemd-run --unit writer sh /root/writer`,
  )
  const writes = async () =>
    (await lab.on('worker1', 'cat /root/writes'))
      .split('\n')
      .filter(Boolean)
      .map(line => line.split(' '))
  async function moreWrites(): Promise<void> {
    const [wanted, end] = [(await writes()).length + 10, Date.now() + 180_000]
    while ((await writes()).length < wanted) {
      assert(Date.now() < end, 'writes are acknowledged')
      await sleep(3000)
    }
  }
  await moreWrites()
  const before = (await writes()).length
  await lab.killHost('cp')
  await moreWrites()
  await lab.on('worker1', 'systemctl stop writer')
  const acknowledged = await writes()
  const gaps = acknowledged.slice(1).map(([, at], index) => Number(at) - Number(acknowledged[index]?.[1]))
  figure('longest time without a write, from the kill on', Math.max(...gaps.slice(before - 1)), { atMost: 15 }, 's')

  const status = await lab.run('status')
  assert(
    status.stderr.includes('2 of 3 members are healthy; cp is not'),
    'status reaches the others, and names the member',
  )
  await lab.removeHost('cp')
  await lab.converge('first control plane replaced', { unsure: /^(?!cp ).*(\/etc\/hosts|nfs-export|api-proxy)/ })
  expect([await members('cp'), await lab.on('cp', 'cat /etc/kubernetes/pki/ca.crt')], 'members and CA').toEqual([
    controlPlanes,
    ca,
  ])
  const stored = (await lab.on('cp', `${kubectl} get configmaps --output name`)).split('\n')
  const lost = acknowledged.filter(([n]) => !stored.includes(`configmap/write-${n}`))
  figure(`of ${acknowledged.length} acknowledged writes, lost`, lost.length, { atMost: 0 }, '')
  await hasData()
}

async function rollBack(): Promise<void> {
  const pids = () => Promise.all(controlPlanes.map(host => lab.on(host, 'pidof kube-apiserver')))
  const before = await pids()
  await declare(3, { apiServerFlags: { 'no-such-flag': 1 } })
  const flag = await lab.up()
  expect(failures(flag), 'errors').toEqual(['rollout-stopped', 'rollout-stopped', 'setting-rolled-back'])
  assert(flag.stderr.includes('unknown flag: --no-such-flag'), "the error has the component's own message")
  expect((await pids()).filter(pid => before.includes(pid)).length, 'API servers that were left alone').toBe(2)
  await declare(3, {}, { kubelet: { config: { imageGCHighThresholdPercent: 200 } } })
  expect(failures(await lab.up()), "the kubelet's errors").toEqual([
    'rollout-stopped',
    'rollout-stopped',
    'setting-rolled-back',
  ])
  await declare(3)
  expect(
    attributes(await lab.up()).filter(name => /kube-apiserver|config\.yaml/.test(name)),
    'settings left to repair',
  ).toEqual([])
}

async function rotate(): Promise<void> {
  encryptionKey++
  await declare(3)
  await lab.converge('rotation')
  assert((await storedSecret()).includes(`k8s:enc:secretbox:v1:key${encryptionKey}:`), 'the Secret has the new key')
  await hasData('cp2')
}

/** Replaces every certificate with one that is valid for a second, and starts the lab again, as after a year. */
async function expire(): Promise<void> {
  for (const host of [...controlPlanes, 'worker1']) {
    const user = `kubeadm kubeconfig user --config /var/lib/andamio/kubeadm-init.yaml --validity-period 1s --org system:nodes --client-name system:node:${host}`
    const pem = await lab.on(
      'cp2',
      `${user} | sed -n 's/^ *client-.*-data: //p' | while read -r data; do echo "$data" | base64 -d; done`,
    )
    await lab.on(host, `cat >/var/lib/kubelet/pki/kubelet-client-current.pem <<'END'\n${pem}\nEND`)
  }
  const renew = `sed '/^kind: ClusterConfiguration/a certificateValidityPeriod: 1s' /var/lib/andamio/kubeadm-init.yaml >/run/short.yaml
kubeadm certs renew all --config /run/short.yaml`
  await Promise.all(controlPlanes.map(host => lab.on(host, renew)))
  await Promise.all(
    [...controlPlanes, 'worker1'].map(host => lab.on(host, 'kill -9 $(pidof kubelet etcd kube-apiserver) || :')),
  )
  const status = await lab.run('status')
  assert(status.exit !== 0 && /CERTIFICATES .* expired on/.test(status.stderr), 'status names an expired certificate')
  await lab.converge('expired certificates')
  assert(/CERTIFICATES .* in 36\d days/.test((await lab.run('status')).stderr), 'status shows the next expiry')
  await hasData('cp2')
}

async function shrink(): Promise<void> {
  await declare(1)
  await lab.converge('3 -> 1')
  expect(await members('cp'), 'members of etcd').toEqual(['cp'])
  await hasData()
  await lab.succeed('verify')
}

describe('earlier', () => {
  step('the release c265968 builds a lab, which gets data', buildEarlier, firstUp)
  step('the lab keeps its manual changes until the user agrees', takeOver)
  step('one variable encrypts its Secrets', encryption)
})

describe('one', () => {
  beforeAll(() => prepare(1), firstUp)
  step('manual: drift names edits of objects and workers, and up repairs them', () =>
    repair(ofObjectsAndWorkers, 'objects and workers'),
  )
  step('manual: so it is with those of the control plane', () => repair(ofControlPlane, 'control plane'))
  step('variables: every variable is applied', variables)
  step('variables: and removed again', removeVariables)
  step('outage: a bad flag is rolled back, and no node becomes not ready', rollBackAlone)
  step('grow: one control plane becomes three', grow)
})

describe('three', () => {
  beforeAll(() => prepare(3), firstUp)
  step('destroy: the first is destroyed under writes, and replaced', destroyFirst)
  step('rollback: a bad setting is rolled back on one host, and reaches no other', rollBack)
  step('expire: a lab whose certificates have all expired recovers', expire)
  step('rotate: the encryption key is rotated', rotate)
  step('shrink: three control planes become one', shrink)
})
