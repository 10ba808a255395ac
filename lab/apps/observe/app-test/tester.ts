/** Runs the test that an app names, once the app is ready, and adds its result to the verdict. */
import { isError } from '../../../../engine/errors.ts'
import { commandFor } from '../../../../engine/inventory/command-for.ts'
import type { Run } from '../../../../engine/play/run/run.ts'
import { CheckFailed } from '../../../../engine/play/steps/checks.ts'
import { cluster } from '../../../../kube/api/cluster.ts'
import type { ClusterReader } from '../../../../kube/api/reader.ts'
import { addHint } from '../../../../kube/manifest/judge/hints.ts'
import { type AppProblem, isFailure } from '../../../../kube/manifest/judge/problem.ts'
import { patienceFor } from '../../../../kube/manifest/judge/request-rules.ts'
import type { Snapshot } from '../../../../kube/manifest/judge/snapshot.ts'
import { mayPass } from '../../../../kube/manifest/judge/timing.ts'
import { listHints, toVerdict, type Verdict } from '../../../../kube/manifest/judge/verdict.ts'
import { compare, showExpected } from '../../../checks/expectations.ts'
import { onlyReads, readTest, showCheck } from '../../read/test-field.ts'
import type { TestCheck } from '../../read/test-forms.ts'
import { type Answer, NotTried, podsBehind } from './answer.ts'
import { runCommand } from './commands.ts'
import { adviseOnLogs, createMask, findWrongAddress, quoteLogs, quoteOutput, readLogs } from './evidence.ts'
import { sendTestRequest } from './requests.ts'

/** With `reads`, a run sends only the GET requests of a test, and so changes no data. */
export type TestScope = 'all' | 'reads'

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

  /** Runs the checks in order, up to the first failure. While a run waits, that is pending while the app may be starting. */
  async addTest<T extends { readonly verdict: Verdict; readonly snapshot: Snapshot }>(judged: T): Promise<T> {
    const { verdict, snapshot } = judged
    const { app, now, history, workloads } = snapshot
    const checks = readTest(this.#run.lab.apps?.[app])
    if (checks.length === 0) return judged
    const trusting = toVerdict(app, verdict.problems.map(trustTest))
    if (trusting.state !== 'works') return trusting.state === 'fails' ? judged : { ...judged, verdict: trusting }
    const { passed, firstTries } = this.#progress.getOrInsert(app, { passed: new Set(), firstTries: new Map() })
    const leftOut = this.#scope === 'all' ? [] : checks.filter(check => !onlyReads(check))
    const problems: AppProblem[] = []
    for (const [index, check] of checks.entries()) {
      if (passed.has(index) || leftOut.includes(check)) continue
      const failure = await this.#tryCheck(check, snapshot)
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
      const since = history?.hasChanged ? firstTries.getOrInsert(index, now) : undefined
      const pods = workloads.flatMap(workload => workload.pods)
      const isPending = !problem.isUnknown && mayPass(snapshot, pods, { ...patienceFor(status), since })
      const hint =
        isPending || problem.isUnknown ? undefined : (findWrongAddress(snapshot) ?? listHints(verdict.problems)[0])
      problems.push({ ...addHint(problem, hint), ...(isPending && { isPending }) })
      break
    }
    const test = {
      passed: checks.filter((_, index) => passed.has(index)).map(showCheck),
      leftOut: leftOut.map(showCheck),
    }
    const isUntried = passed.size === 0 && !problems.some(isError)
    const excuse = (problem: AppProblem) =>
      isUntried && problem.yieldsToTest && problem.isNeeded ? toUnproven(problem, this.#run) : trustTest(problem)
    // What a test that fails has not disproved is its likely cause.
    const others = problems.some(isFailure) ? verdict.problems : verdict.problems.map(excuse)
    return { ...judged, verdict: { ...toVerdict(app, [...others, ...problems]), test } }
  }

  /** Undefined if the check passes. */
  async #tryCheck(check: TestCheck, snapshot: Snapshot) {
    const run = this.#run
    const object = showCheck(check)
    const mask = createMask(check, snapshot)
    const fail = async (got: string, { status, text = '' }: Partial<Answer> = {}) => {
      const pods = podsBehind(check, snapshot)
      const logs = await readLogs(this.#reader, pods, mask)
      const expected = Object.entries(check.expect).map(([field, wanted]) => `${field} ${showExpected(wanted ?? '')}`)
      const problem: AppProblem = {
        object,
        message: `${object} fails the test`,
        cause: mask(`expected ${expected.join(' and ')}; ${got}`),
        stderr: [...quoteOutput(check, text, mask), ...quoteLogs(logs, pods)],
        next: `${adviseOnLogs(logs, pods, snapshot)} For the whole log: ${commandFor(run.lab, 'logs', snapshot.app)}`,
      }
      return { problem, status }
    }
    if (this.#scope === 'all') run.reach().waiting(cluster.name, `the test of ${snapshot.app}`, check.timeout, object)
    try {
      const answer = await ('http' in check ? sendTestRequest(run, check, snapshot) : runCommand(run, check, snapshot))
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

const toUnproven = (problem: AppProblem, { lab }: Run): AppProblem => ({
  ...problem,
  next: `${problem.next}\nIf the app works all the same, its whole test shows that: ${commandFor(lab, 'up')}`,
  isUnknown: true,
})

const trustTest = (problem: AppProblem): AppProblem =>
  problem.yieldsToTest ? { ...problem, severity: 'warning' } : problem
