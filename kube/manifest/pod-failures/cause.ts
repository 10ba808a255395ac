/** Why a pod does not work. The causes are in crash-causes.ts, start-causes.ts and probe-causes.ts. */
import type { Pod } from '../../api/objects.ts'
import type { ClusterReader } from '../../api/reader.ts'
import { podState } from '../../api/readiness.ts'
import { fileNodeOf } from '../file-nodes.ts'
import { explainCrash } from './crash-causes.ts'
import { type Cause, creationOf, type Evidence, findCrash, type Nodes, readEvidence } from './evidence.ts'
import { explainProbe } from './probe-causes.ts'
import { explainStart } from './start-causes.ts'

/** Undefined if the pod works, or is starting without any fault. */
export const findCause = (evidence: Evidence): Cause | undefined =>
  evidence.crash
    ? explainCrash(evidence, evidence.crash)
    : (nameFileNode(evidence.pod, explainStart(evidence)) ?? explainProbe(evidence))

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
  now: number,
): Promise<PodFailure | undefined> {
  const newestFirst = pods.toSorted((one, other) => creationOf(other) - creationOf(one))
  const pod = newestFirst.find(pod => isFaulty(pod, now)) ?? newestFirst.findLast(isUnready)
  const evidence = pod && (await readEvidence(reader, nodes, pod, now))
  const cause = evidence && findCause(evidence)
  return cause && { evidence, cause }
}

const isUnready = (pod: Pod): boolean =>
  !podState(pod).ready && !pod.metadata.deletionTimestamp && pod.status.phase !== 'Failed'

export const describeFailure = ({ evidence, cause }: PodFailure): string =>
  `pod ${evidence.pod.metadata.name}: ${cause.message}`

/** Lowest first: a failure that nothing can cure may be the cause of the others, and so may one that is no crash. */
export const rankFailure = ({ evidence, cause }: PodFailure): number => (cause.isCurable ? (evidence.crash ? 2 : 1) : 0)
