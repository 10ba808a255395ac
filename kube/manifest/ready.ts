import type { Json } from '../../engine/report/events.ts'
import { present, type Resource } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import { isUnknownKind } from '../api/errors.ts'
import { type AnyObject, type Condition, conditionOf, type ObjectRef, type Pod, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { podTroubles } from '../nodes/pods-ready.ts'
import type { Readiness } from '../nodes/readiness.ts'

/** Objects that are not ready, with the reason. */
type Lacks = { readonly [object: string]: string }

/** Waits until the objects of one file are ready, before the next file is applied. */
export function manifestReady(
  file: string,
  refs: readonly ObjectRef[],
  limitSeconds: number,
): Resource<Lacks, ClusterWriter> {
  async function look(
    reader: ClusterReader,
  ): Promise<readonly (readonly [ObjectRef, AnyObject | undefined, string])[]> {
    const objects = await Promise.all(refs.map(ref => reader.get(ref).catch(unlessUnknownKind)))
    return refs.flatMap((ref, index) => {
      const object = objects[index]
      const { ready, why } = object ? standing(object) : { ready: false, why: 'it is not there' }
      return ready ? [] : [[ref, object, why] as const]
    })
  }
  return {
    kind: 'manifest-ready',
    id: file,
    waits: true,
    probe: {
      of: 'api',
      target: cluster,
      read: async (reader: ClusterReader) =>
        present(Object.fromEntries((await look(reader)).map(([ref, , why]) => [showRef(ref), why]))),
    },
    // Objects that are about to change are waited for, too, because they must become ready again.
    diff: (is, will) =>
      refs
        .map(showRef)
        .filter(id => is.is === 'absent' || id in is.state || will.change({ kind: 'manifest', id }))
        .map(object => ({ attribute: object, before: 'not ready', after: 'ready' })),
    async apply(on) {
      await on.until(`${file} to be ready`, limitSeconds, async () => {
        const lacking = await look(on)
        if (lacking.length === 0) return true
        const told = await Promise.all(
          lacking.map(
            async ([ref, object, why]) => `${showRef(ref)}: ${[why, ...(await podTrouble(on, object))].join('; ')}`,
          ),
        )
        return told.join(' | ')
      })
    },
  }
}

function unlessUnknownKind(error: unknown): undefined {
  if (!isUnknownKind(error)) throw error
}

/** Reasons of a workload's pods, such as a failed image pull, which the Deployment does not report. */
async function podTrouble(reader: ClusterReader, object: AnyObject | undefined): Promise<readonly string[]> {
  return object ? podTroubles(reader, await podsOfWorkload(reader, object)) : []
}

interface Selector {
  readonly matchLabels?: Readonly<Record<string, string>>
  readonly matchExpressions?: readonly {
    readonly key: string
    readonly operator: 'In' | 'NotIn' | 'Exists' | 'DoesNotExist'
    readonly values?: readonly string[]
  }[]
}

/** Pods that a Deployment or another workload selects; none for an object without a selector. */
export async function podsOfWorkload(reader: ClusterReader, { spec, metadata }: AnyObject): Promise<readonly Pod[]> {
  const { selector } = (spec ?? {}) as { selector?: Selector }
  const terms = [
    ...Object.entries(selector?.matchLabels ?? {}).map(pair => pair.join('=')),
    ...(selector?.matchExpressions ?? []).map(({ key, operator, values = [] }) => {
      const list = `(${values.join(',')})`
      return { In: `${key} in ${list}`, NotIn: `${key} notin ${list}`, Exists: key, DoesNotExist: `!${key}` }[operator]
    }),
  ]
  // Without any term, the API would list all pods.
  if (terms.length === 0 || !metadata.namespace) return []
  const where = { namespace: metadata.namespace, labelSelector: terms.join(',') }
  return reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, where)
}

type Fields = { readonly [field: string]: Json | undefined }

const ready: Readiness = { ready: true, why: '' }
const count = (value: Json | undefined): number => (typeof value === 'number' ? value : 0)

