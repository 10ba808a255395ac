import { uptime } from 'node:os'
import { Readable } from 'node:stream'
import {
  bytesOf,
  type Connection,
  type ExecOptions,
  type ExecResult,
  isLink,
  type UploadDirectory,
  type UploadEntry,
  type UploadFile,
} from '../connection/connection.ts'
import { lastLines } from '../connection/failures.ts'
import {
  countFittingEntries,
  makeDirectories,
  sendAndRun,
  sendEntries,
  type UploadGuard,
  uploadFailed,
} from '../connection/upload.ts'
import { linkStatus, sendTree } from '../connection/upload-tree.ts'
import { AndamioError, exitCode } from '../errors.ts'
import type { Emit, Failure } from '../report/events.ts'
import { fitsInArgument, quote } from '../shell/quote.ts'
import { raw, sh } from '../shell/sh.ts'
import type { HostFacts, HostWriter, RunOptions } from './host.ts'
import type { ApiTarget } from './probe.ts'

interface WriterOptions {
  readonly connection: Connection
  readonly facts: HostFacts
  readonly emit: Emit
  /** Aborted when the run is interrupted: ends the wait for the host's lock. */
  readonly signal: AbortSignal
  readonly isVerbose?: boolean | undefined
  /** If omitted, only the host's lock is checked. */
  readonly permission?: WritePermission
  /** Called with the name of each command as it starts; the returned function is called when the command has ended. */
  onCommandStart?(what: string): (() => void) | undefined
  writerOf(target: ApiTarget<unknown, unknown>): Promise<unknown>
  /** Called when the host has booted again. */
  rebooted?(): Promise<void>
  /** Written together with the next file or directory. */
  readonly bundle?: readonly UploadEntry[]
}

const lockLimitSeconds = 900
/** How often a command is retried after its permit expired in transit. More failures have another cause. */
const maxLateAttempts = 5

const limitsOf = ({ timeoutSeconds = 120, onStderrLine }: RunOptions) => ({
  timeoutSeconds: timeoutSeconds + lockTrySeconds,
  ...(onStderrLine ? { onStderrLine } : {}),
})

/** The writer of a real host. Every script starts with the host's guard. */
export class HostWriterOverSsh implements HostWriter {
  readonly host: string
  readonly facts: HostFacts
  readonly signal: AbortSignal
  readonly printLine: HostWriter['printLine']
  readonly #parts: WriterOptions
  #uptimeAhead: number

  constructor(parts: WriterOptions) {
    this.host = parts.connection.host
    this.facts = parts.facts
    this.signal = parts.signal
    this.#parts = parts
    this.printLine = parts.isVerbose
      ? text => parts.emit({ type: 'notice', level: 'info', shown: true, text: `${this.host}, ${text}` })
      : undefined
    this.#uptimeAhead = parts.facts.uptimeAheadSeconds
  }

