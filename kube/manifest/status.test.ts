import { expect, test } from 'vitest'
import type { AnyObject } from '../api/objects.ts'
import type { ClusterReader, ListOptions } from '../api/reader.ts'
import { podsOfWorkload } from './diagnosis.ts'
import { statusOf } from './status.ts'

const object = (kind: string, spec: object, status: object, metadata: object = {}): AnyObject =>
  ({
    apiVersion: 'v1',
    kind,
    metadata: { name: 'x', generation: 2, ...metadata },
    spec,
    status,
  }) as unknown as AnyObject

const complete = { observedGeneration: 2, replicas: 3, updatedReplicas: 3, availableReplicas: 3, readyReplicas: 3 }
const everywhere = { observedGeneration: 2, desiredNumberScheduled: 4, updatedNumberScheduled: 4, numberAvailable: 4 }

test.each<[string, AnyObject, string]>([
  ['a whole Deployment', object('Deployment', { replicas: 3 }, complete), ''],
  [
    'one that its controller has not seen',
    object('Deployment', { replicas: 3 }, { ...complete, observedGeneration: 1 }),
    'has not seen the change',
  ],
  [
    'one in the middle of its roll-out',
    object('Deployment', { replicas: 3 }, { ...complete, updatedReplicas: 1 }),
    '1 of 3 updated',
  ],
  [
    'one with old pods left',
    object('Deployment', { replicas: 3 }, { ...complete, replicas: 4 }),
    '1 old pods are still running',
  ],
  [
    'one that is stuck',
    object(
      'Deployment',
      { replicas: 3 },
      {
        ...complete,
        conditions: [{ type: 'Progressing', status: 'False', reason: 'ProgressDeadlineExceeded', message: 'stuck' }],
      },
    ),
    'stuck',
  ],
  ['a DaemonSet on every node', object('DaemonSet', {}, everywhere), ''],
  ['one that lacks a node', object('DaemonSet', {}, { ...everywhere, numberAvailable: 3 }), '3 of 4 available'],
  ['one that nobody has looked at', object('DaemonSet', {}, {}), 'has not seen it'],
  ['a bound claim', object('PersistentVolumeClaim', { storageClassName: '' }, { phase: 'Bound' }), ''],
  [
    'a claim that finds no volume',
    object('PersistentVolumeClaim', { storageClassName: '' }, { phase: 'Pending' }),
    'it is Pending',
  ],
  [
    'a claim that may wait for its first pod',
    object('PersistentVolumeClaim', { storageClassName: 'local' }, { phase: 'Pending' }),
    '',
  ],
  [
    'a Job that failed',
    object('Job', {}, { conditions: [{ type: 'Failed', status: 'True', message: 'twice' }] }),
    'it failed: twice',
  ],
  ['something that is being deleted', object('ConfigMap', {}, {}, { deletionTimestamp: 'now' }), 'being deleted'],
  [
    'a custom resource that says it is not Ready',
    object('Lamp', {}, { conditions: [{ type: 'Ready', status: 'False', message: 'no bulb' }] }),
    'no bulb',
  ],
  ['a suspended Job', object('Job', { suspend: true }, {}), ''],
  [
    'a Deployment that its manifest pauses',
    object(
      'Deployment',
      { paused: true },
      {},
      { managedFields: [{ manager: 'andamio', fieldsV1: { 'f:spec': { 'f:paused': {} } } }] },
    ),
    '',
  ],
  [
    'one that was paused by hand',
    object('Deployment', { paused: true }, { observedGeneration: 2 }),
    '0 of 1 available',
  ],
  ['a ReplicaSet without pods', object('ReplicaSet', {}, { observedGeneration: 2 }), '0 of 1 available'],
  [
    'a StatefulSet with OnDelete',
    object('StatefulSet', { replicas: 3, updateStrategy: { type: 'OnDelete' } }, { ...complete, updatedReplicas: 0 }),
    '',
  ],
  [
    'one with a partition',
    object(
      'StatefulSet',
      { replicas: 3, updateStrategy: { rollingUpdate: { partition: 1 } } },
      { ...complete, updatedReplicas: 1 },
    ),
    '1 of 2 updated',
  ],
  ['a custom resource called Job', { ...object('Job', {}, {}), apiVersion: 'batch.volcano.sh/v1alpha1' }, ''],
  ['a stalled one', object('Lamp', {}, { conditions: [{ type: 'Stalled', status: 'True' }] }), 'Stalled'],
  ['one without conditions', object('Lamp', {}, {}), ''],
])('%s', (_, given, why) => {
  expect(statusOf(given)).toMatchObject({ ready: why === '', why: expect.stringContaining(why) })
})

test("finds a workload's pods by its selector, and none without one", async () => {
  const requests: ListOptions[] = []
  const reader = {
    list: async (_: object, where: ListOptions) => void requests.push(where),
  } as unknown as ClusterReader
  const matchExpressions = [
    { key: 'tier', operator: 'In', values: ['a', 'b'] },
    { key: 'old', operator: 'DoesNotExist' },
  ]
  const select = (selector?: object) =>
    podsOfWorkload(reader, object('Deployment', { selector }, {}, { namespace: 'default' }))
  await select({ matchLabels: { app: 'x' }, matchExpressions })
  expect(requests).toEqual([{ namespace: 'default', labelSelector: 'app=x,tier in (a,b),!old' }])
  expect([await select({ matchLabels: {} }), await select()]).toEqual([[], []])
  expect(requests).toHaveLength(1)
})
