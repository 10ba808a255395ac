import { setMaxListeners } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import pLimit from 'p-limit'
import pRetry from 'p-retry'
import { FileManagerError } from '../protocol/errors.ts'
import { packLimits, smallUpload } from '../protocol/limits.ts'
import type { Session } from '../protocol/session.ts'
import type { Direction, Reporter, TransferStats } from './events.ts'
import type { Link } from './link.ts'
import { type Exit, exits, type Problem, problemOf } from './problem.ts'
import type { PackResult, TransferProgress, TransferResult } from './upload.ts'

type Result = TransferResult & { readonly same?: boolean }

/** One file to transfer. */
export interface Transfer extends Sized {
  readonly name: string
  /** One attempt. */
  run(session: Session, progress: TransferProgress): Promise<Result>
  /** Called after a failed attempt: true to try again in another way. */
  shouldRetry?(error: unknown): Promise<boolean>
}

interface TransferOptions<T extends Transfer = Transfer> {
  readonly link: Link
  readonly report: Reporter
  readonly signal: AbortSignal
  /** Transfers small files in one request; see `PackResult`. Throws if their result is unknown. */
  pack(session: Session, transfers: readonly T[]): Promise<readonly PackResult[]>
}

/** Concurrent transfers: small files mostly wait for a disk, large ones fill the connection alone. */
const concurrency = { small: 64, large: 2, unknown: 4 }
/** Concurrent packs, which are kept in memory. */
const packConcurrency = { upload: packLimits.open, download: 8 }

/**
 * Transfers all `files`, retrying each after a lost connection. Returns the first failure's exit status, or `done`.
 * Starts while the later files are still being listed.
 */
export async function transferAll<T extends Transfer>(
  direction: Direction,
  files: number,
  transfers: Iterable<T>,
  options: TransferOptions<T>,
): Promise<Exit> {
  const tally = initialStats(direction, files)
  const { report, signal } = options
  report.emit({ type: 'transfers.begin', direction, files })
  const unwatch = report.watch(tally)
  // Every pending request listens to the signal, and there may be thousands.
  setMaxListeners(0, signal)
  const limits = {
    small: pLimit(concurrency.small),
    large: pLimit(concurrency.large),
    unknown: pLimit(concurrency.unknown),
  }
  const packLimit = pLimit(packConcurrency[direction])
  let firstProblem: Problem | undefined
  const met = (problem: Problem | undefined): void => {
    if (problem !== undefined) firstProblem ??= problem
  }
  const queueSingle = (transfer: Transfer): Promise<void> =>
    limits[kindOf(transfer)](async () => {
      if (signal.aborted || isFatal(firstProblem)) tally.untried++
      else met(await transferOne(transfer, tally, options))
    })
  const queuePack = async (pack: readonly T[]): Promise<void> => {
    const left = await packLimit(() =>
      transferPack(pack, tally, options, { met, stopped: () => isFatal(firstProblem) }),
    )
    await Promise.all(left.map(queueSingle))
  }
  const all: Promise<void>[] = []
  for (const group of groupsOf(transfers)) {
    for (const { size = 0 } of group) tally.expected += size
    const [only] = group
    const done = only !== undefined && group.length === 1 ? queueSingle(only) : queuePack(group)
    done.catch(() => undefined) // it is awaited below
    all.push(done)
    await setImmediate()
  }
  await Promise.all(all)
  unwatch()
  report.emit({ type: 'transfers.end', tally })
  return signal.aborted ? exits.interrupted : (firstProblem?.exit ?? exits.done)
}

/** Errors that the other files would have, too. */
const isFatal = (problem: Problem | undefined): boolean =>
  problem !== undefined && (problem.exit === exits.refused || problem.exit === exits.unreachable)

/** Transfers a pack, and returns the files that need a request of their own. */
async function transferPack<T extends Transfer>(
  pack: readonly T[],
  tally: TransferStats,
  options: TransferOptions<T>,
  { met, stopped }: { met(problem: Problem): void; stopped(): boolean },
): Promise<readonly T[]> {
  const { link, signal } = options
  if (signal.aborted || stopped()) {
    tally.untried += pack.length
    return []
  }
  const began = performance.now()
  const attempt = async (session: Session): Promise<readonly PackResult[]> => {
    tally.name = pack.at(-1)?.name ?? ''
    return session.welcome.version < 2 ? [] : options.pack(session, pack)
  }
  const results = await withRetries(link, attempt, signal).catch(error => pack.map((): PackResult => ({ error })))
  const alone: T[] = []
  for (const [i, transfer] of pack.entries()) {
    const result = results[i] ?? 'alone'
    if (result === 'alone') alone.push(transfer)
    else if ('error' in result) {
      const problem = failed(transfer, result.error, tally, options)
      if (problem !== undefined) met(problem)
    } else {
      tally.moved += result.moved.size
      done(transfer, result.moved, began, tally, options)
    }
  }
  return alone
}

