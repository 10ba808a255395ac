import { setTimeout } from 'node:timers/promises'
import { exitCode } from '../../errors.ts'
import type { CheckEnd } from '../../report/events.ts'
import { exitOf, failureOf, isUnreachable, RunStopped } from '../ending/stop.ts'
import { defineStep, type Step, withPlay } from '../plays/step.ts'
import type { Run } from '../run/run.ts'

/** An acceptance check: it tests the running lab from outside and reports what it observed. */
export interface Check {
  /** Stable, e.g. `S1-A1`. */
  readonly id: string
  readonly title: string
  /** Why it cannot run on this lab. */
  readonly skip?: string
  /** Runs the check and returns what it observed. If the check fails, throws an error with the observation. */
  look(run: Run): Promise<string>
}

/** Marks the check as skipped if its prerequisite is missing. */
export const skipUnless = (prerequisite: boolean, reason: string, check: Check): Check =>
  prerequisite ? check : { ...check, skip: reason }

/** For an experiment that several checks report, each under its own id: a run performs it only once. */
export function oncePerRun(experiment: Check['look']): Check['look'] {
  const results = new WeakMap<Run, Promise<string>>()
  return run => {
    const result = results.get(run) ?? experiment(run)
    results.set(run, result)
    return result
  }
}

/** Runs all checks in order, also after a failure; the run fails if any check failed. */
export function checks(title: string, list: readonly Check[]): Step {
  return defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      const failed = await withPlay(run, title, [], () => runChecks(run, list))
      if (failed > 0) throw new RunStopped(exitCode.failed)
    },
  })
}

/** Runs the checks in order and reports each result. Returns the number of failures. */
export async function runChecks(run: Run, list: readonly Check[]): Promise<number> {
  let failed = 0
  for (const check of list) {
    if (run.signal.aborted) throw new RunStopped(exitCode.interrupted)
    run.emit({ type: 'check.start', id: check.id, title: check.title })
    const result = await runCheck(check, run)
    // An interrupted check is not a failure of the lab.
    if (!result.passed && run.signal.aborted) throw new RunStopped(exitCode.interrupted)
    if (!result.passed) failed++
    run.emit({ type: 'check.end', id: check.id, title: check.title, ...result })
  }
  return failed
}

type CheckResult = Pick<CheckEnd, 'passed' | 'saw' | 'next' | 'skipped'>

/** Runs one check without reporting it. */
export async function runCheck(check: Check, run: Run): Promise<CheckResult> {
  if (check.skip !== undefined) return { passed: true, skipped: true, saw: check.skip }
  try {
    return { passed: true, saw: await check.look(run) }
  } catch (error) {
    if (error instanceof CheckFailed) return notPassed(error.message, error.next)
    const { message, cause, next } = failureOf(error)
    return notPassed(cause ? `${message.replace(/\.$/, '')}: ${cause}` : message, next)
  }
}

const notPassed = (saw: string, next?: string): CheckResult => ({ passed: false, saw, ...(next ? { next } : {}) })

export class CheckFailed extends Error {
  readonly next: string | undefined
  constructor(observed: string, next?: string) {
    super(observed)
    this.next = next
  }
}

/** For the body of a check: if the condition is false, fails the check with an observation and advice. */
export function expect(condition: boolean, observed: string, next?: string): asserts condition {
  if (!condition) throw new CheckFailed(observed, next)
}

/**
 * Timeout for the facts of a connected host. They take longer while cloud-init runs, but the host still counts as
 * reachable.
 */
const factsMilliseconds = 10_000

/**
 * Connects to every running host that has not failed yet, in parallel. Hosts that do not answer are reported and added
 * to `run.results.failures`. Throws errors that do not concern a single host.
 */
export async function connectHosts(run: Run): Promise<void> {
  const running = run.lab.hosts
    .map(({ name }) => name)
    .filter(host => run.hosts.found.get(host)?.is === 'running' && !run.results.failures.has(host))
  await Promise.all(running.map(host => connectHost(run, host).catch(error => markUnreachable(run, host, error))))
}

async function connectHost(run: Run, host: string): Promise<void> {
  const { facts } = await run.hosts.session(host)
  // Wait for the facts, or the end of the run would abort the requests.
  const settled = facts.catch(() => undefined)
  await Promise.race([settled, setTimeout(factsMilliseconds, undefined, { ref: false })])
}

function markUnreachable(run: Run, host: string, error: unknown): void {
  const exit = exitOf(error)
  if (run.signal.aborted || !isUnreachable(exit)) throw error
  run.results.failures.set(host, exit)
  run.results.count(host, 'unreachable')
  run.emit({ type: 'host.unreachable', host, failure: { place: host, ...failureOf(error) } })
}
