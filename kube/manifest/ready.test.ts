import { expect, onTestFinished, test, vi } from 'vitest'
import { present } from '../../engine/resource/resource.ts'
import { Catalog } from './catalog.ts'
import { manifestResources } from './pipeline.ts'
import { deployment, documentsOf, withMetadata } from './testing/objects.ts'
import { crashed, podOf } from './testing/pods.ts'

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

test('a pod that has crashed is awaited until it has run for a while', async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const declared = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web', namespace: 'default' } }
  const catalog = new Catalog('lab', [{ name: 'web', system: 'web', documents: documentsOf([declared]) }])
  const moments = [
    [95, crashed()],
    [101, crashed({}, 100)],
    [110, crashed({}, 100)],
  ] as const
  let moment: (typeof moments)[number] = moments[0]
  const results: unknown[] = []
  const writer = {
    find: async () => podOf('web', moment[1]),
    list: async () => [],
    logs: async () => 'connection refused',
    now: async () => new Date(moment[0] * 1000),
    notify: () => {},
    async until(_: string, __: number, poll: () => Promise<unknown>) {
      vi.advanceTimersByTime(5000)
      for (moment of moments) results.push(await poll())
    },
  }

  await manifestResources(catalog, { readySeconds: 60 })
    .at(-1)
    ?.apply(writer as never, present({}) as never)
  expect(results).toEqual([
    expect.stringContaining('CrashLoopBackOff'),
    'Pod default/web: it has only just restarted',
    true,
  ])
})
