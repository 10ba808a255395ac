/** `status` and `up` on a lab with a full etcd, a bad flag, a lost host, a new address, or without its data. */
import { execFileSync } from 'node:child_process'
import { expect, onTestFinished, test } from 'vitest'
import { etcdctlScript } from '../../kube/control-plane/etcd.ts'
import { smallHosts } from '../support/lab.ts'
import { useLab } from '../support/lab-fixture.ts'

const lab = useLab()

test('status names a full etcd, and up repairs it', async () => {
  await lab.extend({ vars: { 'control-plane': { etcdFlags: { 'quota-backend-bytes': 30_000_000 } } } })
  await lab.succeed('up')
  await lab.on('cp', `${etcdctlScript}\nwhile yes | head -c 1400k | etcdctl put filler; do :; done`)
  expect((await lab.run('status')).end?.failure?.cause).toContain('NOSPACE')
  await lab.rewrite()
  await lab.succeed('up')
  await lab.kubectl('create configmap after-alarm')
})

test('anonymous-auth: false is rolled back', async () => {
  await lab.extend({ vars: { 'control-plane': { apiServerFlags: { 'anonymous-auth': false } } } })
  expect(JSON.stringify((await lab.run('up')).events)).toContain('setting-rolled-back')
  await lab.rewrite()
  await lab.succeed('up')
})

test('a control plane with a new address still takes a new flag', async () => {
  lab.discard()
  const network = '/etc/systemd/network/10-vec0.network'
  const [, old, prefix] = /Address=(([\d.]+)\.\d+)\//.exec(await lab.on('cp', `cat ${network}`)) ?? []
  await lab.kubectl('create configmap thesis')
  await lab.on('cp', `sed -i s,=${old}/,=${prefix}.77/, ${network}`)
  await lab.succeed('stop', '--limit', 'cp')
  const moved = { local: { subnet: `${prefix}.0/24` }, hosts: { cp: { ...smallHosts.cp, address: `${prefix}.77` } } }
  await lab.extend(moved)
  await lab.succeed('up')
  await lab.extend({ ...moved, vars: { 'control-plane': { apiServerFlags: { 'event-ttl': '2h' } } } })
  await lab.succeed('up')
  await lab.kubectl('get configmap thesis')
})

test('an offline lab grows to three control planes, and status advises up for one that is gone', async () => {
  lab.discard()
  const [subnet] = (await lab.on('cp', 'ip -4 route show dev vec0 proto kernel')).split(' ')
  const table = `table ip offline-${lab.name}`
  const rule = `ip saddr ${subnet} ip daddr != ${subnet} reject`
  execFileSync('nft', [`${table} { chain forward { type filter hook forward priority -1; ${rule}; }; }`])
  onTestFinished(() => void execFileSync('nft', [`delete ${table}`]))
  await lab.extend({ hosts: { cp2: { ...smallHosts.cp }, cp3: { ...smallHosts.cp } } })
  await lab.succeed('up', '--yes')
  expect((await lab.on('cp3', `${etcdctlScript}\netcdctl member list`)).match(/started/g)).toHaveLength(3)
  await lab.removeHost('cp')
  expect((await lab.run('status')).end?.failure?.next).toMatch(/\bup\b/)
})

const loseEtcd = `cd /etc/kubernetes/manifests; mv etcd.yaml kube-apiserver.yaml /root
while pidof -q etcd; do sleep 1; done; mv /var/lib/etcd/member /root`

test("the advised restore brings etcd's data back, and keeps newer files", async () => {
  lab.discard()
  await lab.kubectl('create configmap thesis')
  await lab.succeed('backup')
  await lab.on('nfs', 'echo newer >/mnt/nfs-share/thesis.txt')
  await lab.on('cp', loseEtcd)
  const [advised = ''] = /\S+\.tar\.age.*/.exec((await lab.run('status')).end?.failure?.next ?? '') ?? []
  await lab.succeed('restore', ...advised.split(' '), '--yes')
  await lab.kubectl('get configmap thesis')
  expect(await lab.on('nfs', 'cat /mnt/nfs-share/thesis.txt')).toContain('newer')
})

test("without etcd's data, only --take-over starts an empty cluster", async () => {
  lab.discard()
  await lab.on('cp', loseEtcd)
  expect((await lab.run('status')).end?.failure?.next).toContain('Restore a backup')
  for (const flag of ['--check', '--yes']) expect((await lab.run('up', flag)).end?.failure?.code).toBe('etcd-data-lost')
  await lab.succeed('up', '--take-over', 'cp', '--take-over', 'worker1')
  await lab.succeed('up', '--check')
})
