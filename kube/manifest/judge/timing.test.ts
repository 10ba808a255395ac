import { expect, test } from 'vitest'
import type { Job, Node, Pod, Service } from '../../api/objects.ts'
import { crd, service, withMetadata } from '../testing/objects.ts'
import { at, crashed, podOf, running, warning } from '../testing/pods.ts'
import { findCause, type PodFailure } from './pod-failures/cause.ts'
import { findCrash } from './pod-failures/evidence.ts'
import type { History, Snapshot } from './snapshot.ts'
import { snapshotOf } from './testing/scene.ts'
import { isInLongBackOff, mayRecover, record } from './timing.ts'

const services = ['db', 'web'].map(name => withMetadata(service(name), { namespace: 'default' }) as unknown as Service)
const probed = { readinessProbe: { tcpSocket: { port: 80 } } }
const crashAt = (time: number, name = 'web', ended = {}) =>
  podOf(name, crashed({ startedAt: at(time), finishedAt: at(time), ...ended }))
const listening = (...open: number[]) => new Map([['db', { open, local: [] }]])

const busy = new Map([['db', { open: [], local: [], cpuSeconds: 100 }]])

type Look = Partial<Snapshot> & { readonly now: number; readonly pods: readonly [Pod, ...Pod[]] }

/** The snapshot of each look, with the failure of its first pod. */
function follow(looks: readonly Look[], hasOperators = false) {
  const empty = snapshotOf({ objects: hasOperators ? [crd('a.test')] : [] })
  const began = looks[0]?.now ?? 0
  let history: History = { began, limitSeconds: 600, hasChanged: true, cpu: new Map(), progress: new Map() }
  return looks.map(look => {
    const snapshot = { ...empty, services, ...look }
    const [pod] = look.pods
    const { warnings, listeners, now } = snapshot
    const evidence = { pod, warnings, crash: findCrash(pod, now), listeners: listeners.get(pod.metadata.uid) }
    history = record(history, snapshot)
    return [{ ...snapshot, history }, { evidence, cause: findCause(evidence) } as PodFailure] as const
  })
}

/** Whether that failure is final after each look. */
const decide = (looks: readonly Look[], { hasOperators = false } = {}): readonly boolean[] =>
  follow(looks, hasOperators).map(look => !mayRecover(...look))

test('a crash from before the run is not final, because the run may have cured it', () => {
  expect(
    decide([
      { now: 100, pods: [crashAt(90)] },
      { now: 400, pods: [crashAt(90)] },
      { now: 401, pods: [crashAt(400)] },
    ]),
  ).toEqual([false, false, true])
})

test.each([
  ['node.kubernetes.io/unreachable', false],
  ['node.kubernetes.io/not-ready', false],
  ['node.kubernetes.io/unschedulable', true],
])('whether a crash is final while a node has the taint %s', (key, isCertain) => {
  const nodes = [{ spec: { taints: [{ key, effect: 'NoSchedule' }] } }] as unknown as Node[]
  expect(
    decide([
      { now: 10, pods: [crashAt(9)], nodes },
      { now: 100, pods: [crashAt(99)], nodes },
      { now: 200, pods: [crashAt(199)] },
    ]),
  ).toEqual([false, isCertain, true])
})

test('what nothing can cure is final at once, although a database is starting', () => {
  const pods = [crashAt(90, 'web', { reason: 'OOMKilled' }), podOf('db', running(5, false), probed)] as const
  expect(decide([{ now: 100, pods }])).toEqual([true])
})

test.each([
  ['is not ready', podOf('db', running(5, false), probed), podOf('db', running(5), probed)],
  ['has no probe, and does not listen', podOf('db', running(5)), podOf('db', running(5))],
])('a crash is not final while a database %s, nor before the next attempt', (_, starting, started) => {
  expect(
    decide([
      { now: 10, pods: [crashAt(9), starting], listeners: listening() },
      { now: 300, pods: [crashAt(299), starting], listeners: busy },
      { now: 310, pods: [crashAt(299), started], listeners: listening(80) },
      { now: 590, pods: [crashAt(299), started], listeners: listening(80) },
      { now: 600, pods: [crashAt(599), started], listeners: listening(80) },
    ]),
  ).toEqual([false, false, false, false, true])
})

