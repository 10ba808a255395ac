import type { Pod } from './objects.ts'
import type { ClusterReader } from './reader.ts'
import { formatRestarts, type PodStanding, podStanding } from './readiness.ts'

/** The cluster depends on these, and a failure of theirs only shows in other objects that do not change. */
const movers = ['kube-controller-manager', 'kube-scheduler']

/** Seconds after a restart during which a component may fail again, without an effect to see yet. */
const freshSeconds = 60

/**
 * Describes trouble with the pods of the control plane: `kube-controller-manager on cp is in CrashLoopBackOff (4
 * restarts)`. Undefined if there is none. Throws the errors of the reader.
 */
export async function controlPlaneTrouble(reader: ClusterReader): Promise<string | undefined> {
  const [pods, now] = await Promise.all([
    reader.list<Pod>(
      { apiVersion: 'v1', kind: 'Pod' },
      { namespace: 'kube-system', labelSelector: 'tier=control-plane' },
    ),
    reader.now(),
  ])
  return troubleIn(pods, now)
}

/** The same for a given list of pods with kubeadm's label. */
export function troubleIn(pods: readonly Pod[], now: Date): string | undefined {
  const found = pods.map(pod => ({ name: componentOf(pod), words: describeTrouble(pod, now) }))
  const missing = movers.filter(name => !found.some(pod => pod.name === name))
  const words = [...found.flatMap(({ words }) => words ?? []), ...missing.map(name => `there is no pod of ${name}`)]
  return words.length === 0 ? undefined : words.join('; ')
}

const componentOf = ({ metadata }: Pod): string => metadata.labels?.component ?? metadata.name

function describeTrouble(pod: Pod, now: Date): string | undefined {
  const standing = podStanding(pod)
  const stands = standing.ready
    ? wasStartedAgain(pod, standing, now)
      ? 'was restarted just now'
      : undefined
    : notReady(standing)
  if (stands === undefined) return undefined
  const restarts = formatRestarts(standing.restarts)
  return `${componentOf(pod)} on ${pod.spec.nodeName ?? '?'} ${stands}${restarts === '' ? '' : ` (${restarts})`}`
}

const notReady = ({ reason, message }: PodStanding): string => {
  if (reason === 'NotReady') return 'runs and is not ready'
  // The message of a back-off only has its seconds and the pod's names.
  return reason === 'CrashLoopBackOff' || message === undefined ? `is in ${reason}` : `is in ${reason}: ${message}`
}

function wasStartedAgain({ status }: Pod, { restarts }: PodStanding, now: Date): boolean {
  const started = (status.containerStatuses ?? []).flatMap(({ state }) =>
    state?.running?.startedAt ? [Date.parse(state.running.startedAt)] : [],
  )
  return restarts > 0 && now.getTime() - Math.max(...started) < freshSeconds * 1000
}

/** Checks now and then during a wait, without delaying it; returns the last result. */
export function watchControlPlane(reader: ClusterReader, everySeconds = 5): () => string | undefined {
  let seen: string | undefined
  let next = performance.now() + everySeconds * 1000
  return () => {
    if (performance.now() >= next) {
      next = Number.POSITIVE_INFINITY
      // The waiting code reports itself if the API does not answer.
      void controlPlaneTrouble(reader)
        .catch(() => undefined)
        .then(trouble => {
          seen = trouble
          next = performance.now() + everySeconds * 1000
        })
    }
    return seen
  }
}
