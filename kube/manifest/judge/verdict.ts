/** Whether an app works. Pure rules decide that from a snapshot, for the plan, the rollout, `up`, `restore` and `status`. */
import { AndamioError, exitCode, isError } from '../../../engine/errors.ts'
import type { AnyObject } from '../../api/objects.ts'
import { selects } from '../selectors.ts'
import { findAddress } from './clients.ts'
import { addHint, findHints } from './hints.ts'
import { type AppProblem, isFailure } from './problem.ts'
import { findRequestProblems } from './request-rules.ts'
import { findServiceProblems } from './service-rules.ts'
import { type Snapshot, servicesOf, type Workload } from './snapshot.ts'
import { findUnseenPods, findWorkloadProblems } from './workload-rules.ts'

export interface Verdict {
  readonly app: string
  /** It is `starting` only for as long as a run waits. */
  readonly state: 'works' | 'fails' | 'unknown' | 'starting'
  /** The likely cause of the others comes first, and warnings last. */
  readonly problems: readonly AppProblem[]
  /** Set if the app's own test has run: its checks by name. */
  readonly test?: Readonly<Record<'passed' | 'leftOut', readonly string[]>>
}

export function judge(snapshot: Snapshot): Verdict {
  const ofWorkloads = findWorkloadProblems(snapshot)
  const inner = putCausesFirst([...ofWorkloads, ...findServiceProblems(snapshot, ofWorkloads)], snapshot)
  // Requests fail as a consequence of these.
  const ofRequests = inner.some(problem => isError(problem) && !problem.yieldsToTest)
    ? []
    : findRequestProblems(snapshot)
  const found = [...inner, ...findHints(snapshot), ...findUnseenPods(snapshot), ...ofRequests]
  const hints = listHints(found)
  function explain(problem: AppProblem): AppProblem {
    if (!isError(problem)) return problem
    // A blocked request has its cause already.
    if (ofRequests.includes(problem) && !problem.policies) return addHint(problem, hints[0])
    const { cause } = snapshot.workloads.find(({ declared }) => declared === problem.declared)?.failure ?? {}
    const fits = (hint: AppProblem) => hint.declared === problem.declared || cause?.isAboutAddress
    return cause?.isCurable ? addHint(problem, hints.find(fits)) : problem
  }
  return toVerdict(snapshot.app, found.map(explain))
}

/** Those about a workload's own settings come first. */
export const listHints = (problems: readonly AppProblem[]): readonly AppProblem[] =>
  problems
    .filter(problem => problem.isHint && !isError(problem))
    .sort((one, other) => Number(one.declared?.ref.kind === 'Service') - Number(other.declared?.ref.kind === 'Service'))

/** A client is not blamed for as long as its server may still start, unless it has failed for good. */
function putCausesFirst(problems: readonly AppProblem[], snapshot: Snapshot): readonly AppProblem[] {
  const traced = problems.map(problem => {
    const workload = isError(problem) && snapshot.workloads.find(({ declared }) => declared === problem.declared)
    const causes = workload ? problems.filter(other => mayCause(other, workload, snapshot)) : []
    const isPending = problem.isPending !== undefined && causes.some(cause => cause.isPending)
    return { problem: isPending ? { ...problem, isPending } : problem, follows: causes.length > 0 }
  })
  return traced.sort((one, other) => Number(one.follows) - Number(other.follows)).map(({ problem }) => problem)
}

/** Whether a problem is that of a Service that this workload needs, or of a server behind one which does not need it. */
export function mayCause(problem: AppProblem, { declared: client, failure }: Workload, snapshot: Snapshot): boolean {
  const { declared: server } = problem
  if (!server || !isError(problem) || problem.isUnknown || (failure && !failure.cause.isCurable)) return false
  const needs = (one: typeof client, other: typeof client): boolean =>
    servicesOf(snapshot).some(
      ({ declared, service }) =>
        (declared === other || selects(service as unknown as AnyObject, other.object)) &&
        findAddress(service, one, snapshot),
    )
  return needs(client, server) && !needs(server, client)
}

export function toVerdict(app: string, found: readonly AppProblem[]): Verdict {
  const problems = found.toSorted((one, other) => rankOf(one) - rankOf(other))
  return { app, state: stateOf(problems), problems }
}

const rankOf = (problem: AppProblem): number => (isFailure(problem) ? 0 : isError(problem) ? 1 : 2)

function stateOf(problems: readonly AppProblem[]): Verdict['state'] {
  if (problems.some(isFailure)) return 'fails'
  if (problems.some(({ isPending }) => isPending)) return 'starting'
  return problems.some(isError) ? 'unknown' : 'works'
}

/** For an app that fails, or whose state is unknown. Its other problems may be consequences of the first. */
export function toError({ app, state, problems }: Verdict): AndamioError {
  const { message, place, cause, stderr, next } = problems[0] as AppProblem
  const details = { ...(place && { place }), ...(cause && { cause }), ...(stderr && { stderr }), next }
  if (state === 'fails')
    return new AndamioError({ code: 'app-failed', message: `The app ${app} does not work: ${message}`, ...details })
  const unknown = `It is unknown whether the app ${app} works: ${message}`
  return new AndamioError({ code: 'state-unknown', message: unknown, ...details }, exitCode.unreachable)
}

/** `data.verdict` of a notice. Its fields are public API. */
export const toJson = ({ app, state, problems, test }: Verdict) => ({
  app,
  state,
  test: test ? { passed: [...test.passed], leftOut: [...test.leftOut] } : null,
  problems: problems.map(({ object, message, cause, stderr = [], next, place, severity = 'error' }) => ({
    object,
    severity,
    message,
    cause: cause ?? null,
    output: stderr,
    next,
    place: place ?? null,
  })),
})
