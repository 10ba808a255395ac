/** Runs programs on this machine, without a shell. Callers turn the result into their own errors. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'

interface StartOptions {
  readonly cwd?: string | undefined
  /** The whole environment; default: that of this process. */
  readonly env?: NodeJS.ProcessEnv
  /** In a process group of its own: signals also reach its children, and Ctrl-C reaches only this process. */
  readonly ownGroup?: boolean
  /** Open files that it inherits, from descriptor 3 on. */
  readonly descriptors?: readonly number[]
}

export interface RunOptions extends StartOptions {
  readonly stdin?: string | undefined
  /** The program gets SIGTERM after this time. */
  readonly timeoutSeconds?: number
  /** The program gets SIGTERM when this is aborted. */
  readonly signal?: AbortSignal | undefined
  /** Time between TERM and KILL. By default it may take as long as it needs to clean up. */
  readonly graceSeconds?: number
  /** The program is killed after this time without output. */
  readonly silenceSeconds?: number
  /** Both are called for stdout and stderr. */
  readonly onOutput?: (chunk: Buffer) => void
  readonly onLine?: ((line: string) => void) | undefined
}

export interface ProgramResult {
  /** Null if a signal has ended it, or if it could not be started. */
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  readonly stdout: Buffer
  readonly stderr: string
  /** Why `runProgram` stopped the program. It may still have exited with 0. */
  readonly stopped: 'timeout' | 'aborted' | 'silence' | 'too much output' | undefined
  readonly startError: Error | undefined
}

/** Adds the sbin folders to a PATH. On Debian a user's PATH lacks them, even when sudo passes it on. */
export const withSbin = (path: string = process.env.PATH ?? '/usr/bin:/bin'): string => `${path}:/usr/sbin:/sbin`

const maxOutputBytes = 256 * 1024 * 1024

/** For callers that need the program's streams; all others use `runProgram`. */
export function startProgram(program: string, args: readonly string[], options: StartOptions) {
  const { cwd, env, ownGroup = false, descriptors = [] } = options
  const child = spawn(program, args, {
    cwd,
    env,
    detached: ownGroup,
    stdio: ['pipe', 'pipe', 'pipe', ...descriptors],
  }) as ChildProcessWithoutNullStreams
  const { stdin, stdout, stderr, pid } = child
  // Ignore EPIPE: if a program ends without reading its input, only its exit status counts.
  stdin.on('error', () => undefined)
  const closeStreams = (): void => {
    for (const stream of [stdin, stdout, stderr]) stream.destroy()
  }
  function send(signal: NodeJS.Signals): void {
    if (pid === undefined) return
    try {
      if (ownGroup) process.kill(-pid, signal)
      else child.kill(signal)
    } catch {
      // The whole group has ended.
    }
    // Children that got no signal may keep the streams open.
    if (!ownGroup || signal === 'SIGKILL') closeStreams()
  }
  return {
    stdin,
    stdout,
    stderr,
    /** Resolves when all its output was read. Rejects if it cannot be started. */
    ended: once(child, 'close') as Promise<[code: number | null, signal: NodeJS.Signals | null]>,
    terminate: () => send('SIGTERM'),
    kill: () => send('SIGKILL'),
  }
}

/** Runs a program to its end, whatever its exit status. */
export async function runProgram(
  program: string,
  args: readonly string[],
  options: RunOptions = {},
): Promise<ProgramResult> {
  const { signal, graceSeconds, onOutput, onLine } = options
  const child = startProgram(program, args, options)
  const after = (seconds: number | undefined, act: () => void) =>
    seconds === undefined ? undefined : setTimeout(act, seconds * 1000)

  let stopped: ProgramResult['stopped']
  let grace: NodeJS.Timeout | undefined
  function stop(why: ProgramResult['stopped'], how: () => void): void {
    stopped ??= why
    grace ??= after(graceSeconds, child.kill)
    how()
  }
  const timeout = after(options.timeoutSeconds, () => stop('timeout', child.terminate))
  const silence = after(options.silenceSeconds, () => stop('silence', child.kill))
  const abort = () => stop('aborted', child.terminate)
  if (signal?.aborted) abort()
  else signal?.addEventListener('abort', abort)

  const output = { stdout: [] as Buffer[], stderr: [] as Buffer[] }
  let bytes = 0
  for (const name of ['stdout', 'stderr'] as const) {
    child[name].on('data', (chunk: Buffer) => {
      silence?.refresh()
      onOutput?.(chunk)
      output[name].push(chunk)
      bytes += chunk.length
      if (bytes > maxOutputBytes) stop('too much output', child.kill)
    })
    if (onLine) createInterface({ input: child[name] }).on('line', onLine)
  }
  child.stdin.end(options.stdin)

  const end = await child.ended.then(
    ([code, signal]) => ({ code, signal, startError: undefined }),
    (startError: Error) => ({ code: null, signal: null, startError }),
  )
  for (const timer of [timeout, silence, grace]) clearTimeout(timer)
  signal?.removeEventListener('abort', abort)
  // Children that ignore TERM may have outlived the program.
  if (grace) child.kill()
  return { ...end, stopped, stdout: Buffer.concat(output.stdout), stderr: Buffer.concat(output.stderr).toString() }
}
