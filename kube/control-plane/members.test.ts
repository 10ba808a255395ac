import { expect, test } from 'vitest'
import type { ApiProbe } from '../../engine/resource/probe.ts'
import { present } from '../../engine/resource/resource.ts'
import { expectPresent, type NodesWriter } from '../nodes/target.ts'
import { type EtcdMember, parseMembers } from './etcd.ts'
import { etcdMembersPruned } from './members.ts'
import { summarize } from './survey.ts'
import { recordedEtcd } from './testing/recorded.ts'

const leavers = parseMembers(recordedEtcd('healthy')).filter(({ name }) => name === 'cp3')
const resource = etcdMembersPruned('demo', { ...summarize('demo', new Map()), members: ['cp'], leavers })

/** cp3 has a pod without a controller, and its drain times out. */
function makeCluster(unschedulable: true | null) {
  const node = { spec: { unschedulable }, status: {} }
  const api = {
    get: async () => structuredClone(node),
    patch: async (_: unknown, patch: object) => Object.assign(node, patch),
    list: async () => [
      { apiVersion: 'v1', kind: 'Pod', metadata: { namespace: 'default', name: 'bare' }, spec: {}, status: {} },
    ],
    consent: async () => undefined,
    until: () => Promise.reject(new Error(`timed out, cordoned: ${node.spec.unschedulable}`)),
  }
  const nodes = {
    read: async () => present(recordedEtcd('healthy')),
    api: async () => present(api),
    apiWriter: async () => api,
    shell: async (host: string) => ({ host }),
    once: async () => undefined,
  } as unknown as NodesWriter
  return { node, nodes }
}

test('the plan names the pods that a leaving member loses', async () => {
  const answer = await (resource.probe as ApiProbe<readonly EtcdMember[]>).read(makeCluster(null).nodes)
  expect(resource.diff(present(expectPresent(answer, 'etcd')), { change: () => false })).toMatchObject([
    { attribute: 'cp3', loses: [{ what: 'Pod default/bare' }] },
  ])
})

test.each([null, true] as const)('a failed drain leaves the cordon as it was: %s', async cordon => {
  const { node, nodes } = makeCluster(cordon)
  await expect(resource.apply(nodes, present(leavers))).rejects.toThrow('cordoned: true')
  expect(node.spec.unschedulable).toBe(cordon)
})
