import type { Pod } from './objects.ts'
import type { ClusterReader } from './reader.ts'
import { formatRestarts, type PodState, podState } from './readiness.ts'

/** If one of these components fails, the only symptom is that other objects stop changing. */
const requiredComponents = ['kube-controller-manager', 'kube-scheduler']

/** A restart is reported for this long, because the component may be about to crash again. */
const recentRestartSeconds = 60

/**
 * Describes a problem of the control plane pods: `kube-controller-manager on cp is in CrashLoopBackOff (4
 * restarts)`. Undefined if there is none. Throws the errors of the reader.
 */
export async function diagnoseControlPlane(reader: ClusterReader): Promise<string | undefined> {
  const [pods, now] = await Promise.all([
    reader.list<Pod>(
      { apiVersion: 'v1', kind: 'Pod' },
      { namespace: 'kube-system', labelSelector: 'tier=control-plane' },
    ),
    reader.now(),
  ])
  return diagnoseControlPlanePods(pods, now)
}

/** Like `diagnoseControlPlane`, for a given list of pods labelled `tier=control-plane`. */
export function diagnoseControlPlanePods(pods: readonly Pod[], now: Date): string | undefined {
  const found = pods.map(pod => ({ name: componentOf(pod), problem: describePodProblem(pod, now) }))
  const missing = requiredComponents.filter(name => !found.some(pod => pod.name === name))
  const texts = [...found.flatMap(({ problem }) => problem ?? []), ...missing.map(name => `there is no pod of ${name}`)]
  return texts.length === 0 ? undefined : texts.join('; ')
}

const componentOf = ({ metadata }: Pod): string => metadata.labels?.component ?? metadata.name

function describePodProblem(pod: Pod, now: Date): string | undefined {
  const state = podState(pod)
  const description = state.ready
    ? wasJustRestarted(pod, state, now)
      ? 'was restarted just now'
      : undefined
    : describeNotReady(state)
  if (description === undefined) return undefined
  const restarts = formatRestarts(state.restarts)
  return `${componentOf(pod)} on ${pod.spec.nodeName ?? '?'} ${description}${restarts === '' ? '' : ` (${restarts})`}`
}

const describeNotReady = ({ reason, message }: PodState): string => {
  if (reason === 'NotReady') return 'runs and is not ready'
  // The message of CrashLoopBackOff adds only the delay and the pod's name.
  return reason === 'CrashLoopBackOff' || message === undefined ? `is in ${reason}` : `is in ${reason}: ${message}`
}

function wasJustRestarted({ status }: Pod, { restarts }: PodState, now: Date): boolean {
  const started = (status.containerStatuses ?? []).flatMap(({ state }) =>
    state?.running?.startedAt ? [Date.parse(state.running.startedAt)] : [],
  )
  return restarts > 0 && now.getTime() - Math.max(...started) < recentRestartSeconds * 1000
}

/** Checks periodically during a wait, without delaying it; returns the last result. */
export function watchControlPlane(reader: ClusterReader, everySeconds = 5): () => string | undefined {
  let lastProblem: string | undefined
  let next = performance.now() + everySeconds * 1000
  return () => {
    if (performance.now() >= next) {
      next = Number.POSITIVE_INFINITY
      // The caller reports an unreachable API itself.
      void diagnoseControlPlane(reader)
        .catch(() => undefined)
        .then(diagnosis => {
          lastProblem = diagnosis
          next = performance.now() + everySeconds * 1000
        })
    }
    return lastProblem
  }
}