test('a pod that stays idle without becoming ready is no longer starting', () => {
  const db = podOf('db', running(5, false), probed)
  const looks = [10, 100, 140].map((now): Look => ({ now, pods: [crashAt(now), db], listeners: listening() }))
  expect(decide(looks)).toEqual([false, false, true])
})

const twice = (others: readonly Pod[], more: Partial<Pick<Snapshot, 'jobs'>> = {}): readonly Look[] =>
  [10, 30].map(now => ({ now, pods: [crashAt(now), ...others], ...more }))

test('a pod that waits for the crashing one does not prolong the wait', () => {
  const client = (value: string) => podOf('front', running(5, false), { ...probed, env: [{ name: 'API', value }] })
  expect(['http://web:80', 'http://db:80'].map(url => decide(twice([client(url)])).at(-1))).toEqual([true, false])
})

test('a database that is named after the crashing pod may cure it', () => {
  const db = podOf('db', running(5, false), { ...probed, env: [{ name: 'MYSQL_DATABASE', value: 'web' }] })
  expect(decide(twice([db]))).toEqual([false, false])
})

test('a Job may cure a crash until it has ended', () => {
  const job = (type: string) =>
    ({
      apiVersion: 'batch/v1',
      kind: 'Job',
      metadata: { name: 'migrate', uid: 'job', creationTimestamp: at(1) },
      status: { conditions: [{ type, status: 'True' }] },
    }) as unknown as Job
  expect(['None', 'Complete', 'Failed'].map(type => decide(twice([], { jobs: [job(type)] })).at(-1))).toEqual([
    false,
    true,
    true,
  ])
})

test('a server that has yet to try again may cure its client', () => {
  const cache = podOf('cache', running(8), probed)
  expect([2, 9].map(time => decide(twice([cache, crashAt(time, 'db')])).at(-1))).toEqual([false, true])
})

test('a crash from before the recovery of a server is not final', () => {
  expect(
    decide([
      { now: 2, pods: [crashAt(1), podOf('db', running(1, false), probed)] },
      { now: 4, pods: [crashAt(3), crashAt(3, 'db')] },
      { now: 80, pods: [crashAt(68), podOf('db', running(70), probed)] },
      { now: 150, pods: [crashAt(148), podOf('db', running(70), probed)] },
    ]),
  ).toEqual([false, false, false, true])
})

test('an operator gets a minute to create a Secret', () => {
  const pod = podOf('web', {
    state: { waiting: { reason: 'CreateContainerConfigError', message: 'secret "db" not found' } },
  })
  const looks = [10, 28, 71].map((now): Look => ({ now, pods: [pod] }))
  expect([decide(looks), decide(looks, { hasOperators: true })]).toEqual([
    [false, true, true],
    [false, false, true],
  ])
})

test('a probe that fails is final only once its pod has been idle', () => {
  const pod = podOf('web', running(5, false), probed)
  const warnings = [warning(pod, 'Readiness probe failed: connection refused', 9)]
  const looks = [1, 9, 17, 17.05].map((cpuSeconds, index): Look => {
    const listeners = new Map([['web', { open: [], local: [80], cpuSeconds }]])
    return { now: 20 + 15 * index, pods: [pod], warnings, listeners }
  })
  expect(decide(looks)).toEqual([false, false, false, true])
})

test('after a restart of the lab, an old database is starting again', () => {
  const db = podOf('db', { state: { terminated: { exitCode: 255, reason: 'Unknown' } } })
  const conditions = [{ type: 'Ready', status: 'False', lastTransitionTime: at(9000) }]
  const restarted = { ...db, status: { ...db.status, conditions } }
  const looks = (other: Pod) => [9010, 9030].map((now): Look => ({ now, pods: [crashAt(now), other] }))
  expect([restarted, db].map(other => decide(looks(other)).at(-1))).toEqual([false, true])
})

