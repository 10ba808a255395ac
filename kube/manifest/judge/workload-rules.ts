/** An app fails if a workload has no ready pod, a rollout is stuck, a Job has failed, or a container keeps crashing. */
import { isError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { AnyObject, Pod } from '../../api/objects.ts'
import { countReady } from '../../api/readiness.ts'
import { adviseUndo } from '../diagnosis.ts'
import { stringsAt, valuesAt } from '../references.ts'
import { endpointsOf, isServing } from '../service-ports.ts'
import { statusOf } from '../status.ts'
import { examineLiveness } from './liveness-rules.ts'
import { patience } from './patience.ts'
import { describeFailure, isOnlyWaiting, type PodFailure, rankFailure } from './pod-failures/cause.ts'
import { findCrash, isOnLostNode, lastChangeOf, quoteEvidence, startOf } from './pod-failures/evidence.ts'
import { type AppProblem, adviseOn, locate, logsCommand, type UnlocatedProblem } from './problem.ts'
import { type Snapshot, servicesOf, type Workload } from './snapshot.ts'
import { mayPass, mayRecover, probeDelayOf } from './timing.ts'

export function findWorkloadProblems(snapshot: Snapshot): readonly AppProblem[] {
  const rankOf = ({ failure }: Workload): number => (failure ? rankFailure(failure) : Number.MAX_SAFE_INTEGER)
  return snapshot.workloads
    .toSorted((one, other) => rankOf(one) - rankOf(other))
    .flatMap(workload => {
      const finding = examine(workload, snapshot)
      return finding ? locate(finding, workload.declared) : []
    })
}

function examine(workload: Workload, snapshot: Snapshot): UnlocatedProblem | undefined {
  const { declared, live, pods, failure, reasons = [] } = workload
  const isJob = declared.ref.kind === 'Job'
  // A Job may be deleted when it has finished.
  if (!live) return isJob ? undefined : { message: 'does not exist', next: commandFor(snapshot.lab, 'up') }
  const { ready, failed, why } = statusOf(live)
  const unready = pods.filter(pod => !isServing(pod))
  const explanation = failure
    ? explain(failure, live, snapshot)
    : { cause: [why, ...reasons].join('; '), pod: unready[0], next: `Read its log: ${logsCommand(snapshot)}` }
  if (failed)
    return { message: 'has failed', ...explanation, ...(failure && { cause: `${why}; ${explanation.cause}` }) }
  if (hasStandby(workload, snapshot.now)) return describeStandby(unready, why, snapshot)

  const { crash } = failure?.evidence ?? {}
  // A program may well crash once because it has started before its database.
  const hasRecovered = crash?.isRestarted && crash.count === 1 && ready
  const message = crash ? 'keeps crashing' : 'cannot become ready'
  if (failure && !hasRecovered && !isHarmless(failure, workload)) {
    // The files of a system are applied in an order of their own, so anything may still come.
    const mayBeCured = declared.bundle.numbered && failure.cause.isCurable
    return { message, ...explanation, isPending: mayBeCured || mayRecover(snapshot, failure) }
  }
  // A rollout that has missed its deadline goes on, and on slow hosts it often succeeds.
  const isPending = snapshot.history !== undefined
  if (stringsAt(live, 'status.conditions.reason').includes('ProgressDeadlineExceeded'))
    return { message: 'has a rollout that is stuck', ...explanation, isPending }
  if (failure && !hasRecovered) return { message: 'has a pod that is not ready', ...explanation, severity: 'warning' }
  if (isJob) return undefined
  if (!ready && countReady(live) === 0 && !pods.some(isServing) && !isScaledToZero(live))
    return { message: 'has no ready pod', ...explanation, isPending }
  const ofLiveness = pods.flatMap(pod => examineLiveness(pod, snapshot) ?? [])
  if (ofLiveness.length > 0) return ofLiveness.find(isError) ?? ofLiveness[0]
  return isPending && (hasRecovered || pods.some(pod => isSettling(pod, snapshot)))
    ? { message: 'has only just started', next: explanation.next, severity: 'warning', isPending }
    : undefined
}

function explain(failure: PodFailure, live: AnyObject, snapshot: Snapshot) {
  const { evidence, cause } = failure
  return {
    cause: describeFailure(failure),
    stderr: quoteEvidence(evidence),
    next: adviseOn(cause, evidence.pod, snapshot) + adviseUndo(snapshot.lab, live, evidence.pod),
  }
}

/** A Job has its own limit of retries, and a pod that is only slow harms nothing while others serve. */
const isHarmless = ({ evidence, cause }: PodFailure, { declared, pods }: Workload): boolean =>
  declared.ref.kind === 'Job'
    ? isOnlyWaiting(cause) || Boolean(evidence.crash && cause.isCurable)
    : isOnlyWaiting(cause) && pods.some(isServing)

/** A container without a readiness probe is ready at once, also if it is about to crash. */
function isSettling(pod: Pod, snapshot: Snapshot): boolean {
  const { now, listeners, history } = snapshot
  if (!history?.hasChanged || !isServing(pod)) return false
  const age = now - Math.min(startOf(pod), history.began)
  const isSilent = listeners.get(pod.metadata.uid)?.open.length === 0
  const isBusy = isSilent && mayPass(snapshot, [pod], { seconds: 0, idleSeconds: patience.settle / 2 })
  return age < (isBusy ? patience.long : patience.settle)
}

/** Replicas that start together become ready within this time of each other. */
const standbySeconds = 30

/** Whether all replicas run the current template, and only some are ready, as if they had elected a leader. */
export function hasStandby({ declared, live, pods, outdated = [] }: Workload, now: number): boolean {
  const running = pods.filter(({ metadata, status }) => status.phase === 'Running' && !metadata.deletionTimestamp)
  const unready = running.filter(pod => !isServing(pod))
  const [replicas] = [...valuesAt(live, 'spec.replicas'), ...valuesAt(live, 'status.desiredNumberScheduled')]
  if (declared.bundle.numbered || outdated.length > 0 || running.length !== replicas) return false
  const since = Math.max(...running.map(lastChangeOf), ...unready.map(pod => startOf(pod) + probeDelayOf(pod)))
  const runsWell = (pod: Pod): boolean =>
    !isOnLostNode(pod) &&
    !findCrash(pod, now) &&
    Boolean(pod.status.containerStatuses?.every(({ state }) => state?.running))
  return unready.length > 0 && running.some(isServing) && unready.every(runsWell) && now - since >= standbySeconds
}

const describeStandby = (pods: readonly Pod[], why: string, snapshot: Snapshot): UnlocatedProblem => ({
  message: 'has pods that run, and are not ready',
  cause: why,
  next: `That is right for a standby. Otherwise read their log: ${logsCommand(snapshot)}`,
  severity: 'warning',
  isPending: mayPass(snapshot, pods, { seconds: 0, idleSeconds: patience.settle, atMostSeconds: patience.silent }),
})

export const isScaledToZero = (workload: AnyObject): boolean => valuesAt(workload, 'spec.replicas')[0] === 0

/** Kubernetes takes a while to notice that a node is gone, and longer to replace its pods. */
export function findUnseenPods(snapshot: Snapshot): readonly AppProblem[] {
  const { lab, workloads, listeners, history } = snapshot
  const ofServices = servicesOf(snapshot).map(({ declared, service }) => ({
    declared,
    pods: endpointsOf(service, snapshot.pods),
  }))
  // The pods of a snapshot of files have no uid, and that of a Job may just have ended.
  const isUnseen = (pod: Pod): boolean =>
    pod.metadata.uid !== undefined &&
    (pod.spec.restartPolicy ?? 'Always') === 'Always' &&
    !pod.metadata.deletionTimestamp &&
    (isServing(pod) || isOnLostNode(pod)) &&
    !listeners.has(pod.metadata.uid)
  for (const { declared, pods } of [...workloads, ...ofServices]) {
    const pod = pods.find(isUnseen)
    if (!pod) continue
    const finding = {
      message: 'could not be checked',
      cause: `${pod.spec.nodeName} does not show the ports of pod ${pod.metadata.name}`,
      next: `Check that node: ${commandFor(lab, 'status')}`,
      isUnknown: true,
      // After a restart of its node, a pod shows no process for a while.
      isPending: mayPass(snapshot, [], { seconds: patience.long, since: history?.began }),
    } as const
    return [locate(finding, declared)]
  }
  return []
}
