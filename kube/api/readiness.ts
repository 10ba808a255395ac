import { type AnyObject, type ContainerStatus, conditionOf, type Node, type Pod } from './objects.ts'

/** Whether something is ready, and if not, why. */
export type Readiness = { readonly ready: boolean; readonly why: string }

const ready: Readiness = { ready: true, why: '' }
const notReady = (why: string): Readiness => ({ ready: false, why })

/** Whether its condition `Ready` is true. */
export const isReady = ({ status }: Node | Pod): boolean => conditionOf(status.conditions, 'Ready')?.status === 'True'

/** The number of ready pods by a workload's own status. */
export function countReady(workload: AnyObject | undefined): number {
  const { readyReplicas, numberReady } = (workload?.status ?? {}) as { readyReplicas?: number; numberReady?: number }
  return readyReplicas ?? numberReady ?? 0
}

/** Why a Node of a restored cluster is not ready, until its host has joined again. */
export const restoredNodeMessage = 'it was restored from a backup'

export function nodeReadiness(node: Node): Readiness {
  const condition = conditionOf(node.status.conditions, 'Ready')
  if (condition?.status === 'True') return ready
  return notReady(condition?.message ?? 'its kubelet has not reported yet')
}

/** State of a pod, from its kubelet's report on its containers. */
export interface PodState {
  readonly ready: boolean
  /** One word, as in kubectl: `CrashLoopBackOff`, `Unschedulable`, `Completed`. */
  readonly reason: string
  /** Its first failing container. */
  readonly container?: string
  /** The cluster's explanation of the reason. */
  readonly message?: string
  /** Sum over all its containers since the pod was created. */
  readonly restarts: number
}

/** A completed pod counts as ready. */
export function podState(pod: Pod): PodState {
  const { metadata, status } = pod
  const containers = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])]
  const restarts = containers.reduce((sum, { restartCount }) => sum + restartCount, 0)
  const makeState = (reason: string, more: Partial<PodState> = {}) => ({ ready: false, reason, restarts, ...more })
  if (metadata.deletionTimestamp !== undefined) return makeState('Terminating')
  if (status.phase === 'Succeeded') return makeState('Completed', { ready: true })
  if (status.phase === 'Failed') return makeState(status.reason ?? 'Failed')
  if (isReady(pod)) return makeState(status.phase, { ready: true })
  const failing = containers.find(({ ready, state }) => !ready && state?.terminated?.exitCode !== 0)
  if (failing) return makeState(reasonOf(failing), { container: failing.name, ...messageOf(failing) })
  const scheduled = conditionOf(status.conditions, 'PodScheduled')
  if (scheduled?.status === 'False')
    return makeState(scheduled.reason ?? 'Unschedulable', scheduled.message ? { message: scheduled.message } : {})
  return makeState('Pending')
}

const reasonOf = ({ state }: ContainerStatus): string => {
  if (state?.waiting) return state.waiting.reason ?? 'Waiting'
  return state?.terminated ? (state.terminated.reason ?? 'Error') : 'NotReady'
}

function messageOf({ state }: ContainerStatus): { readonly message?: string } {
  const message = state?.terminated ? `it ended with status ${state.terminated.exitCode}` : state?.waiting?.message
  return message ? { message } : {}
}

/** `4 restarts`, `1 restart`; empty if there are none. */
export const formatRestarts = (restarts: number): string =>
  restarts === 0 ? '' : `${restarts} restart${restarts === 1 ? '' : 's'}`

/** Whether a pod is ready; if not, the reason of its first failing container: `web: ImagePullBackOff: ...`. */
export function podReadiness(pod: Pod): Readiness {
  const state = podState(pod)
  if (state.ready) return ready
  const { container, reason, message, restarts } = state
  const summary = [container, reasonDescriptions[reason] ?? reason, message].filter(Boolean).join(': ')
  return notReady(restarts === 0 ? summary : `${summary} (${formatRestarts(restarts)})`)
}

/** Descriptions of states for which Kubernetes has no searchable reason. */
const reasonDescriptions: Readonly<Record<string, string>> = {
  Terminating: 'it is terminating',
  Failed: 'it failed',
  NotReady: 'it runs but is not ready yet',
  Pending: 'it is starting',
}
