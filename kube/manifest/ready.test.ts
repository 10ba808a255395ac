import { expect, test } from 'vitest'
import { Catalog } from './catalog.ts'
import { manifestResources } from './pipeline.ts'
import { deployment, documentsOf, withMetadata } from './testing/objects.ts'

const open = { spec: {} }
const cordoned = { spec: { unschedulable: true } }
const join = { kind: 'kubeadm-join', id: 'worker2' }
const annotations = { 'andamio.dev/wait': 'open-nodes' }
const probe = withMetadata(deployment('probe', { spec: { replicas: 2 } }), { annotations })

test.each([
  ['is ready beside a cordoned node', [open, cordoned], 1, [], false],
  ['is awaited if that node joins again', [open, cordoned], 1, [join], true],
  ['is awaited if a deleted node joins', [open], 1, [join], true],
  ['is awaited while a schedulable node lacks its pod', [open, open], 1, [], true],
  ['with all its replicas needs no further node', [open, open], 2, [join], false],
])('a Deployment with a pod for each node %s', async (_, nodes, availableReplicas, earlier, isAwaited) => {
  const live = { ...probe, status: { observedGeneration: 1, replicas: 2, updatedReplicas: 2, availableReplicas } }
  const catalog = new Catalog('lab', [{ name: 'probe', documents: documentsOf([probe]) }])
  const wait = manifestResources(catalog, { readySeconds: 1 }).at(-1)
  if (wait?.probe.of !== 'api') throw new Error('the last resource is no wait')

  const current = await wait.probe.read({ find: async () => live, list: async () => nodes })
  const changes = wait.diff(current as never, { change: () => false, earlier: () => earlier })
  expect(changes.map(({ attribute }) => attribute)).toEqual(isAwaited ? ['Deployment default/probe'] : [])
})