/** Whether an object is ready by the rules of kstatus; if not, what is missing. */
export function standing(object: AnyObject): Readiness {
  const spec = (object.spec ?? {}) as Fields
  const status = (object.status ?? {}) as Fields
  if (object.metadata.deletionTimestamp !== undefined) return { ready: false, why: 'it is being deleted' }
  const seen = status.observedGeneration
  if (typeof seen === 'number' && seen < (object.metadata.generation ?? 0))
    return { ready: false, why: 'its controller has not seen the change yet' }
  const rule = rules[object.kind] ?? byReadyCondition
  const missing = rule(spec, status)
  return missing === undefined ? ready : { ready: false, why: missing }
}

/** Objects to wait for; all others are ready as soon as they exist, or their annotation says so. */
export const isAwaited = ({ kind, metadata }: AnyObject): boolean =>
  !builtInWithoutRule.has(kind) && metadata.annotations?.['andamio.dev/wait'] !== 'false'

/** Returns what is missing, if anything. */
type Rule = (spec: Fields, status: Fields) => string | undefined

const conditions = (status: Fields): readonly Condition[] =>
  (status.conditions ?? []) as unknown as readonly Condition[]
const condition =
  (type: string): Rule =>
  (_, status) => {
    const found = conditionOf(conditions(status), type)
    return found?.status === 'True' ? undefined : (found?.message ?? `it is not ${type} yet`)
  }
const byReadyCondition: Rule = (_, status) => {
  const found = conditionOf(conditions(status), 'Ready')
  return found === undefined || found.status === 'True' ? undefined : (found.message ?? 'it is not Ready')
}
const phase =
  (...good: readonly string[]): Rule =>
  (_, status) =>
    good.includes(String(status.phase))
      ? undefined
      : `it is ${status.phase ?? 'not processed yet'}, not ${good.join(' or ')}`

const counted = (wanted: number, status: Fields, fields: readonly string[]): string | undefined => {
  const short = fields.filter(field => count(status[field]) < wanted)
  return short.length === 0
    ? undefined
    : short.map(field => `${count(status[field])} of ${wanted} ${words[field]}`).join(', ')
}
const words: Readonly<Record<string, string>> = {
  updatedReplicas: 'updated',
  availableReplicas: 'available',
  readyReplicas: 'ready',
  updatedNumberScheduled: 'updated',
  numberAvailable: 'available',
}

const rules: Readonly<Record<string, Rule>> = {
  Deployment: (spec, status) => {
    const wanted = count(spec.replicas ?? 1)
    const progress = conditionOf(conditions(status), 'Progressing')
    if (progress?.reason === 'ProgressDeadlineExceeded') return progress.message ?? 'it does not progress'
    if (status.observedGeneration === undefined) return 'its controller has not seen it yet'
    if (count(status.replicas) > wanted) return `${count(status.replicas) - wanted} old pods are terminating`
    return counted(wanted, status, ['updatedReplicas', 'availableReplicas'])
  },
  StatefulSet: (spec, status) => {
    if (status.observedGeneration === undefined) return 'its controller has not seen it yet'
    return counted(count(spec.replicas ?? 1), status, ['updatedReplicas', 'readyReplicas'])
  },
  DaemonSet: (_, status) => {
    if (status.observedGeneration === undefined) return 'its controller has not seen it yet'
    return counted(count(status.desiredNumberScheduled), status, ['updatedNumberScheduled', 'numberAvailable'])
  },
  Job: (_, status) => {
    const failed = conditionOf(conditions(status), 'Failed')
    return failed?.status === 'True' ? `it failed: ${failed.message}` : condition('Complete')({}, status)
  },
  Pod: (_, status) => (status.phase === 'Succeeded' ? undefined : condition('Ready')({}, status)),
  PersistentVolume: phase('Available', 'Bound'),
  // A claim with a storage class may wait for its first pod, and that pod is waited for.
  PersistentVolumeClaim: (spec, status) => (spec.storageClassName === '' ? phase('Bound')(spec, status) : undefined),
  Namespace: phase('Active'),
  CustomResourceDefinition: condition('Established'),
  APIService: condition('Available'),
}

const builtInWithoutRule = new Set([
  ...['ConfigMap', 'Secret', 'Service', 'ServiceAccount', 'ClusterRole', 'ClusterRoleBinding', 'Role', 'RoleBinding'],
  ...['StorageClass', 'PriorityClass', 'PodDisruptionBudget', 'NetworkPolicy', 'Ingress', 'IngressClass', 'CronJob'],
  ...['LimitRange', 'ResourceQuota', 'HorizontalPodAutoscaler', 'RuntimeClass', 'CSIDriver'],
])
