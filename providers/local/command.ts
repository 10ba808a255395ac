import { commandTimeout, lastLines, unreachable } from '../../engine/connection/failures.ts'
import { toExitStatus } from '../../engine/connection/running-command.ts'
import { AndamioError } from '../../engine/errors.ts'
import { runProgram, withSbin } from '../../engine/process/run.ts'

export interface ScriptOptions {
  /** Default 120: on a busy machine a command may take many times longer than usual. */
  readonly timeoutSeconds?: number
  readonly signal?: AbortSignal
}

const here = 'this machine'

/**
 * Runs POSIX sh on this machine under `set -eu` and returns its stdout. The script goes through stdin, so that it does
 * not appear in the process list. `what` names it in errors. Throws `command-failed` with the last lines of stderr; on
 * timeout, kills it with all its children and throws `command-timeout`.
 */
export async function runLocalScript(what: string, script: string, options: ScriptOptions = {}): Promise<string> {
  const { timeoutSeconds = 120, signal } = options
  const { stopped, startError, ...result } = await runProgram('sh', ['-eu', '-s'], {
    env: { ...process.env, LC_ALL: 'C', PATH: withSbin() },
    // One compound command: sh reads all of it before it runs any of it.
    stdin: `{\n${script}\n}\n`,
    cwd: '/',
    ownGroup: true,
    timeoutSeconds,
    graceSeconds: 1,
    signal,
  })
  if (stopped === 'aborted') throw signal?.reason
  if (stopped === 'timeout') throw commandTimeout({ host: here, command: what, stderr: result.stderr }, timeoutSeconds)
  if (startError) throw unreachable(here, `commands cannot be started: ${startError.message}`)
  if (result.code === 0) return result.stdout.toString()
  throw new AndamioError({
    code: 'command-failed',
    message: `Failed on this machine: ${what}`,
    place: here,
    cause: result.signal ? `it was ended by ${toExitStatus(result).signal}` : `exit status ${result.code}`,
    stderr: lastLines(result.stderr),
    next: 'Fix the error above, then run the same command again: it continues where it stopped.',
  })
}
