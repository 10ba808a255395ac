import { setMaxListeners } from 'node:events'
import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import type { Json } from '../../../../engine/report/events.ts'
import { type KindRef, type Pod, showRef } from '../../../../kube/api/objects.ts'
import { podReadiness } from '../../../../kube/api/readiness.ts'
import type { CheckedLab } from '../../../../kube/systems/system.ts'
import type { Sandbox } from '../../../../systems/sandbox.ts'

/** A check that runs concurrently with the other lessons, in a shared namespace. */
export interface Lesson {
  readonly id: string
  readonly title: string
  /** Starts after all others, because it would change their results. */
  readonly alone?: true
  /** Why the lesson cannot run on this lab. */
  readonly skip?: string
  look(sandbox: Sandbox): Promise<string>
}

/**
 * Turns lessons into checks. The first check starts all selected lessons at once, because they mostly wait for pods to
 * start and for probes to fail.
 */
export function concurrentChecks(
  { run, ids }: Pick<CheckedLab, 'run' | 'ids'>,
  lessons: readonly Lesson[],
  getSandbox: () => Promise<Sandbox>,
): readonly Check[] {
  const concurrent = lessons.filter(
    ({ id, alone, skip }) => !alone && skip === undefined && (ids?.includes(id) ?? true),
  )
  let results: Map<Lesson, Promise<string>> | undefined
  async function resultOf(lesson: Lesson): Promise<string> {
    const sandbox = await getSandbox()
    // Node warns about more than ten listeners.
    setMaxListeners(0, run.signal)
    results ??= new Map(concurrent.map(one => [one, deferRejection(one.look(sandbox))]))
    return results.get(lesson) ?? Promise.allSettled(results.values()).then(() => lesson.look(sandbox))
  }
  return lessons.map(lesson => ({ ...lesson, look: () => resultOf(lesson) }))
}

/** Prevents an unhandled rejection; the failure is reported when its check awaits the result. */
function deferRejection(result: Promise<string>): Promise<string> {
  result.catch(() => undefined)
  return result
}

/** One experiment for several lessons: the first one starts it, and all get its result. */
export function oncePerSandbox<T>(experiment: (sandbox: Sandbox) => Promise<T>): (sandbox: Sandbox) => Promise<T> {
  const results = new WeakMap<Sandbox, Promise<T>>()
  return sandbox => {
    const result = results.get(sandbox) ?? experiment(sandbox)
    results.set(sandbox, result)
    return result
  }
}

/** Namespace of the workloads that students use. */
export const namespace = 'lessons'

export const kinds = {
  claim: { apiVersion: 'v1', kind: 'PersistentVolumeClaim' },
  configMap: { apiVersion: 'v1', kind: 'ConfigMap' },
  daemonSet: { apiVersion: 'apps/v1', kind: 'DaemonSet' },
  deployment: { apiVersion: 'apps/v1', kind: 'Deployment' },
  node: { apiVersion: 'v1', kind: 'Node' },
  pod: { apiVersion: 'v1', kind: 'Pod' },
  service: { apiVersion: 'v1', kind: 'Service' },
  statefulSet: { apiVersion: 'apps/v1', kind: 'StatefulSet' },
  volume: { apiVersion: 'v1', kind: 'PersistentVolume' },
} as const satisfies Readonly<Record<string, KindRef>>

type Fields = { readonly [field: string]: Json }

/** The `spec` of an object in the namespace `lessons`. */
export async function specOf(sandbox: Sandbox, kind: KindRef, name: string): Promise<Fields> {
  const ref = { ...kind, name, namespace }
  const found = await sandbox.writer.get(ref)
  expect(found !== undefined, `there is no ${showRef(ref)}`, 'Run up.')
  return found.spec as Fields
}

/** Creates a single pod with the first container of a workload in `lessons`, under another name. */
export async function createPodFromDeployment(sandbox: Sandbox, workload: string, name: string): Promise<void> {
  const { template } = await specOf(sandbox, kinds.deployment, workload)
  const { containers, initContainers: _, ...spec } = (template as { readonly spec: Fields }).spec
  const [first = null] = containers as readonly Json[]
  const metadata = { name, namespace: sandbox.namespace, labels: { app: name } }
  await sandbox.writer.create({ ...kinds.pod, metadata, spec: { ...spec, containers: [first] } })
}

/** Waits until exactly `expected` pods have this `app` label and all are ready, and returns them. */
export async function untilPods(sandbox: Sandbox, app: string, expected: number): Promise<readonly Pod[]> {
  let found: readonly Pod[] = []
  await sandbox.until(`${expected} pods ${app}`, async () => {
    found = await sandbox.writer.list<Pod>(kinds.pod, { namespace: sandbox.namespace, labelSelector: `app=${app}` })
    const waiting = found.map(podReadiness).filter(({ ready }) => !ready)
    if (found.length === expected && waiting.length === 0) return true
    return `${found.length - waiting.length} of ${expected} pods ${app} are ready${waiting[0] ? `: ${waiting[0].why}` : ''}`
  })
  return found
}

export const nodesOf = (pods: readonly Pod[]): readonly string[] =>
  [...new Set(pods.map(({ spec }) => spec.nodeName ?? '?'))].sort()

export const formatSeconds = (seconds: number): string => `${seconds.toFixed(0)} s`