  async run(script: string, options: RunOptions): Promise<string> {
    const { what, file } = options
    const isLarge = file !== undefined && (countFittingEntries([file]) === 0 || !fitsInArgument(script))
    if (isLarge) await this.upload(file)
    const began = performance.now()
    const onEnd = this.#parts.onCommandStart?.(what)
    const text = thenUnlock(script)
    const result = await this.#guarded<ExecResult & { readonly isInPlace?: boolean }>(guard =>
      file && !isLarge ? this.#putAndRun(file, text, guard, options) : this.#run(text, guard, options),
    ).finally(onEnd)
    if (file && result.isInPlace === false) throw uploadFailed(result, this.host, file.path)
    if (result.code !== 0) throw this.#failed(result, what, (performance.now() - began) / 1000)
    return result.stdout.toString('utf8').trimEnd()
  }

  #run(script: string, guard: string, options: RunOptions): Promise<ExecResult> {
    const { connection } = this.#parts
    const text = `set -eu\n${guard}\n${script}`
    const { stdin, stdout } = options
    const limits = { ...limitsOf(options), ...(stdout && { stdout }) }
    if (stdin === undefined) return connection.exec('sh -s', { ...limits, stdin: `{ ${text}\n}\n` })
    // The first line makes the guard wait for stdin: it must check the time limit after the input has arrived.
    const block = `{ read -r _\n${text}\n}\n`
    // A long script precedes its input. dd reads no further, and a block that is cut off does not parse.
    const readBlock = `eval "$(dd bs=${Buffer.byteLength(block)} count=1 iflag=fullblock status=none)"`
    const [argument, head] = fitsInArgument(block) ? [block, '\n'] : [readBlock, `${block}\n`]
    const command = `sh -c ${quote(argument)}`
    const request = { ...limits, ...(argument !== block && { script: block }) }
    if (typeof stdin === 'function') return this.#runWithStream(command, head, stdin(), request)
    return connection.exec(command, { ...request, stdin: Buffer.concat([Buffer.from(head), bytesOf(stdin)]) })
  }

  /** Rethrows an error of `input`: the command sees only EOF, and may mistake truncated input for complete. */
  async #runWithStream(
    command: string,
    head: string,
    input: AsyncIterable<Uint8Array>,
    options: ExecOptions,
  ): Promise<ExecResult> {
    const stdin = Readable.from(input, { objectMode: false })
    stdin.unshift(head)
    try {
      const result = await this.#parts.connection.exec(command, { ...options, stdin })
      if (stdin.errored) throw stdin.errored
      return result
    } finally {
      stdin.destroy()
    }
  }

  #putAndRun(file: UploadFile, script: string, guard: string, options: RunOptions) {
    const request = { file, script, ...limitsOf(options) }
    return sendAndRun(this.#parts.connection, request, { script: guard, seconds: 0 })
  }

  async poll(script: string): Promise<string> {
    const options = { reads: true, stdin: script, timeoutSeconds: 10, signal: this.signal } as const
    return (await this.#parts.connection.exec('sh -s', options)).stdout.toString('utf8').trimEnd()
  }

  async rebooted(): Promise<void> {
    await this.#parts.rebooted?.()
  }

  async upload(file: UploadFile): Promise<void> {
    if (await this.#putBundle(file)) return
    const result = await this.#send([file])
    if (result.code !== 0) throw uploadFailed(result, this.host, file.path)
  }

  async makeDirectory(directory: UploadDirectory): Promise<void> {
    if (await this.#putBundle(directory)) return
    await this.run(makeDirectories([directory]), { what: `make directory ${directory.path}` })
  }

  /**
   * Returns false if the entry must be written alone: if there is no bundle, or if writing the bundle failed, so that
   * an error belongs to one resource. Throws if a tree meets a link, which single uploads would follow.
   */
  async #putBundle(first: UploadEntry): Promise<boolean> {
    const { bundle = [] } = this.#parts
    if (bundle.length === 0) return false
    const entries = [first, ...bundle] as const
    if (countFittingEntries(entries) === entries.length) return (await this.#send(entries)).code === 0
    const result = await this.#guarded(script => sendTree(this.#parts.connection, entries, this.#uploadGuard(script)))
    if (result.code === 0) return true
    const error = uploadFailed(result, this.host, first.path)
    if (result.code === linkStatus) throw error
    const text = `${this.host}: the upload from ${first.path} on was sent in small parts: ${error.failure.cause}`
    const entry = { kind: 'detail', key: `upload ${this.host}:${first.path}` } as const
    this.#parts.emit({ type: 'notice', level: 'info', text, closing: true, entry })
    return (await this.#putInParts(entries.filter(one => !isLink(one)))) > 0
  }

  /**
   * For a tree that the host could not take at once. A part that fails is repeated entry by entry. Returns how many
   * entries were written before the first that fails.
   */
  async #putInParts(entries: readonly UploadEntry[]): Promise<number> {
    let [written, limit] = [0, entries.length]
    while (written < entries.length && !this.signal.aborted) {
      const next = entries.slice(written, written + limit)
      const count = Math.max(1, countFittingEntries(next))
      const { code } = await this.#send([next[0] as UploadEntry, ...next.slice(1, count)])
      if (code === 0) written += count
      else if (count > 1) limit = 1
      else break
    }
    return written
  }

  #send(entries: readonly [UploadEntry, ...UploadEntry[]]): Promise<ExecResult> {
    return this.#guarded(script => sendEntries(this.#parts.connection, entries, this.#uploadGuard(script)))
  }

  #uploadGuard(script: string): UploadGuard {
    return { script, seconds: lockTrySeconds, renew: () => this.#guard() }
  }

  async #guard(): Promise<string> {
    const permit = await this.#parts.permission?.permit()
    return guard(permit && { token: permit.token, until: Math.floor(permit.until + this.#uptimeAhead) })
  }

  /** Repeats the attempt until the host's guard accepts it. A refused attempt has changed nothing. */
  async #guarded<R extends ExecResult>(attempt: (guard: string) => Promise<R>): Promise<R> {
    const { permission } = this.#parts
    const began = performance.now()
    for (let lateAttempts = 0; ;) {
      const result = await attempt(await this.#guard())
      const refusal = result.code === 0 ? undefined : readRefusal(result.stderr)
      if (!refusal) return result
      if (refusal.is === 'locked') {
        this.signal.throwIfAborted()
        if (performance.now() - began > lockLimitSeconds * 1000) throw this.#stillLocked(refusal.by)
        this.waiting('an earlier run on this host', lockLimitSeconds, refusal.by)
        const { script: stdin, timeoutSeconds } = waitForLock
        await this.#parts.connection.exec('sh -s', { stdin, timeoutSeconds, signal: this.signal })
        continue
      }
      await permission?.verify()
      if (refusal.is === 'fenced' || ++lateAttempts > maxLateAttempts) throw this.#refused(refusal)
      // Measured when the answer arrived, so it is never too high: a command is refused too early rather than too late.
      this.#uptimeAhead = refusal.uptime - uptime()
    }
  }

  #failed(result: ExecResult, what: string, seconds: number): AndamioError {
    return new AndamioError({
      code: 'command-failed',
      message: `${what} failed on ${this.host} after ${Math.round(seconds)} s`,
      place: this.host,
      cause: result.signal ? `it was ended by ${result.signal}` : `it ended with status ${result.code}`,
      stderr: lastLines(result.stderr.trim() === '' ? result.stdout.toString('utf8') : result.stderr),
      next: 'Fix the error above, then run the same command again. Completed steps are skipped.',
    })
  }

  #stillLocked(holder: string): AndamioError {
    return new AndamioError(
      {
        code: 'host-locked',
        message: `A command of an earlier run on ${this.host} has not ended within ${lockLimitSeconds} s`,
        place: this.host,
        cause: `the lock is held by ${holder}`,
        next: 'Check that process on the host; run again when it has ended.',
      },
      exitCode.locked,
    )
  }

  #refused(refusal: Exclude<Refusal, { is: 'locked' }>): AndamioError {
    const why =
      refusal.is === 'fenced'
        ? `it has accepted lease ${refusal.token}, which is newer than this run's`
        : 'commands of this run keep arriving there after the lease has expired'
    return new AndamioError(
      {
        code: 'host-fenced',
        message: `${this.host} rejected this run`,
        place: `${this.host}:${fenceFile}`,
        cause: why,
        next: `Check that no run with another inventory is using ${this.host}; if none is, remove ${fenceFile} there.`,
      },
      exitCode.locked,
    )
  }

  waiting(what: string, limitSeconds: number, detail?: string): void {
    this.#parts.emit({ type: 'wait', host: this.host, what, limitSeconds, seconds: 0, ...(detail ? { detail } : {}) })
  }

  async on<W>(target: ApiTarget<unknown, W>): Promise<W> {
    return (await this.#parts.writerOf(target as ApiTarget<unknown, unknown>)) as W
  }
}

/** A permit whose deadline is expressed in the host's uptime. */
interface HostPermit {
  readonly token: number
  /** Host's uptime, in whole seconds, from which the command may not start any more. */
  readonly until: number
}

const lockFile = '/run/lock/andamio'
/**
 * The highest fencing token seen. On disk, so that a reboot does not lose it: earlier commands may still be in transit.
 */
const fenceFile = '/var/lib/andamio/fence'
/** Time that a command waits for the lock: short, because a sent command cannot be cancelled. */
const lockTrySeconds = 1

/**
 * Takes the lock, or names its holder and exits with a marker that no other command prints. A daemon may have the file
 * open without holding the lock.
 */
const takeLock = sh`exec 9>>${raw(lockFile)}
if ! flock -w ${lockTrySeconds} 9; then
  for process in /proc/[0-9]*; do
    if [ "$process/fd/9" -ef ${lockFile} ] && grep -qs ^lock: "$process/fdinfo/9" &&
      read -r name 2>/dev/null <"$process/comm"; then
      echo "andamio: host locked by process \${process#/proc/} ($name)" >&2; exit 75
    fi
  done
  echo 'andamio: host locked by a process that has just ended' >&2; exit 75
fi`

/** A shell condition for probes: a command of some run is writing on this host. */
export const isLockedScript = sh`[ -e ${lockFile} ] && ! flock -ns 0 <${lockFile}`

/** Releases the lock when only zombies are left of the process group `$0`. */
const unlockAfterGroup = 'while grep -qs ") [^Z] [0-9]* $0 " /proc/[0-9]*/stat; do sleep 0.2; done; flock -u 9'

/**
 * Runs `script`, then releases the lock: a daemon started by the script inherits the descriptor, and would hold the
 * lock for ever. After a timeout, the lock is held until the command's process group has ended; daemons are not in that
 * group.
 */
const thenUnlock = (script: string): string => `${sh`andamio_timed_out() {
  read -r _ _ _ _ andamio_group _ </proc/$$/stat
  setsid sh -c ${unlockAfterGroup} "$andamio_group" </dev/null >/dev/null 2>&1 &
  exit 143
}
trap andamio_timed_out TERM; set +e`}
(
set -e
${script}
)
andamio_status=$?; flock -u 9; exit $andamio_status`

/** Waits for the lock, for a limited time. It changes nothing, so the wait can be interrupted. */
const waitForLock = { script: sh`flock -w 15 ${lockFile} true || :`, timeoutSeconds: 30 }

/** Checks the fencing token while the lock is held, so that an accepted command runs alone until its end. */
const checkFence = ({ token, until }: HostPermit): string => sh`
read -r andamio_now _ </proc/uptime
if [ "\${andamio_now%.*}" -ge ${until} ]; then echo "andamio: order too late at $andamio_now" >&2; exit 75; fi
andamio_seen=0
if [ -s ${fenceFile} ]; then read -r andamio_seen <${raw(fenceFile)} || :; fi
case $andamio_seen in ''|*[!0-9]*) andamio_seen=0 ;; esac
if [ "$andamio_seen" -gt ${token} ]; then echo "andamio: host follows lease $andamio_seen" >&2; exit 75; fi
if [ "$andamio_seen" -lt ${token} ]; then
  mkdir -p -m 0755 /var/lib/andamio
  echo ${token} >${raw(`${fenceFile}.new`)}; sync -d -- ${`${fenceFile}.new`}; mv -f -- ${`${fenceFile}.new`} ${fenceFile}
fi`

/**
 * Shell text at the start of every command that writes, under `set -eu`. It holds the host's lock on descriptor 9, as
 * do all its processes, so that the apt or kubeadm of a killed run is waited for. With a permit it also refuses commands
 * that are too late or come from a run that another has replaced.
 */
export const guard = (permit: HostPermit | undefined): string => takeLock + (permit ? checkFence(permit) : '')

type Refusal =
  | { readonly is: 'locked'; readonly by: string }
  | { readonly is: 'late'; readonly uptime: number }
  | { readonly is: 'fenced'; readonly token: number }

const refusalPattern =
  /^andamio: (?:host locked by (?<by>.*)|order too late at (?<uptime>[\d.]+)|host follows lease (?<token>\d+))$/m

/** Returns why the guard refused the command; undefined if it did not. */
function readRefusal(stderr: string): Refusal | undefined {
  const found = stderr.match(refusalPattern)?.groups
  if (!found) return undefined
  if (found.by !== undefined) return { is: 'locked', by: found.by }
  if (found.uptime !== undefined) return { is: 'late', uptime: Number(found.uptime) }
  return { is: 'fenced', token: Number(found.token) }
}

/** Sent with each command, so that the host itself can refuse it when it is outdated. */
export interface Permit {
  /** Fencing token: rises with every holder of the lease; a host that has seen a higher one refuses this one. */
  readonly token: number
  /** Latest start of the command, in seconds of this machine's uptime; the writer converts it to the host's. */
  readonly until: number
}

/** Whether this run may write. Checked before every single write, on hosts and APIs alike. */
export interface WritePermission {
  /**
   * Returns undefined if no lease is available yet. Throws `LeaseRefused` if another run holds it, or has held it in
   * the meantime.
   */
  permit(): Promise<Permit | undefined>
  /** Queries the host that stores the lease, bypassing the cached result. Throws as `permit` does. */
  verify(): Promise<void>
}

/** This run may not write any more, on any host: it ends with this error alone. */
export class LeaseRefused extends AndamioError {
  constructor(failure: Failure, exit: typeof exitCode.locked | typeof exitCode.unreachable = exitCode.locked) {
    super(failure, exit)
  }
}
