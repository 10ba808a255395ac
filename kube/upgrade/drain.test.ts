import { expect, test } from 'vitest'
import type { Pod } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { fileNodeAnnotation } from '../manifest/file-nodes.ts'
import { withField } from '../manifest/normalize.ts'
import { findDegradedWorkloads, findDrainObstacles } from './drain.ts'

function pod(
  name: string,
  nodeName: string,
  { owner = 'ReplicaSet', ready = true, volumes = [{}], mountPath = '/data' } = {},
) {
  const ownerReferences = owner ? [{ kind: owner, name: 'web', uid: owner, controller: true }] : []
  const status = { phase: 'Running', conditions: [{ type: 'Ready', status: ready ? 'True' : 'False' }] }
  const kind = { apiVersion: 'v1', kind: 'Pod' }
  return {
    ...kind,
    metadata: { name, namespace: 'n', ownerReferences },
    spec: { nodeName, volumes, containers: [{ volumeMounts: [{ name: 'tmp', mountPath }] }] },
    status,
  } as unknown as Pod
}

const budget = (name: string, disruptionsAllowed: number, desiredHealthy: number, expectedPods: number) => ({
  metadata: { name, namespace: 'n' },
  status: { disruptionsAllowed, desiredHealthy, expectedPods },
})

const objects = {
  Pod: [
    pod('bare', 'a', { owner: '' }),
    pod('elsewhere', 'b', { owner: '' }),
    pod('cache', 'a', { volumes: [{ emptyDir: {} }] }),
    pod('scratch', 'a', { owner: 'Job', volumes: [{ name: 'tmp', emptyDir: {} }], mountPath: '/tmp' }),
    pod('agent', 'a', { owner: 'DaemonSet', volumes: [{ emptyDir: {} }] }),
  ],
  PodDisruptionBudget: [
    budget('open', 1, 1, 2),
    budget('closed', 0, 1, 1),
    budget('waits', 0, 1, 2),
    budget('unused', 0, 1, 0),
  ],
}
const api = {
  list: async ({ kind }: { kind: keyof typeof objects }) => objects[kind] ?? [],
} as unknown as ClusterReader

test('names what blocks a drain, and what it deletes', async () => {
  expect(await findDrainObstacles(api, ['a'], false)).toEqual({
    blocking: [
      'PodDisruptionBudget n/closed never allows an eviction',
      'PodDisruptionBudget n/waits allows no eviction until more of its pods are ready',
      'Pod n/bare has no controller that would recreate it',
    ],
    losses: [{ host: 'cluster', what: 'the emptyDir volumes of ReplicaSet n/web', detail: 'on a', consent: 'yes' }],
  })
})

test('a resumed upgrade is not blocked by a pod that waits for its cordoned node', async () => {
  expect((await findDrainObstacles(api, ['a'], true)).blocking.join()).not.toContain('waits')
})

test.each([
  [['a', 'a'], ['PodDisruptionBudget n/web does not allow the eviction of all pods that stay on a with their files']],
  [['a', 'b'], []],
])('a budget of one eviction, for pods with files on %j', async (nodes, blocking) => {
  const tied = nodes
    .map(node => withField(pod('web', node), ['metadata', 'annotations', fileNodeAnnotation], node))
    .map(one => withField(one, ['metadata', 'labels', 'app'], 'web'))
  const budgets = ['web', 'other'].map(app => ({
    ...budget(app, 1, 1, 2),
    spec: { selector: { matchLabels: { app } } },
  }))
  const reader = { list: async ({ kind }: Pod) => (kind === 'Pod' ? tied : budgets) } as unknown as ClusterReader
  expect((await findDrainObstacles(reader, ['a', 'b'], false)).blocking).toEqual(blocking)
})

test('the next node waits for the replacement of a pod that was ready', () => {
  const before = [pod('one', 'a'), pod('two', 'b')]
  const starting = [pod('two', 'b'), pod('three', 'b', { ready: false })]
  expect(findDegradedWorkloads('a', before, starting)).toEqual(['ReplicaSet web: 1 of 2 pods are ready'])
  expect(findDegradedWorkloads('a', before, [pod('two', 'b'), pod('three', 'b')])).toEqual([])
  expect(findDegradedWorkloads('a', before, [pod('two', 'b')]), 'scaled down meanwhile').toEqual([])
  expect(
    findDegradedWorkloads('a', [pod('one', 'a', { ready: false }), pod('two', 'b')], starting),
    'broken before',
  ).toEqual([])
})
