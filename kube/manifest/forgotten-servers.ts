/** Tells from the pods' times whether a broker has restarted since its servers registered with it. */
import type { ContainerStatus, Pod } from '../api/objects.ts'
import { creationOf, hasEndedWithNode, secondsOf, startOf } from './judge/pod-failures/evidence.ts'
import { isServing } from './service-ports.ts'

/** When a whole lab starts, a server may begin this much earlier than its broker, and wait for it. */
const headStartSeconds = 60

/** For a container that has ended with its node, the kubelet records only when it noticed that. */
const ownEndOf = (state: ContainerStatus['state']): readonly (string | undefined)[] =>
  state?.terminated && !hasEndedWithNode(state.terminated) ? [state.terminated.finishedAt] : []

const isFailing = ({ state }: ContainerStatus): boolean =>
  ownEndOf(state).length > 0 || /BackOff|Err/.test(state?.waiting?.reason ?? '')

/** A broker knows no server that has started before this time. One that is neither ready nor failing is about to start. */
function memoryStartOf(broker: Pod, now: number): number | undefined {
  const containers = broker.status.containerStatuses ?? []
  if (containers.some(isFailing)) return undefined
  const ends = containers.flatMap(one => ownEndOf(one.lastState)).map(secondsOf)
  return Math.max((isServing(broker) ? startOf(broker) : now) - headStartSeconds, creationOf(broker), ...ends)
}

/**
 * Whether every server has registered with a process of the broker that no longer exists. Not while one is terminating:
 * on a lost node, its Deployment could not be deleted.
 */
export function hasForgottenServers(brokers: readonly Pod[], servers: readonly Pod[], now: number): boolean {
  const isLive = ({ metadata }: Pod): boolean => !metadata.deletionTimestamp
  const starts = brokers.filter(isLive).flatMap(pod => memoryStartOf(pod, now) ?? [])
  const isForgotten = (pod: Pod): boolean => isLive(pod) && isServing(pod) && startOf(pod) < Math.min(...starts)
  return starts.length > 0 && servers.length > 0 && servers.every(isForgotten)
}
