import { createWriteStream } from 'node:fs'
import { finished } from 'node:stream/promises'
import { AndamioError } from '../engine/errors.ts'
import { toFileSystemError } from '../engine/play/ending/stop.ts'
import { runProgram, withSbin } from '../engine/process/run.ts'

export interface CommandOptions {
  readonly cwd?: string
  /** Added to this process's environment; undefined removes a variable. */
  readonly env?: Readonly<Record<string, string | undefined>>
  readonly stdin?: string
  /**
   * Seconds without output after which the command is killed; default 1800. There is no total limit, because a slow or
   * busy machine takes long and still makes progress.
   */
  readonly silenceSeconds?: number
  /** Called with every complete line of stdout and stderr, for progress. */
  readonly onLine?: (line: string) => void
  /** Not stopped if the run is cancelled or killed: an interrupted dpkg would have to be repaired. */
  readonly letFinish?: boolean
  /** Advice for a failure, if known. */
  readonly next?: string
}

/** Environment of a step's commands: log, lock, and the run's abort signal. */
export interface CommandContext {
  readonly step: string
  /** Command output is appended to this file. */
  readonly logFile: string
  readonly signal: AbortSignal
  /** Passed on as file descriptor 3: the step's lock is held as long as any descendant lives (see step-lock.ts). */
  readonly lock?: number
  readonly env?: CommandOptions['env']
}

const lastLines = 12
const defaultSilenceSeconds = 1800

/**
 * Runs a program in its own process group, which is ended if the run is cancelled or the program prints nothing for too
 * long. If this process is killed, the kernel ends the program too (PR_SET_PDEATHSIG); the program's own children may
 * live on for a while, and hold the lock until they end.
 */
export async function runCommand(
  program: string,
  args: readonly string[],
  place: CommandContext,
  options: CommandOptions = {},
): Promise<string> {
  place.signal.throwIfAborted()
  const log = createWriteStream(place.logFile, { flags: 'a' })
  const logged = finished(log).catch((error: Error) => toFileSystemError(error) ?? error)
  log.write(`\n$ ${[program, ...args].join(' ')}\n`)
  const [file = '', ...rest] = options.letFinish
    ? [program, ...args]
    : ['setpriv', '--pdeathsig', 'TERM', program, ...args]
  const limit = options.silenceSeconds ?? defaultSilenceSeconds
  const env: NodeJS.ProcessEnv = { ...process.env, LC_ALL: 'C', ...place.env, ...options.env }
  const tail: string[] = []
  const { code, signal, stdout, stopped, startError } = await runProgram(file, rest, {
    cwd: options.cwd,
    env: { ...env, PATH: withSbin(env.PATH) },
    stdin: options.stdin,
    ownGroup: true,
    descriptors: place.lock === undefined ? [] : [place.lock],
    signal: options.letFinish ? undefined : place.signal,
    silenceSeconds: limit,
    onOutput: chunk => log.write(chunk),
    onLine: line => {
      if (tail.push(line) > lastLines) tail.shift()
      options.onLine?.(line)
    },
  }).finally(() => log.end())
  // Flush the log first: the error tells the user to read it.
  const logError = await logged
  if (startError) throw startError
  place.signal.throwIfAborted()
  if (logError) throw logError
  if (code === 0 && !stopped) return stdout.toString()
  const silent = stopped === 'silence'
  const isFull = tail.some(line => /no space left on device|disk quota exceeded/i.test(line))
  throw new AndamioError({
    code: 'mirror-step-failed',
    message: `Building the mirror's ${place.step} failed: ${program} ${args[0] ?? ''}`.trimEnd(),
    place: place.logFile,
    cause: silent ? `no output for ${limit} s` : code === null ? `ended by ${signal}` : `exit status ${code}`,
    stderr: [...tail],
    next: isFull
      ? 'Free some disk space; the same command resumes where this one stopped.'
      : (options.next ?? 'See the log above; the same command resumes where this one stopped.'),
  })
}
