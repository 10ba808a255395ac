/** An app fails if a workload has no ready pod, a rollout is stuck, a Job has failed, or a container keeps crashing. */

import { isError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Pod } from '../../../kube/api/objects.ts'
import { countReady } from '../../../kube/api/readiness.ts'
import { adviseUndo } from '../../../kube/manifest/diagnosis.ts'
import { describeFailure, type PodFailure, rankFailure } from '../../../kube/manifest/judge/pod-failures/cause.ts'
import { startOf } from '../../../kube/manifest/judge/pod-failures/certainty.ts'
import { quoteEvidence, settleSeconds } from '../../../kube/manifest/judge/pod-failures/evidence.ts'
import { stringsAt } from '../../../kube/manifest/references.ts'
import { selects } from '../../../kube/manifest/selectors.ts'
import { isServing } from '../../../kube/manifest/service-ports.ts'
import { statusOf } from '../../../kube/manifest/status.ts'
import { isClientOf } from './clients.ts'
import { examineLiveness } from './liveness-rules.ts'
import { busyStartSeconds, type History, type Observation, type Workload } from './observation.ts'
import { type AppProblem, locate, type UnlocatedProblem } from './problem.ts'

export function findWorkloadProblems(observation: Observation, history: History | undefined): readonly AppProblem[] {
  const rankOf = ({ failure }: Workload): number => (failure ? rankFailure(failure) : Number.MAX_SAFE_INTEGER)
  const found = observation.workloads
    .toSorted((one, other) => rankOf(one) - rankOf(other))
    .flatMap(workload => {
      const finding = examine(workload, observation, history)
      return finding ? { workload, problem: locate(finding, workload.declared) } : []
    })
  const failing = found.filter(({ problem }) => isError(problem))
  const needs = (client: Workload, server: Workload): boolean => isClientOfWorkload(client, server, observation)
  return found
    .map(({ workload, problem }) => {
      const mayFollow = isError(problem) && (workload.failure?.cause.isCurable ?? !workload.failure)
      const causes = failing.filter(
        other => mayFollow && needs(workload, other.workload) && !needs(other.workload, workload),
      )
      // A client is not blamed for as long as its server may still start.
      const isPending = causes.some(cause => cause.problem.isPending)
      return { problem: isPending ? { ...problem, isPending } : problem, follows: causes.length > 0 }
    })
    .toSorted((one, other) => Number(one.follows) - Number(other.follows))
    .map(({ problem }) => problem)
}

const isClientOfWorkload = (client: Workload, server: Workload, { catalog }: Observation): boolean =>
  catalog
    .ofKind('Service')
    .some(service => selects(service.object, server.declared.object) && isClientOf(service, client.declared, catalog))

function examine(
  workload: Workload,
  observation: Observation,
  history: History | undefined,
): UnlocatedProblem | undefined {
  const { lab, app } = observation
  const { declared, live, pods, failure, reasons = [] } = workload
  const isJob = declared.ref.kind === 'Job'
  // A Job may be deleted when it has finished.
  if (!live) return isJob ? undefined : { message: 'does not exist', next: commandFor(lab, 'up') }
  const { ready, failed, why } = statusOf(live)
  const explain = (found: PodFailure) => ({
    cause: describeFailure(found),
    stderr: quoteEvidence(found.evidence),
    next: found.cause.next + adviseUndo(lab, live, found.evidence.pod),
  })
  const unexplained = {
    cause: [why, ...reasons].join('; '),
    pod: pods.find(pod => !isServing(pod)),
    next: `Read its log: ${commandFor(lab, 'logs', app)}`,
  }
  if (failed) return { message: 'has failed', ...(failure ? explain(failure) : unexplained) }
  const { crash, initContainer } = failure?.evidence ?? {}
  // A Job has its own limit of retries.
  if (isJob && (!failure || crash || initContainer)) return undefined
  // A program may well crash once because it has started before its database.
  const hasRecovered = crash?.isRestarted && crash.count === 1 && ready
  // An init container may only be slow, which harms nothing while other pods serve.
  const isOnlySlow = initContainer !== undefined && pods.some(isServing)
  if (failure && !hasRecovered && !isOnlySlow) {
    const message = crash ? 'keeps crashing' : 'cannot become ready'
    return { message, ...explain(failure), isPending: history?.isCertain(failure) === false }
  }
  const isPending = history !== undefined
  if (stringsAt(live, 'status.conditions.reason').includes('ProgressDeadlineExceeded'))
    return { message: 'has a rollout that is stuck', ...unexplained }
  if (!ready && countReady(live) === 0 && !pods.some(isServing) && !isScaledToZero(workload))
    return { message: 'has no ready pod', ...unexplained, isPending }
  const ofLiveness = pods.flatMap(pod => examineLiveness(pod, observation.warnings, observation.now, isPending) ?? [])
  if (ofLiveness.length > 0) return ofLiveness.find(isError) ?? ofLiveness[0]
  const isNew = history?.hasChanged && pods.some(pod => isServing(pod) && isSettling(pod, observation, history))
  return isPending && (hasRecovered || isNew)
    ? { message: 'has only just started', next: unexplained.next, severity: 'warning', isPending }
    : undefined
}

/** A container without a readiness probe is ready at once, also if it is about to crash. */
function isSettling(pod: Pod, { now, listeners }: Observation, history: History): boolean {
  const age = Math.max(now - startOf(pod), history.waitedSeconds)
  const isBusy = listeners.get(pod.metadata.uid)?.open.length === 0 && history.idleSeconds(pod) < settleSeconds / 2
  return age < (isBusy ? busyStartSeconds : settleSeconds)
}

export const isScaledToZero = ({ live }: Workload): boolean =>
  (live?.spec as { readonly replicas?: number } | undefined)?.replicas === 0
