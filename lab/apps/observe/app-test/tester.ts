/** Runs the test that an app names, once the app is ready, and adds its result to the verdict. */
import { commandFor } from '../../../../engine/inventory/command-for.ts'
import type { Run } from '../../../../engine/play/run/run.ts'
import { CheckFailed } from '../../../../engine/play/steps/checks.ts'
import { cluster } from '../../../../kube/api/cluster.ts'
import type { ClusterReader } from '../../../../kube/api/reader.ts'
import { startOf } from '../../../../kube/manifest/judge/pod-failures/certainty.ts'
import { compare, showExpected } from '../../../checks/expectations.ts'
import { onlyReads, readTest, showCheck } from '../../read/test-field.ts'
import type { TestCheck } from '../../read/test-forms.ts'
import type { History, Observation } from '../observation.ts'
import type { AppProblem } from '../problem.ts'
import { errorSeconds } from '../request-rules.ts'
import { toVerdict, type Verdict } from '../verdict.ts'
import { type Answer, NotTried, podsBehind } from './answer.ts'
import { runCommand } from './commands.ts'
import { createMask, quoteLogs, quoteOutput } from './evidence.ts'
import { sendTestRequest } from './requests.ts'

/** With `reads`, a run sends only the GET requests of a test, and so changes no data. */
export type TestScope = 'all' | 'reads'

/** `survey` makes `quietSeconds` current. */
type Waiting = History & { survey(): Promise<void> }

interface Progress {
  /** The checks that have passed, by index. They are not repeated: a second POST may be refused. */
  readonly passed: Set<number>
  /** When each check was first tried, by the cluster's clock. */
  readonly firstTries: Map<number, number>
}

/** For the apps of one run. */
export class AppTester {
  readonly #run: Run
  readonly #reader: ClusterReader
  readonly #scope: TestScope
  readonly #progress = new Map<string, Progress>()

  constructor(run: Run, reader: ClusterReader, scope: TestScope) {
    this.#run = run
    this.#reader = reader
    this.#scope = scope
  }

  /** Runs the checks in order, up to the first failure. With a history, that is pending while the app may be starting. */
  async addTest<T extends { readonly verdict: Verdict; readonly observation: Observation }>(
    judged: T,
    history?: Waiting,
  ): Promise<T> {
    const { verdict, observation } = judged
    const { app, now } = observation
    const checks = readTest(this.#run.lab.apps?.[app])
    if (verdict.state !== 'works' || checks.length === 0) return judged
    const { passed, firstTries } = this.#progress.getOrInsert(app, { passed: new Set(), firstTries: new Map() })
    const leftOut = this.#scope === 'all' ? [] : checks.filter(check => !onlyReads(check))
    const problems: AppProblem[] = []
    for (const [index, check] of checks.entries()) {
      if (passed.has(index) || leftOut.includes(check)) continue
      const failure = await this.#tryCheck(check, observation)
      if (!failure) {
        passed.add(index)
        continue
      }
      const { status } = failure
      const problem = { ...failure.problem, place: `${this.#run.lab.file}: apps.${app}.test[${index}]` }
      const missed = leftOut.findLast(other => checks.indexOf(other) < index)
      if (missed && 'http' in check && status !== undefined && status < 500) {
        problems.push(toDoubt(problem, missed, this.#run))
        continue
      }
      const waitedSeconds = now - firstTries.getOrInsert(index, now)
      const seconds = status === 503 ? errorSeconds.unavailable : errorSeconds.other
      const isPending =
        !problem.isUnknown && history && (await mayBeStarting(observation, history, waitedSeconds, seconds))
      problems.push({ ...problem, ...(isPending && { isPending }) })
      break
    }
    const test = {
      passed: checks.filter((_, index) => passed.has(index)).map(showCheck),
      leftOut: leftOut.map(showCheck),
    }
    return { ...judged, verdict: { ...toVerdict(app, [...problems, ...verdict.problems]), test } }
  }

  /** Undefined if the check passes. */
  async #tryCheck(check: TestCheck, observation: Observation) {
    const run = this.#run
    const object = showCheck(check)
    const mask = createMask(check, observation)
    const fail = async (got: string, { status, text = '' }: Partial<Answer> = {}) => {
      const logs = await quoteLogs(this.#reader, podsBehind(check, observation), mask)
      const expected = Object.entries(check.expect).map(([field, wanted]) => `${field} ${showExpected(wanted ?? '')}`)
      const problem: AppProblem = {
        object,
        message: `${object} fails the test`,
        cause: mask(`expected ${expected.join(' and ')}; ${got}`),
        stderr: [...quoteOutput(check, text, mask), ...logs],
        next: `Correct the app or its test. For the whole log: ${commandFor(run.lab, 'logs', observation.app)}`,
      }
      return { problem, status }
    }
    if (this.#scope === 'all')
      run.reach().waiting(cluster.name, `the test of ${observation.app}`, check.timeout, object)
    try {
      const answer = await ('http' in check
        ? sendTestRequest(run, check, observation)
        : runCommand(run, check, observation))
      run.signal.throwIfAborted()
      const { status, text, interruption } = answer
      if (interruption) return await fail(interruption, answer)
      if (compare(answer, check.expect).passed) return undefined
      return await fail(
        `got status ${status} and ${text.trim() ? 'this' : 'no'} ${'http' in check ? 'body' : 'output'}`,
        answer,
      )
    } catch (error) {
      run.signal.throwIfAborted()
      if (error instanceof CheckFailed) return fail(error.message)
      if (!(error instanceof NotTried)) throw error
      const { message, next } = error
      const problem: AppProblem = {
        object,
        message: `${object} could not run`,
        cause: mask(message),
        next,
        isUnknown: true,
      }
      return { problem, status: undefined }
    }
  }
}

/** A request may expect the data that a check which was left out would have written. */
const toDoubt = (problem: AppProblem, missed: TestCheck, { lab }: Run): AppProblem => ({
  ...problem,
  message: `${problem.object} has another answer than the test expects, perhaps because ${showCheck(missed)} was left out`,
  next: `Run the whole test: ${commandFor(lab, 'up')}`,
  severity: 'warning',
})

/** An app is starting after a change or a restart, until it and what it may need have been quiet for `seconds`. */
async function mayBeStarting(
  { workloads, now }: Observation,
  history: Waiting,
  waitedSeconds: number,
  seconds: number,
): Promise<boolean> {
  const pods = workloads.flatMap(workload => workload.pods)
  if (!history.hasChanged && pods.every(pod => now - startOf(pod) >= errorSeconds.unavailable)) return false
  await history.survey()
  return waitedSeconds < seconds || pods.some(pod => history.quietSeconds(pod) < seconds)
}
