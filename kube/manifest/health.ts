// Whether a declared object works. Drift that its users do not notice, such as 2 replicas in place of 3, is no outage.
import type { Failure } from '../../engine/report/events.ts'
import type { Health, Outage } from '../../engine/resource/health.ts'
import { onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { neverApplied } from '../../engine/resources/assertion.ts'
import { cluster } from '../api/cluster.ts'
import { kindOf } from '../api/kinds.ts'
import { type AnyObject, refOf, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { Declared } from './catalog.ts'
import { readGatewayStatus } from './gateway/status.ts'
import { fieldAt } from './read/parsed.ts'
import { isPausedByHand, statusOf } from './status.ts'

/** Pods keep serving requests without objects of these kinds. */
const optionalKinds = new Set(
  'CronJob HorizontalPodAutoscaler LimitRange NetworkPolicy PodDisruptionBudget ResourceQuota'.split(' '),
)

type ObjectOutage = Omit<Outage, 'part' | 'within'>

/** The probe returns only the problem, not the object, which may contain secrets. */
export const objectHealth = ({ ref, object }: Declared): Health<string> => ({
  probe: {
    of: 'api',
    target: cluster,
    async read(reader: ClusterReader) {
      const live = await reader.find(ref)
      const status = live && (await readGatewayStatus(reader, live))
      const problem = status?.ready === false ? { state: `is not served: ${status.why}` } : findProblem(object, live)
      return present(JSON.stringify(problem ?? null))
    },
  },
  findOutage(current) {
    const problem: ObjectOutage | null = current.is === 'present' ? JSON.parse(current.state) : null
    const within = ref.namespace && showRef({ kind: 'Namespace', name: ref.namespace })
    return problem ? { part: showRef(ref), ...(within && { within }), ...problem } : undefined
  },
})

/** A placeholder for the objects of a manifest that could not be read. */
export function unreadableManifest({ place = 'A manifest', message }: Failure): Resource<boolean, undefined> {
  const probe = onOperator(async () => present(true))
  const outage: Outage = {
    part: place,
    state: `could not be checked: ${message}`,
    isHarmless: true,
    next: ['up', '--check'],
  }
  const health = { probe, findOutage: () => outage }
  return { kind: 'manifest', id: place, probe, diff: () => [], apply: neverApplied, health }
}

export function findProblem(declared: AnyObject, live: AnyObject | undefined): ObjectOutage | undefined {
  const kind = kindOf(declared)
  // A Job may be deleted when it has finished, also by its own TTL.
  if (kind === 'Job') return undefined
  if (!live) return { state: 'does not exist', ...(optionalKinds.has(kind) && { isHarmless: true }) }
  if (kind === 'Namespace' && live.metadata.deletionTimestamp) return { state: 'is being deleted' }
  if (kind === 'PersistentVolumeClaim' && !live.metadata.deletionTimestamp) {
    const { ready, why } = statusOf(live)
    return ready ? undefined : { state: `has no volume: ${why}` }
  }
  return ['Deployment', 'StatefulSet', 'ReplicaSet', 'DaemonSet'].includes(kind)
    ? findMissingPods(declared, live)
    : undefined
}

/** A workload without any pod. Pods that exist and are not ready show their own reasons. */
function findMissingPods(declared: AnyObject, live: AnyObject): ObjectOutage | undefined {
  const { kind, namespace = '', name } = refOf(live)
  const kubectl = (verb: string, ...flags: string[]): NonNullable<Outage['next']> => [
    'kubectl',
    '-n',
    namespace,
    verb,
    `${kind.toLowerCase()}/${name}`,
    ...flags,
  ]
  const count = (...path: readonly string[]): number => Number(fieldAt(live, path) ?? 0)
  if (kind === 'DaemonSet')
    return count('status', 'desiredNumberScheduled') > 0 && count('status', 'currentNumberScheduled') === 0
      ? { state: 'has no pod', next: kubectl('describe') }
      : undefined
  const desired = fieldAt(declared, ['spec', 'replicas'])
  if (desired === 0) return undefined
  // `up` does not change the replica count if the manifest sets none.
  if (count('spec', 'replicas') === 0)
    return { state: 'is scaled to 0', ...(desired === undefined && { next: kubectl('scale', '--replicas', '1') }) }
  if (isPausedByHand(live) && !statusOf(live).ready)
    return {
      state: `has a paused rollout, with ${statusOf(live).why}`,
      next: ['kubectl', '-n', namespace, 'rollout', 'resume', `deployment/${name}`],
      ...(count('status', 'availableReplicas') > 0 && { isHarmless: true }),
    }
  if (count('status', 'replicas') > 0) return undefined
  return { state: `has no pod: ${statusOf(live).why || 'its rollout is paused'}`, next: kubectl('describe') }
}
