/** Why a pod does not work. The causes are in crash-causes.ts, start-causes.ts and probe-causes.ts. */
import type { Event, Pod } from '../../../api/objects.ts'
import type { ClusterReader } from '../../../api/reader.ts'
import { podState } from '../../../api/readiness.ts'
import { fileNodeOf } from '../../file-nodes.ts'
import { isServing } from '../../service-ports.ts'
import { explainCrash } from './crash-causes.ts'
import { type Cause, creationOf, type Evidence, findCrash, type Nodes, readEvidence } from './evidence.ts'
import { explainProbe } from './probe-causes.ts'
import { explainStart } from './start-causes.ts'

/** Undefined if the pod works, or is starting without any fault. */
export const findCause = (evidence: Evidence): Cause | undefined =>
  evidence.crash
    ? explainCrash(evidence, evidence.crash)
    : (explainInit(evidence) ?? nameFileNode(evidence.pod, explainStart(evidence)) ?? explainProbe(evidence))

/** It may be a long migration, so the failure never becomes final. */
function explainInit({ initContainer }: Evidence): Cause | undefined {
  if (!initContainer) return undefined
  return {
    message: `init container ${initContainer} has not finished`,
    next: "If it waits for a server, compare the address in its command with the name and the ports of that server's Service.",
    isCurable: true,
    isAboutAddress: true,
    warnAfterSeconds: 20,
  }
}

/** The scheduler blames a node selector, which the user has not written. */
function nameFileNode(pod: Pod, cause: Cause | undefined): Cause | undefined {
  const node = fileNodeOf(pod)
  const { reason, message: refusal = '' } = podState(pod)
  if (!cause || !node || reason !== 'Unschedulable' || /volume/i.test(refusal)) return cause
  const message = `it waits for ${node}, which has the files of its hostPath: ${refusal}`
  if (cause.needsCapacity)
    return { ...cause, message, next: `Lower the requests of the pods on ${node}, or enlarge it.` }
  return { ...cause, message, next: `Start ${node} if it is stopped, and let it take pods: kubectl uncordon ${node}` }
}

/** By the pod's state alone, which does not show a volume that cannot be mounted. */
export const isFaulty = (pod: Pod, now: number): boolean =>
  findCause({ pod, warnings: [], crash: findCrash(pod, now) }) !== undefined

export interface PodFailure {
  readonly evidence: Evidence
  readonly cause: Cause
}

/** Examines one of a workload's pods, because its replicas fail alike. Sends no request if all work. */
export async function findFailure(
  reader: ClusterReader,
  nodes: Nodes,
  pods: readonly Pod[],
  warnings: readonly Event[],
  now: number,
): Promise<PodFailure | undefined> {
  const newestFirst = pods.toSorted((one, other) => creationOf(other) - creationOf(one))
  const pod = newestFirst.find(pod => isFaulty(pod, now)) ?? newestFirst.findLast(isUnready)
  const evidence = pod && (await readEvidence(reader, nodes, pod, warnings, now))
  // A probe that another replica passes is right.
  if (evidence?.listeners && pods.some(isServing)) return undefined
  const cause = evidence && findCause(evidence)
  return cause && { evidence, cause }
}

const isUnready = (pod: Pod): boolean =>
  !podState(pod).ready && !pod.metadata.deletionTimestamp && pod.status.phase !== 'Failed'

export const describeFailure = ({ evidence, cause }: PodFailure): string =>
  `pod ${evidence.pod.metadata.name}: ${cause.message}`

/** The pod runs, and shows no fault but that it is not ready yet. */
export const isOnlyWaiting = ({ seconds, isCurable }: Cause): boolean => seconds === undefined && isCurable === true

/** Lowest first: a failure that nothing can cure may be the cause of the others, and so may one that is no crash. */
export function rankFailure({ evidence, cause }: PodFailure): number {
  if (!cause.isCurable) return 0
  if (isOnlyWaiting(cause)) return 3
  return evidence.crash ? 2 : 1
}
