/** Whether an app works. Pure functions decide that from an observation; `up`, `restore` and `status` report it. */
import { AndamioError, exitCode, isError } from '../../../engine/errors.ts'
import { findAnnouncementProblems } from './announcement-rules.ts'
import type { History, Observation } from './observation.ts'
import type { AppProblem } from './problem.ts'
import { findRequestProblems } from './request-rules.ts'
import { findServiceProblems } from './service-rules.ts'
import { findWorkloadProblems } from './workload-rules.ts'

export interface Verdict {
  readonly app: string
  /** It is `starting` only for as long as a run waits. */
  readonly state: 'works' | 'fails' | 'unknown' | 'starting'
  /** The likely cause of the others comes first, and warnings last. */
  readonly problems: readonly AppProblem[]
  /** Set if the app's own test has run: its checks by name. */
  readonly test?: Readonly<Record<'passed' | 'leftOut', readonly string[]>>
}

/** Without a history, nothing is awaited: the verdict is on this moment. */
export function judge(observation: Observation, history?: History): Verdict {
  const ofWorkloads = findWorkloadProblems(observation, history)
  const ofServices = findServiceProblems(observation, history, ofWorkloads)
  const earlier = [...ofWorkloads, ...ofServices]
  // Clients fail as a consequence of these.
  const ofClients = earlier.some(isError)
    ? []
    : [...findRequestProblems(observation, history), ...findAnnouncementProblems(observation)]
  return toVerdict(observation.app, [...earlier, ...ofClients])
}

export function toVerdict(app: string, found: readonly AppProblem[]): Verdict {
  const problems = found.toSorted((one, other) => rankOf(one) - rankOf(other))
  return { app, state: stateOf(problems), problems }
}

const isFailure = (problem: AppProblem): boolean => isError(problem) && !problem.isPending && !problem.isUnknown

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
