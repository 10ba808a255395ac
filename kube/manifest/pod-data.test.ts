import { expect, test } from 'vitest'
import type { AnyObject, ObjectRef, Pod } from '../api/objects.ts'
import { withFileNode } from './file-nodes.ts'
import { podDataLosses } from './losses.ts'
import { findEvictionLosses, findRestartLosses } from './pod-data.ts'
import { podSpecOf } from './references.ts'
import { objectOf, withMetadata, workload } from './testing/objects.ts'

const mounting = (source: object, mountPath = '/data', annotations = {}): AnyObject =>
  withMetadata(
    workload('StatefulSet', 'db', {
      pod: { volumes: [{ name: 'v', ...source }] },
      container: { volumeMounts: [{ name: 'v', mountPath }] },
    }),
    { namespace: 'default', annotations },
  )

function clusterWith(set: AnyObject, nodes = ['worker1', 'worker2']) {
  const ownerReferences = [{ kind: set.kind, name: 'db', controller: true }]
  const spec = { ...(podSpecOf(set) as object), nodeName: 'worker1' }
  const pod = withMetadata(objectOf('v1', 'Pod', 'db-0', { spec }), { namespace: 'default', ownerReferences })
  const claimRef = { namespace: 'default', name: 'files' }
  const volume = objectOf('v1', 'PersistentVolume', 'files', { spec: { hostPath: { path: '/data' }, claimRef } })
  const objects = [set, volume, ...nodes.map(name => objectOf('v1', 'Node', name, { spec: {} }))]
  const reader = { list: async ({ kind }: ObjectRef) => objects.filter(object => object.kind === kind) }
  return [reader as never, [pod as unknown as Pod]] as const
}

test.each([
  ['/data', {}, 1],
  ['/tmp', {}, 0],
  ['/tmp', { 'andamio.dev/data-volumes': 'v' }, 1],
  ['/data', { 'andamio.dev/scratch': 'true' }, 0],
])('a restart, an eviction and an update count an emptyDir at %s with %j alike', async (path, annotations, count) => {
  const set = mounting({ emptyDir: {} }, path, annotations)
  const losses = [
    await findRestartLosses(...clusterWith(set)),
    await findEvictionLosses(...clusterWith(set)),
    podDataLosses(set),
  ]
  expect(losses.map(({ length }) => length)).toEqual([count, count, count])
})

const onHostPath = mounting({ hostPath: { path: '/data' } })

test.each([
  ['that nothing ties to its node', clusterWith(onHostPath), 1],
  ['with it behind a claim', clusterWith(mounting({ persistentVolumeClaim: { claimName: 'files' } })), 1],
  ['that stays with its files', clusterWith(withFileNode(onHostPath, 'worker1')), 0],
  ['without another node', clusterWith(onHostPath, ['worker1']), 0],
])('the eviction of a pod %s, and its hostPath', async (_, found, count) => {
  expect(await findEvictionLosses(...found)).toHaveLength(count)
})
