import type { Duplex } from 'node:stream'
import { AndamioError, exitCode } from '../errors.ts'
import type { Lockout } from './connection.ts'

/** A host did not respond. It is unknown whether a command that was running has had its effect. */
export function unreachable(host: string, cause: string, options?: { place?: string; next?: string }): AndamioError {
  return new AndamioError(
    {
      code: 'unreachable',
      message: `${host} cannot be reached`,
      place: options?.place ?? host,
      cause,
      next: options?.next ?? 'Check that the host is up and its sshd listens, then run the same command again.',
    },
    exitCode.unreachable,
  )
}

/** An `unreachable` error whose cause is known, and is the same for all hosts. */
export class LockedOutError extends AndamioError {
  constructor(host: string, place: string, { cause, next }: Lockout) {
    super(unreachable(host, cause, { place, next }).failure, exitCode.unreachable)
  }
}

export function commandTimeout(
  at: { readonly host: string; readonly command: string; readonly stderr: string },
  seconds: number,
): AndamioError {
  return new AndamioError({
    code: 'command-timeout',
    message: `A command on ${at.host} timed out after ${seconds} s`,
    place: `${at.host}: ${firstLine(at.command)}`,
    cause: 'it was sent TERM; it may still be running there',
    stderr: lastLines(at.stderr),
    next: 'Check on the host what the command is waiting for, then run the same command again.',
  })
}

const sudoRefusal = /^sudo(-rs)?: |is not in the sudoers file|not allowed to execute|sudo: (command )?not found/

/**
 * Warnings after which sudo runs the command anyway: on a host that cannot resolve its own name, and in a container
 * (sudo 1.8.29 to 1.8.31).
 */
const sudoWarning = /^sudo: (unable to resolve host |setrlimit\()/

/** Returns sudo's error line, with our script removed. The login may have printed other lines first. */
export const findSudoRefusal = (stderr: string): string | undefined =>
  stderr
    .split('\n')
    .find(line => sudoRefusal.test(line) && !sudoWarning.test(line))
    ?.replace(/(?<=not allowed to execute )'.*/, 'a shell as root')

/** Advice if sudo has refused because of `requiretty`: our sessions have no terminal. */
export const adviseOnTerminal = (stderr: string, host: string, user: string): string | undefined =>
  stderr.includes('must have a tty')
    ? `Log in as root, or add the line "Defaults:${user} !requiretty" to /etc/sudoers.d on ${host}.`
    : undefined

export function noSudo(host: string, user: string, cause: string): AndamioError {
  return new AndamioError(
    {
      code: 'no-sudo',
      message: `${user} may not become root on ${host} without a password`,
      place: host,
      cause,
      next:
        adviseOnTerminal(cause, host, user) ??
        `Set sudoPassword in the inventory (docs/guides/static.md), log in as root, or give ${user} the rule "${user} ALL=(ALL) NOPASSWD: ALL" in /etc/sudoers.d on ${host}.`,
    },
    exitCode.unreachable,
  )
}

export function isUnreachable(error: unknown): boolean {
  return error instanceof AndamioError && error.failure.code === 'unreachable'
}

export const lastLines = (text: string, count = 15): readonly string[] =>
  text
    .trimEnd()
    .split('\n')
    .slice(-count)
    .filter(line => line !== '')

export function firstLine(text: string, length = 120): string {
  const line = text.trimStart().split('\n', 1)[0] ?? ''
  return line.length > length ? `${line.slice(0, length - 3)}...` : line
}

/** A signal that aborts with `signal`, or with a TimeoutError after this time. */
export function withTimeout(signal: AbortSignal | undefined, milliseconds: number): AbortSignal {
  const timeout = AbortSignal.timeout(milliseconds)
  return signal ? AbortSignal.any([signal, timeout]) : timeout
}

/** Rejects with the signal's reason as soon as it is aborted. A later result of `work` is passed to `discard`. */
export async function unlessAborted<T>(
  signal: AbortSignal | undefined,
  work: Promise<T>,
  discard: (late: T) => unknown,
): Promise<T> {
  if (!signal) return work
  let stop = (): void => undefined
  const aborted = new Promise<never>((_, reject) => {
    stop = () => reject(signal.reason)
  })
  signal.addEventListener('abort', stop, { once: true })
  if (signal.aborted) stop()
  try {
    return await Promise.race([aborted, work])
  } catch (error) {
    work.then(discard).catch(() => undefined)
    throw error
  } finally {
    signal.removeEventListener('abort', stop)
  }
}

/** Rejects if no stream is opened in time. One that is opened too late is closed. */
export async function openWithTimeout(seconds: number, opening: Promise<Duplex>): Promise<Duplex> {
  const deadline = new AbortController()
  const timer = setTimeout(() => deadline.abort(new Error(`no connection to it within ${seconds} s`)), seconds * 1000)
  try {
    return await unlessAborted(deadline.signal, opening, stream => stream.destroy())
  } finally {
    clearTimeout(timer)
  }
}
