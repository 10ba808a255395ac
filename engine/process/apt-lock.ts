// The locks of apt and dpkg. `DPkg::Lock::Timeout` covers neither those of the lists and the archive, nor dpkg itself.
import pRetry from 'p-retry'
import { AndamioError } from '../errors.ts'

const lockErrors = [
  /Could not get lock (?<lock>\S+?)\.? It is held by process (?<pid>\d+) \((?<name>[^)]*)\)/,
  /(?<lock>dpkg (frontend|database) lock) (was|is) locked by (another|(?<name>.+?)) process( with pid (?<pid>\d+))?/,
  /Could not get lock (?<lock>\S+)/,
  /Unable to acquire the dpkg frontend lock \((?<lock>[^)]*)\)/,
]

/** The lock and its holder, if the output of apt or dpkg complains of one. */
export function describeHeldLock(output: string): string | undefined {
  const { lock, pid, name = 'dpkg' } = lockErrors.map(pattern => output.match(pattern)?.groups).find(Boolean) ?? {}
  return lock && `${lock}, held by ${pid ? `process ${pid} (${name})` : 'another process'}`
}

/** Automatic updates hold a lock for minutes. */
const limitSeconds = 300

/** Repeats a call of apt or dpkg on this machine while it fails on a lock. */
export const retryWhileLocked = <T>(action: () => Promise<T>, pollSeconds = 2): Promise<T> =>
  pRetry(action, {
    retries: Number.POSITIVE_INFINITY,
    maxRetryTime: limitSeconds * 1000,
    factor: 1,
    minTimeout: pollSeconds * 1000,
    shouldRetry: ({ error }) =>
      error instanceof AndamioError &&
      (error.failure.stderr ?? []).some(line => /^(E|dpkg): /.test(line) && describeHeldLock(line)),
  })
