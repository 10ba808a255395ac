// Checks upstream before a host is created, and reports all findings together.

import { withTimeout } from '../../../engine/connection/failures.ts'
import { explainRequestError, findProxy } from '../../../engine/connection/proxy.ts'
import { AndamioError } from '../../../engine/errors.ts'
import { loadExistingCa } from '../../../engine/pki/authority.ts'
import { failureOf } from '../../../engine/play/ending/stop.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { CheckFailed } from '../../../engine/play/steps/checks.ts'
import { sharedTarget, throwIfBlocked } from '../../../engine/play/steps/hosts.ts'
import type { Failure } from '../../../engine/report/events.ts'
import type { Source } from '../../../kube/source.ts'
import { originsFrom, UpstreamUnreachable, upstreamSource, vendors } from '../../../kube/upstream.ts'
import { readAccess } from '../../../kube/upstream-access.ts'
import { expiresWithin, renewalDays } from '../../../kube/upstream-keys.ts'
import { findPlatform } from '../../inventory/platform.ts'
import { buildCheck, listUpstreamChecks, type UpstreamCheck } from './upstream-checks.ts'

/** Timeout for optional requests. Downloads of a new lab's signing keys use only the timeouts of `httpGet`. */
const limitSeconds = 25

interface Result extends Pick<UpstreamCheck, 'id' | 'title'> {
  readonly saw?: string
  readonly warning?: string
  /** Errors that would stop the run later. */
  readonly failures?: readonly Failure[]
}

/** Fails if upstream lacks something that the lab needs, before any host is created and costs money. */
export function needUpstream(): Step {
  return defineStep({
    title: 'Check upstream',
    async perform(run: Run): Promise<void> {
      for (const host of run.hosts.inGroup('all')) readAccess(run.view(host))
      const { traits, check } = run.options
      if (run.lab.source !== 'upstream' || (!traits?.checksAll && (await isBuilt(run)))) return
      if (!check) await throwIfBlocked(run)
      await findPlatform(run)
      await warnOfUnsharedProxy(run)
      const results = await runChecks(run)
      for (const text of new Set(results.flatMap(({ warning }) => warning ?? [])))
        run.emit({
          type: 'notice',
          level: 'warning',
          text,
          data: { check: 'upstream' },
          ...(isDryRun(run) && { closing: true }),
        })
      if (traits?.checksAll) return reportChecks(run, results)
      const failure = combine(results.flatMap(({ failures = [] }) => failures))
      if (failure && !check) throw new AndamioError(failure)
      if (failure) run.ending.reportBlocker(failure)
    },
  })
}

/** Warns if this machine uses a proxy and its hosts do not: checks from here then prove nothing about the hosts. */
async function warnOfUnsharedProxy(run: Run): Promise<void> {
  const registry = 'registry.k8s.io'
  if (['ec2', 'static'].includes(run.lab.provider) || !(await findProxy(new URL(`https://${registry}`)))) return
  const accesses = run.hosts.inGroup('cluster').map(host => readAccess(run.view(host)))
  if (accesses.every(({ proxy, registries }) => proxy ?? registries[registry]?.mirror)) return
  const text =
    'This machine uses a proxy, but the hosts pull their images without one. If the network requires it, ' +
    'set upstream.proxy in the inventory (docs/guides/network.md).'
  run.emit({ type: 'notice', level: 'warning', text, data: { check: 'upstream' } })
}

/** Static hosts exist before their lab does, so for them the lab's CA shows that it was built. */
async function isBuilt(run: Run): Promise<boolean> {
  if (run.hosts.inGroup('all').some(host => run.hosts.found.get(host)?.is === 'absent')) return false
  return !run.provider.hostsStay || run.options.check || (await loadExistingCa(run.stateFolder)) !== undefined
}

const sources = new WeakMap<Run, Promise<Source>>()

/** Downloads the signing keys, once in a run. Throws `upstream-key-unreadable`. */
export function readUpstream(run: Run, signal: AbortSignal = run.signal): Promise<Source> {
  const canBuildMirror = process.platform === 'linux' && process.arch === 'x64'
  // Hosts of other providers do not reach a mirror on this machine.
  const mirror = canBuildMirror && ['local', 'docker'].includes(run.lab.provider)
  const source =
    sources.get(run) ??
    upstreamSource(signal, originsFrom(run.lab.vars.upstream), { mirror }, { isOptional: isDryRun(run) })
  sources.set(run, source)
  return source
}