/** Returns the problem if the transfer failed. */
async function transferOne(
  transfer: Transfer,
  tally: TransferStats,
  options: TransferOptions,
): Promise<Problem | undefined> {
  const began = performance.now()
  try {
    done(transfer, await transferWithRetries(transfer, tally, options), began, tally, options)
    return undefined
  } catch (error) {
    return failed(transfer, error, tally, options)
  }
}

function done(
  { name }: Transfer,
  result: Result,
  began: number,
  tally: TransferStats,
  { report }: TransferOptions,
): void {
  const { same, ...moved } = result
  const outcome = same === true ? 'same' : 'done'
  tally[outcome]++
  const seconds = (performance.now() - began) / 1000
  report.emit({ type: 'transfer.end', direction: tally.direction, name, outcome, ...moved, seconds })
}

function failed(
  { name }: Transfer,
  error: unknown,
  tally: TransferStats,
  { report, signal }: TransferOptions,
): Problem | undefined {
  if (signal.aborted) {
    tally.untried++
    return undefined
  }
  tally.failed++
  const problem = problemOf(error, name)
  report.emit({ type: 'transfer.end', direction: tally.direction, name, outcome: 'failed', problem })
  return problem
}

/** Retries after a lost connection, possibly on another server. */
function transferWithRetries(transfer: Transfer, tally: TransferStats, { link, signal }: TransferOptions) {
  const attempt = async (session: Session): ReturnType<Transfer['run']> => {
    tally.name = transfer.name
    let [moved, resumed] = [0, 0]
    const progress: TransferProgress = {
      signal,
      moved: bytes => {
        moved += bytes
        tally.moved += bytes
      },
      resumed: bytes => {
        resumed += bytes
        tally.resumed += bytes
      },
    }
    try {
      return await transfer.run(session, progress)
    } catch (error) {
      // Subtract this attempt's bytes: the next attempt counts them again, as resumed or as sent.
      tally.moved -= moved
      tally.resumed -= resumed
      if (!signal.aborted && (await transfer.shouldRetry?.(error))) return attempt(session)
      throw error
    }
  }
  return withRetries(link, attempt, signal)
}

function initialStats(direction: Direction, files: number): TransferStats {
  const zeroCounts = { done: 0, same: 0, failed: 0, untried: 0, moved: 0, expected: 0, resumed: 0, name: '' }
  return { direction, files, began: performance.now(), ...zeroCounts }
}

/** The fields that decide which files are transferred together. */
interface Sized {
  /** Bytes, if known. */
  readonly size: number | undefined
  /** Whether it may join a pack (a batch of files in one request), if it is small. */
  readonly packable: boolean
}

/** Maximum size of a pack, which is kept in memory. */
const packBytes = 2 ** 20

const kindOf = ({ size }: Sized) => (size === undefined ? 'unknown' : size <= smallUpload ? 'small' : 'large')

/** Groups small files into packs as soon as there are enough, and returns the others one by one. */
function* groupsOf<T extends Sized>(transfers: Iterable<T>): Generator<readonly T[]> {
  let [pack, bytes]: [T[], number] = [[], 0]
  for (const transfer of transfers) {
    if (!transfer.packable || kindOf(transfer) !== 'small') {
      yield [transfer]
      continue
    }
    const size = transfer.size ?? 0
    if (pack.length === packLimits.files || bytes + size > packBytes) {
      yield pack
      ;[pack, bytes] = [[], 0]
    }
    pack.push(transfer)
    bytes += size
  }
  if (pack.length > 0) yield pack
}

const retries = { retries: 4, minTimeout: 250, factor: 2, randomize: true }

/** Errors after which a retry, maybe with another server, may succeed. */
const transientErrors: ReadonlySet<string> = new Set([
  'lost',
  'unreachable',
  'shutting-down',
  'busy',
  'not-ready',
  'no-server',
  'idle',
  'slow',
])

/** Retries an idempotent operation after transient errors. Throws the last attempt's error. */
export function withRetries<T>(link: Link, act: (session: Session) => Promise<T>, signal: AbortSignal): Promise<T> {
  const attempt = async (): Promise<T> => act(await link.session(signal))
  const shouldRetry = ({ error }: { error: unknown }): boolean =>
    !signal.aborted && error instanceof FileManagerError && transientErrors.has(error.errorCode)
  return pRetry(attempt, { ...retries, shouldRetry, signal })
}
