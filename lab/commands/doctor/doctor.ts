import { LockedOutError } from '../../../engine/connection/failures.ts'
import { AndamioError, exitCode } from '../../../engine/errors.ts'
import { isUnreachable, RunStopped } from '../../../engine/play/ending/stop.ts'
import type { Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, connectHosts, runChecks } from '../../../engine/play/steps/checks.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { proxyChecks } from '../../steps/sources/host-proxy.ts'
import { findSkippedHosts, hostChecks } from './hosts.ts'
import { machineChecks, reachableHosts } from './machine.ts'
import { networkChecks, portsCheck } from './network.ts'

/**
 * Finds problems that would stop `up`: checks this machine, runs the plays in check mode, and tests the hosts and their
 * network. Reports every problem, and exits with 70 if there is any.
 */
export function doctor(plays: readonly Step[]): Step {
  return {
    title: 'Look for what would block `up`',
    roles: plays.flatMap(({ roles }) => roles),
    groups: plays.flatMap(({ groups }) => groups),
    async perform(run: Run): Promise<void> {
      let failed = await runChecks(run, machineChecks)
      const lockout = await findLockout(run)
      if (lockout) {
        const text = `The hosts were not checked: ${lockout.cause}.\n${lockout.next}`
        run.emit({ type: 'notice', level: 'warning', text, data: { notAsked: run.lab.hosts.map(({ name }) => name) } })
        if (failed > 0) throw new RunStopped(exitCode.failed)
        return
      }
      for (const step of plays)
        failed += await runChecks(
          run,
          (await collectErrors(run, step)).map(error => asCheck(step, error)),
        )
      await connectHosts(run)
      if (failed === 0 && !hasFailed(run)) await runChecks(run, [playsPassed])
      if (reachableHosts(run).length > 0)
        failed += await runChecks(run, [...hostChecks, portsCheck, ...networkChecks, ...proxyChecks(run)])
      const skipped = findSkippedHosts(run)
      if (skipped) run.emit({ type: 'notice', level: 'info', ...skipped })
      // A problem that a play found on a host was reported as that host's failure.
      if (failed > 0 || hasFailed(run)) throw new RunStopped(exitCode.failed)
    },
  }
}

/** A firewall that blocks this machine does not stop `up`, which updates the firewall's rules before it connects. */
async function findLockout(run: Run): Promise<Failure | undefined> {
  const [host] = [...run.hosts.found].find(([, found]) => found.is === 'running' && found.endpoint.findLockout) ?? []
  const error = host && (await run.hosts.session(host).catch((error: unknown) => error))
  return error instanceof LockedOutError ? error.failure : undefined
}

const hasFailed = ({ results: { failures, counts } }: Run): boolean =>
  failures.size > 0 || [...counts.values()].some(({ failed }) => failed > 0)

/** Runs a step in check mode and returns its error, if any. Host failures are reported separately. */
async function collectErrors(run: Run, step: Step): Promise<readonly AndamioError[]> {
  try {
    await step.perform(run)
    return []
  } catch (error) {
    if (error instanceof AndamioError) return (await isHostFailure(run, error)) ? [] : [error]
    if (!(error instanceof RunStopped) || run.signal.aborted) throw error
    return []
  }
}

/**
 * Whether a step ended because a host that it needs refuses the login, which is reported once, as the host's failure.
 */
async function isHostFailure(run: Run, { exit }: AndamioError): Promise<boolean> {
  if (!isUnreachable(exit)) return false
  await connectHosts(run)
  return [...run.results.failures.values()].some(isUnreachable)
}

const playsPassed: Check = {
  id: 'plays',
  title: 'The plays of up find no problem',
  look: async run =>
    `${[...run.results.counts.values()].reduce((sum, { ok, changed }) => sum + ok + changed, 0)} resources checked`,
}

const asCheck = ({ title }: Step, error: AndamioError): Check => ({
  id: error.failure.code,
  title,
  look: () => Promise.reject(error),
})
