import { expect, test } from 'vitest'
import { createCaCertificate, createServerCertificate } from '../../../engine/pki/x509.ts'
import { whyNotReadOnly } from '../../../engine/shell/testing/read-only.ts'
import { write } from '../../../engine/testing/files.ts'
import { recordedEtcd } from '../../../kube/control-plane/testing/recorded.ts'
import { components } from '../../../kube/kubeadm/config.ts'
import { defineSystem } from '../../../kube/systems/system.ts'
import { FakeLab, haGroups } from '../../testing/fake-lab.ts'
import { controlPlaneFindings, evidenceScript, expiryFindings, readEvidence } from './control-plane.ts'

const authority = await createCaCertificate('test', 3650)

async function issue(lab: FakeLab, host: string, days: number): Promise<void> {
  const { certificate } = await createServerCertificate(authority, ['kubernetes'], days)
  write(lab.path(host, 'etc/kubernetes/pki/apiserver.crt'), certificate)
}

async function findings(lab: FakeLab) {
  const found = controlPlaneFindings(await readEvidence(lab.run()))
  return { texts: found.map(({ text }) => text), troubles: found.flatMap(({ trouble }) => trouble ?? []) }
}

test('the script only reads', () => {
  expect(whyNotReadOnly('sh -s', evidenceScript(components))).toBeUndefined()
})

test('a healthy control plane shows its members, and the first expiry on any host', async () => {
  const lab = new FakeLab()
  await Promise.all([issue(lab, 'cp', 365), issue(lab, 'cp2', 20)])
  expect(await findings(lab)).toEqual({
    texts: ['ETCD  3 of 3 members are healthy', expect.stringMatching(/, in 19 days: pki\/apiserver.crt on cp2$/)],
    troubles: [],
  })
})

test('a component that does not run is a trouble, but not on a host that was never a control plane', async () => {
  const lab = new FakeLab({ 'control-plane': ['cp'], cluster: ['cp'] })
  lab.kill('cp', 'kube-scheduler')
  expect((await findings(lab)).troubles).toEqual(['kube-scheduler is not running on cp'])
  lab.kill('cp', 'etcd', 'etc/kubernetes')
  expect(await findings(lab)).toEqual({ texts: [], troubles: [] })
})

test('an external etcd is looked for on its own hosts', async () => {
  const lab = new FakeLab({ ...haGroups, etcd: ['etcd1'] })
  expect((await findings(lab)).troubles).toEqual([])
  lab.kill('etcd1', 'etcd')
  expect((await findings(lab)).troubles).toEqual(['etcd is not running on etcd1'])
})

test('a lab that was founded with stacked etcd has none in its group etcd', async () => {
  const lab = new FakeLab({ 'control-plane': ['cp'], cluster: ['cp'], etcd: ['etcd1'] })
  lab.kill('etcd1', 'etcd')
  write(lab.path('cp', 'var/lib/etcd/member/wal'))
  expect((await findings(lab)).troubles).toEqual(['etcd is not running on cp'])
})

test('the hosts that answer report a lost member, and a lost quorum', async () => {
  const lab = new FakeLab()
  lab.found.set('cp', { is: 'stopped' })
  lab.etcd = recordedEtcd('one-down')
  expect((await findings(lab)).troubles).toEqual(['etcd: 2 of 3 members are healthy; cp is not'])
  lab.found.set('cp2', { is: 'stopped' })
  lab.etcd = recordedEtcd('no-quorum')
  expect((await findings(lab)).troubles).toEqual([expect.stringMatching(/^etcd: no quorum: /)])
})

test('a certificate is a trouble from the moment when it expires', async () => {
  const lab = new FakeLab()
  await issue(lab, 'cp', 365)
  const evidence = await readEvidence(lab.run())
  const troubleIn = (days: number) => expiryFindings(evidence, new Date(Date.now() + days * 86_400_000))[0]?.trouble
  expect([364.9, 365.1].map(troubleIn)).toEqual([undefined, expect.stringMatching(/apiserver.crt on cp expired on /)])
})

test("the next expiry may be a system's, unless that was switched off", async () => {
  const lab = new FakeLab()
  await issue(lab, 'cp', 365)
  write(`${lab.run().stateFolder}/pki/shop.crt`, (await createServerCertificate(authority, ['shop'], 90)).certificate)
  expect((await findings(lab)).texts.at(-1)).toContain('in 364 days')
  const use = () => ({ credentials: { certificate: ['shop'], tokens: [] } })
  lab.systems = [defineSystem({ name: 'shop', summary: 'A shop.', vars: {}, use })]
  expect((await findings(lab)).texts.at(-1)).toMatch(/in 89 days: pki\/shop.crt on this machine$/)
})
