import pLimit from 'p-limit'
import { AndamioError, exitCode, usageError } from '../../../engine/errors.ts'
import { applyLimit } from '../../../engine/inventory/groups.ts'
import { exitOf, failureOf, stopIfFailed } from '../../../engine/play/ending/stop.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { asUser } from '../../../engine/shell/as-user.ts'
import { withOutputPipe } from '../../../engine/shell/output-pipe.ts'
import { quote } from '../../../engine/shell/quote.ts'

interface Result {
  readonly host: string
  /** `exit 0`, `timed out after 120 s`. */
  readonly status: string
  readonly code: number | null
  /** stdout and stderr, in the order in which they were printed. */
  readonly output: string
}

const maxOutputBytes = 1024 * 1024

/** Runs a command on the hosts that match `pattern`, and reports each different result once, with its hosts. */
export function exec(
  pattern: string,
  words: readonly string[],
  { user, timeout = '120' }: { readonly user?: string; readonly timeout?: string } = {},
): Step {
  if (words.length === 0)
    throw usageError({ message: 'There is no command to run', next: `Give it after --, as in: ${pattern} -- uptime` })
  if (!/^[1-9]\d{0,5}$/.test(timeout))
    throw usageError({ message: `--timeout ${timeout}: expected a whole number of seconds` })
  const line = words.length === 1 ? words.join('') : words.map(quote).join(' ')
  const script = withOutputPipe(user === undefined ? `exec sh -c ${quote(line)}` : asUser(user, `set +eu\n${line}`))
  return defineStep({
    title: 'Run a command',
    async perform(run: Run): Promise<void> {
      const results = (
        await pLimit(run.options.forks).map(selectHosts(run, pattern), host =>
          runOn(run, host, script, Number(timeout)),
        )
      ).filter(result => result !== undefined)
      for (const { hosts, status, code, output } of groupByResult(results)) {
        const text = `--- ${hosts.join(', ')} (${status})\n${output}`.trimEnd()
        run.emit({ type: 'notice', level: 'info', shown: true, text, data: { hosts, code, output } })
      }
      const failed = results.filter(({ code }) => code !== 0).map(({ host }) => host)
      if (failed.length > 0)
        throw new AndamioError(
          {
            code: 'command-failed',
            message: `The command failed on ${failed.join(', ')}`,
            next: 'See its output above.',
          },
          exitCode.failed,
        )
      stopIfFailed(run)
    },
  })
}

function selectHosts({ lab }: Run, pattern: string): readonly string[] {
  try {
    return applyLimit(pattern, lab.selected, lab.groups)
  } catch (error) {
    throw usageError({ ...failureOf(error), message: `${pattern} matches no host`, place: lab.file })
  }
}

/** Returns undefined, and reports it, if the host cannot be reached. */
async function runOn(run: Run, host: string, script: string, timeoutSeconds: number): Promise<Result | undefined> {
  try {
    const { connection } = await run.hosts.session(host)
    const { code, signal, stdout } = await connection.exec(script, {
      timeoutSeconds,
      maxOutputBytes,
      signal: run.signal,
    })
    const truncated = stdout.length < maxOutputBytes ? '' : ', last MiB of the output'
    const output = stdout.toString('utf8').replace(/\n$/, '')
    return { host, code, status: `${signal ?? `exit ${code}`}${truncated}`, output }
  } catch (error) {
    run.signal.throwIfAborted()
    const failure = failureOf(error)
    if (failure.code === 'command-timeout')
      return { host, code: null, status: `timed out after ${timeoutSeconds} s`, output: '' }
    run.results.failures.set(host, exitOf(error))
    run.emit({ type: 'host.unreachable', host, failure })
    return undefined
  }
}

/** The most common result comes first, so that the outliers stay on the screen. */
function groupByResult(
  results: readonly Result[],
): readonly (Omit<Result, 'host'> & { readonly hosts: readonly string[] })[] {
  const groups = new Map<string, Omit<Result, 'host'> & { hosts: string[] }>()
  for (const { host, ...result } of results) {
    const key = `${result.status}\n${result.output}`
    groups.set(key, { ...result, hosts: [...(groups.get(key)?.hosts ?? []), host] })
  }
  return [...groups.values()].sort((a, b) => b.hosts.length - a.hosts.length)
}