/** Other runs that only read, such as `drift`, would take an unknown key for a difference. */
const isDryRun = ({ options }: Run): boolean => options.check && options.traits?.buildsLab === true

/** Whether this is a dry run that cannot reach upstream. It goes on with unknown keys, and says so at its end. */
export async function isOfflineDryRun(run: Run): Promise<boolean> {
  if (!isDryRun(run)) return false
  const result: unknown = await readUpstream(run).catch(error => error)
  run.signal.throwIfAborted()
  if (!(result instanceof UpstreamUnreachable)) return false
  run.ending.reportBlocker(result.failure)
  return true
}

/** Returns the nodes' signing keys, or upstream's if one is about to expire. A failed download only warns. */
export async function renewKeys(run: Run, installed: Source): Promise<Source> {
  const expiring = vendors.filter(vendor => expiresWithin(installed[vendor].key, renewalDays))
  if (expiring.length === 0) return installed
  return readUpstream(run, withTimeout(run.signal, limitSeconds * 1000)).catch(error => {
    run.signal.throwIfAborted()
    const urls = expiring.map(vendor => installed[vendor].url).join(' and ')
    const text =
      `Cannot look for an extended signing key of ${urls}: ${failureOf(error).cause}. ` +
      'The nodes keep their current keys.'
    run.emit({ type: 'notice', level: 'warning', text })
    return installed
  })
}

async function runChecks(run: Run): Promise<readonly Result[]> {
  run.reach().waiting(sharedTarget, "upstream's keys, packages and images", 3 * limitSeconds)
  const keys = readUpstream(run)
  keys.catch(() => undefined) // the checks report it
  const checks = (await isOfflineDryRun(run))
    ? [buildCheck(run)]
    : await listUpstreamChecks(run, keys, () => withTimeout(run.signal, limitSeconds * 1000))
  const results = await Promise.all(checks.map(check => runCheck(run, check)))
  run.signal.throwIfAborted()
  return results
}

async function runCheck(run: Run, { id, title, isNeeded, look }: UpstreamCheck): Promise<Result> {
  try {
    return { id, title, saw: await look() }
  } catch (error) {
    const errors: readonly unknown[] = error instanceof AggregateError ? error.errors : [error]
    const failures = errors.flatMap(one => (one instanceof AndamioError ? [one.failure] : []))
    const failure = combine(failures)
    // Hosts get the keys from this machine. A run that only reads goes on until it needs them.
    if (failure?.code === 'upstream-key-unreadable') return { id, title, failures: run.options.check ? [] : failures }
    if (failure && isNeeded) return { id, title, failures }
    const problem =
      failure ??
      (error instanceof CheckFailed
        ? { message: error.message, next: error.next }
        : { message: title, ...explainRequestError(error) })
    return { id, title, warning: `${describe(problem)}. ${problem.next ?? ''}`.trim() }
  }
}

const describe = ({ message, cause }: Pick<Failure, 'message' | 'cause'>): string =>
  [message, cause].flatMap(part => part?.replace(/\.$/, '') ?? []).join(': ')

/** Merges the failures into one, with the code of the first. */
function combine(all: readonly Failure[]): Failure | undefined {
  const failures = [...new Map(all.map(failure => [describe(failure), failure])).values()]
  const [first] = failures
  if (!first || failures.length === 1) return first
  return {
    code: first.code,
    message: `Upstream has ${failures.length} problems`,
    cause: failures.map((failure, index) => `${index + 1}. ${describe(failure)}`).join('\n'),
    next: failures.map(({ next }, index) => `${index + 1}. ${next}`).join('\n'),
  }
}

function reportChecks(run: Run, results: readonly Result[]): void {
  for (const { id, title, saw, failures = [] } of results) {
    const failure = combine(failures)
    if (saw === undefined && !failure) continue
    const outcome = failure ? { saw: describe(failure), next: failure.next ?? '' } : { saw: saw ?? '' }
    run.emit({ type: 'check.start', id, title })
    run.emit({ type: 'check.end', id, title, passed: !failure, ...outcome })
    if (failure) run.results.count(sharedTarget, 'failed')
  }
}
