import { expect, onTestFinished, test, vi } from 'vitest'
import { AndamioError } from '../../engine/errors.ts'
import { absent, present } from '../../engine/resource/resource.ts'
import type { AnyObject, KubeObject } from '../api/objects.ts'
import { Catalog } from './catalog.ts'
import { manifestResources } from './pipeline.ts'
import { deployment, documentsOf, objectOf, service, withMetadata, workload } from './testing/objects.ts'
import { crashed, podOf, running } from './testing/pods.ts'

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
    list: async ({ kind }: KubeObject) => (kind === 'Pod' ? [podOf('web', moment[1])] : []),
    readOn: async () => absent,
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
    expect.stringContaining('cannot connect'),
    'Pod default/web: it has only just restarted',
    true,
  ])
})

const catalogOf = (apps: Readonly<Record<string, readonly AnyObject[]>>) =>
  new Catalog(
    'lab',
    Object.entries(apps).map(([name, objects]) => ({ name, system: name, documents: documentsOf(objects) })),
  )

test.each([
  [20, true],
  [40, false],
])('a pod that has not been ready for %i s beside its leader is awaited: %s', async (now, isAwaited) => {
  const set = withMetadata(workload('StatefulSet', 'db', { spec: { replicas: 2 } }), { namespace: 'default' })
  const status = { observedGeneration: 1, updatedReplicas: 2, readyReplicas: 1 }
  const pods = [true, false].map(ready =>
    withMetadata(podOf('db', running(1, ready)) as never, { ownerReferences: [{}] }),
  )
  const wait = manifestResources(catalogOf({ db: [set] }), { readySeconds: 1 }).at(-1)
  if (wait?.probe.of !== 'api') throw new Error('the last resource is no wait')
  const reader = {
    find: async () => ({ ...set, status }),
    list: async () => pods,
    now: async () => new Date(now * 1000),
  }
  expect(wait.diff((await wait.probe.read(reader)) as never, { change: () => false })).toHaveLength(isAwaited ? 1 : 0)
})

test('the limits of apps that start together do not add up', async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  const limits: number[] = []
  async function until(what: string, seconds: number) {
    limits.push(seconds)
    vi.advanceTimersByTime(400_000)
    throw new AndamioError({ code: 'wait-timeout', message: what })
  }
  const catalog = catalogOf({ a: [deployment('a')], b: [deployment('b')], c: [deployment('c')] })
  for (const wait of manifestResources(catalog, { readySeconds: 600 }).filter(({ waits }) => waits))
    await expect(wait.apply({ until } as never, present({}) as never)).rejects.toThrow()
  expect(limits).toEqual([600, 200, 10])
})

test('a client that crashes ends the wait with the fault of its Service', async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  const container = { env: [{ name: 'DB_HOST', value: 'db' }] }
  const client = objectOf('v1', 'Pod', 'web', { spec: { containers: [container] } })
  const catalog = catalogOf({ shop: [client, service('db')] })
  const live = [podOf('web', crashed(), container), ...catalog.ofKind('Service').map(({ object }) => object)]
  const writer = {
    find: async () => live[0],
    list: async ({ kind }: KubeObject) => live.filter(object => object.kind === kind),
    readOn: async () => absent,
    logs: async () => 'connection refused',
    now: async () => new Date(95_000),
    until(_: string, __: number, poll: () => Promise<unknown>) {
      vi.advanceTimersByTime(5000)
      return poll()
    },
  }
  const wait = manifestResources(catalog, { readySeconds: 60 }).at(-1)
  await expect(wait?.apply(writer as never, present({}) as never)).rejects.toMatchObject({
    failure: {
      code: 'workload-failed',
      message: 'Pod default/web cannot become ready',
      cause: 'Service default/db has no endpoints: its selector app=db matches no pod',
      stderr: ['log main: connection refused'],
    },
  })
})
