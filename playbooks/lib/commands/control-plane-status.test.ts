import { expect, test } from 'vitest'
import { makeAuthority, makeServer } from '../../../engine/pki/x509.ts'
import type { Run } from '../../../engine/play/run.ts'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { present } from '../../../engine/resource/resource.ts'
import { recordedEtcd } from '../../../kube/control-plane/testing/recorded.ts'
import { components, nodePaths } from '../../../kube/kubeadm/config.ts'
import { parseFiles } from '../../../kube/nodes/target.ts'
import { controlPlaneFindings, expiryFindings } from './control-plane-status.ts'

const authority = await makeAuthority('test', 3650)
const { ca, kubernetes } = nodePaths()

/** What `certificatesScript` and `runningScript` print on a control plane. */
async function outputOf(days: number, running: readonly string[] = components): Promise<string> {
  const { certificate } = await makeServer(authority, ['kubernetes'], days)
  return [
    authority.certificate.replace(/^/gm, `${ca}:`),
    certificate.replace(/^/gm, `${kubernetes}/pki/apiserver.crt:`),
    ...running.map(name => `running:${name}`),
  ].join('\n')
}

/** A host without output is unreachable. */
async function findings(outputs: Record<string, string | undefined>, etcd = recordedEtcd('healthy')) {
  async function readOn(host: string, script: string) {
    if (outputs[host] === undefined) throw new Error('no route')
    return present(script.includes('member list') ? etcd : outputs[host])
  }
  const hosts = Object.keys(outputs)
  const run = { lab: labOf(hosts, { 'control-plane': hosts }), reach: () => ({ readOn }) } as unknown as Run
  const found = await controlPlaneFindings(run)
  return { texts: found.map(({ text }) => text), troubles: found.flatMap(({ trouble }) => trouble ?? []) }
}

const healthy = await outputOf(365)

test('a healthy control plane shows its members, and the first expiry on any host', async () => {
  expect(await findings({ cp: healthy, cp2: await outputOf(20), cp3: healthy })).toEqual({
    texts: ['ETCD  3 of 3 members are healthy', expect.stringMatching(/, in 19 days: pki\/apiserver.crt on cp2$/)],
    troubles: [],
  })
})

test('a component that does not run is a trouble, but not on a host that was never a control plane', async () => {
  const cp = await outputOf(365, components.slice(0, -1))
  expect((await findings({ cp })).troubles).toEqual(['kube-scheduler is not running on cp'])
  expect(await findings({ cp: '' })).toEqual({ texts: [], troubles: [] })
})

test('the hosts that answer report a lost member, and a lost quorum', async () => {
  const oneDown = await findings({ cp: undefined, cp2: healthy, cp3: healthy }, recordedEtcd('one-down'))
  expect(oneDown.troubles).toEqual(['etcd: 2 of 3 members are healthy; cp is not'])
  const twoDown = await findings({ cp: undefined, cp2: undefined, cp3: healthy }, recordedEtcd('no-quorum'))
  expect(twoDown.troubles).toEqual([expect.stringMatching(/^etcd: no quorum: /)])
})

test('a certificate is a trouble from the moment when it expires', () => {
  const troubleIn = (days: number) =>
    expiryFindings([{ host: 'cp', files: parseFiles(healthy) }], new Date(Date.now() + days * 86_400_000))[0]?.trouble
  expect([364.9, 365.1].map(troubleIn)).toEqual([undefined, expect.stringMatching(/apiserver.crt on cp expired on /)])
})