test('a placeholder has to be seen all the time, and its pod is not starting', () => {
  const db = podOf('db', running(5))
  const decideWith = (...placeholders: readonly (string | undefined)[]) =>
    decide(
      placeholders.map((placeholder, index): Look => {
        const now = 10 + 20 * index
        return { now, pods: [crashAt(now), db], listeners: new Map([['db', { open: [], local: [], placeholder }]]) }
      }),
    )
  expect(decideWith(undefined, 'tail', 'tail')).toEqual([false, false, true])
})

const looping = (restartCount: number) => podOf('web', { ...crashed(), restartCount })
const pulling = podOf('web', { state: { waiting: { reason: 'ImagePullBackOff', message: 'web: not found' } } })

test.each<[string, Look['pods'], number, boolean]>([
  ['a fifth crash', [looping(4)], 100, true],
  ['a third crash', [looping(2)], 100, false],
  ['a fifth crash while a database is starting', [looping(4), podOf('db', running(95, false), probed)], 100, false],
  ['a fifth crash of a pod that is newer than the first look', [looping(4)], 0, false],
  ['a pull that has failed long before the run', [pulling], 100, true],
  ['a pull of this run', [pulling], 5, false],
])('whether the back-off is long after %s', (_, pods, firstLook, isLong) => {
  const [, last] = follow([firstLook, 100].map(now => ({ now, pods })))
  expect(last && isInLongBackOff(...last)).toBe(isLong)
})

test('a database that passes a probe of its Unix socket is starting until it has a port', () => {
  const db = podOf('db', running(5), { readinessProbe: { exec: { command: ['pg_isready'] } } })
  const looks = (...open: number[]) =>
    [10, 60].map((now): Look => ({ now, pods: [crashAt(now), db], listeners: listening(...open) }))
  expect([decide(looks()).at(-1), decide(looks(80)).at(-1)]).toEqual([false, true])
})

test('a pod may get the capacity of a Job that runs, or has just ended', () => {
  const unschedulable = { type: 'PodScheduled', status: 'False', reason: 'Unschedulable', message: 'Insufficient cpu' }
  const ownerReferences = [{ apiVersion: 'batch/v1', kind: 'Job', name: 'batch', uid: 'batch' }]
  function ofJob(name: string, spec: object, status: object): Pod {
    const pod = podOf(name, running(1))
    return { ...pod, metadata: { ...pod.metadata, ownerReferences }, spec: { ...pod.spec, ...spec }, status } as Pod
  }
  const queued = ofJob('queued', { nodeName: undefined }, { phase: 'Pending', conditions: [unschedulable] })
  const conditions = [{ type: 'Ready', status: 'False', lastTransitionTime: at(70) }]
  const [busy, ended] = [
    ofJob('first', {}, { phase: 'Running' }),
    ofJob('first', {}, { phase: 'Succeeded', conditions }),
  ]
  expect(
    decide([
      { now: 10, pods: [queued, busy] },
      { now: 60, pods: [queued, busy] },
      { now: 71, pods: [queued, ended] },
      { now: 90, pods: [queued, ended] },
    ]),
  ).toEqual([false, false, false, true])
})

test('a sidecar that is killed at the end of a Job has not crashed', () => {
  const { spec, status, ...pod } = podOf('seed', { state: { terminated: { exitCode: 0 } } })
  const initContainerStatuses = podOf('seed', { state: { terminated: { exitCode: 137 } } }).status.containerStatuses
  const ended = { ...pod, spec: { ...spec, restartPolicy: 'Never' }, status: { ...status, initContainerStatuses } }
  expect(findCrash(ended as Pod, 100)).toBeUndefined()
})
