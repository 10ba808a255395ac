/** `status` and `up` on a lab whose etcd is full, whose API server refuses probes, or whose data is gone. */
import { expect, test } from 'vitest'
import { etcdctlScript } from '../../kube/control-plane/etcd.ts'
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

test("without etcd's data, only --take-over starts an empty cluster", async () => {
  lab.discard()
  await lab.on(
    'cp',
    `cd /etc/kubernetes/manifests; mv etcd.yaml kube-apiserver.yaml /root
while pidof -q etcd; do sleep 1; done; mv /var/lib/etcd/member /root`,
  )
  expect((await lab.run('status')).end?.failure?.next).toContain('Restore a backup')
  for (const flag of ['--check', '--yes']) expect((await lab.run('up', flag)).end?.failure?.code).toBe('etcd-data-lost')
  await lab.succeed('up', '--take-over', 'cp', '--take-over', 'worker1')
  await lab.succeed('up', '--check')
})
