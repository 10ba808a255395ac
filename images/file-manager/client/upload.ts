import { createHash, hash, randomBytes } from 'node:crypto'
import { readFully, readStart } from '../program/files.ts'
import { FileManagerError } from '../protocol/errors.ts'
import { frameLimits, smallUpload } from '../protocol/limits.ts'
import type { PackEntry, RequestOf, ResponseOf } from '../protocol/messages.ts'
import { sendRange } from '../protocol/outgoing.ts'
import type { Session } from '../protocol/session.ts'
import { Problem } from './problem.ts'
import { type FileState, readInto, remoteName, type Source } from './source.ts'

export interface TransferProgress {
  readonly signal: AbortSignal
  /** Called with the number of bytes sent or received. */
  moved(bytes: number): void
  /** Called with the number of bytes from an earlier attempt; with a negative number if they cannot be used. */
  resumed(bytes: number): void
}

export interface TransferResult {
  readonly size: number
  readonly sha256: string
  readonly resumed: number
}

const newAttempt = (): string => randomBytes(16).toString('hex')

/** Uploads one file; resumes an earlier attempt if it is large. */
export async function uploadFile(
  session: Session,
  source: Source,
  cutOff: InterruptedUploads,
  progress: TransferProgress,
): Promise<TransferResult> {
  const isSmall = source.size <= smallUpload
  // For a small file, asking how much the server already has would cost more than sending it again.
  const { offset } = isSmall
    ? { offset: 0 }
    : await session.request({ type: 'partial', ...uploadIdentity(source) }, progress)
  const usable = offset <= source.size ? offset : 0
  return send(session, source, usable, cutOff, progress).catch(error => {
    // This client has made no later attempt, so `superseded` means that the storage lost the temporary file.
    const retryableCode = isSmall ? 'superseded' : 'prefix'
    if (!(error instanceof FileManagerError) || error.errorCode !== retryableCode) throw error
    return send(session, source, 0, cutOff, progress)
  })
}

async function send(
  session: Session,
  source: Source,
  offset: number,
  cutOff: InterruptedUploads,
  progress: TransferProgress,
): Promise<TransferResult> {
  const { file, size } = source
  const hash = createHash('sha256')
  const prefixBytes = await readStart(file.fd, offset, piece => {
    if (progress.signal.aborted) throw new FileManagerError('cancelled', 'the upload was cancelled')
    hash.update(piece)
  })
  if (prefixBytes < offset) throw truncatedError()
  const prefix = offset > 0 ? { prefix: hash.copy().digest('hex') } : {}
  const request = { type: 'upload', ...uploadIdentity(source), attempt: newAttempt(), offset, ...prefix } as const
  const read = async (into: Buffer, at: number): Promise<void> => {
    if ((await readFully(file.fd, into, at)) < into.length) throw truncatedError()
  }
  return cutOff.watch([request], async () => {
    const upload = await session.openUpload({ ...request, ...cutOff.replaces(request) }, progress)
    let sent = 0
    progress.resumed(offset)
    try {
      await sendRange(upload, read, offset, size, piece => {
        hash.update(piece)
        sent += piece.length
        progress.moved(piece.length)
      })
      await source.checkUnchanged()
      const sha256 = hash.digest('hex')
      const stored = await upload.finish(sha256)
      if (stored.size === size && stored.sha256 === sha256) return { size, sha256, resumed: offset }
      throw new FileManagerError('checksum', 'the size or checksum of the stored file differs from what was sent')
    } catch (error) {
      progress.moved(-sent)
      progress.resumed(-offset)
      upload.cancel()
      throw error
    }
  })
}

const uploadIdentity = ({ name, size, upload }: Source) => ({ name, size, upload })

const truncatedError = (): Problem =>
  new Problem('the file became shorter while it was read', 'Upload it again when no program writes to it.')

/**
 * Result for one file of a pack: transferred; an error; or to be transferred alone, because it is no longer small, or
 * because an existing file needs more checks.
 */
export type PackResult = { readonly moved: TransferResult } | { readonly error: unknown } | 'alone'

/** Limit for the request's JSON: the size of a frame, less the fields around the files. */
const maxRequestBytes = frameLimits.control - 256

/** A regular file: its path, its name in messages, and its state when it was found. */
export interface Packable {
  readonly path: string
  readonly shown: string
  readonly seen: FileState
}

/** Uploads files in one request. Throws if their result is unknown. */
export async function uploadPack(
  session: Session,
  files: readonly Packable[],
  cutOff: InterruptedUploads,
  signal: AbortSignal,
): Promise<readonly PackResult[]> {
  const content = Buffer.allocUnsafeSlow(files.reduce((sum, { seen }) => sum + seen.size, 0))
  const attempt = newAttempt()
  let at = 0
  const read = files.map(({ path, shown, seen }): PackEntry | PackResult => {
    try {
      const name = remoteName(path, shown)
      if (!readInto(content.subarray(at), path, shown, seen)) return 'alone'
      const { size } = seen
      at += size
      const sha256 = hash('sha256', content.subarray(at - size, at))
      return { name, size, sha256, ...cutOff.replaces({ name, upload: sha256, offset: 0 }) }
    } catch (error) {
      return { error }
    }
  })
  const entries = read.filter(isEntry)
  const sent = entries.slice(0, countFitting(entries))
  const bytes = sent.reduce((sum, { size }) => sum + size, 0)
  const uploads = sent.map(({ name, sha256 }) => ({ name, upload: sha256, attempt, offset: 0 }))
  const request = { type: 'pack', attempt, files: sent } as const
  const outcomes =
    sent.length === 0
      ? []
      : await cutOff.watch(uploads, async () =>
          outcomesOf(await session.pack(request, content.subarray(0, bytes), { signal }), sent),
        )
  let next = 0
  return read.map(one => (isEntry(one) ? (outcomes[next++] ?? 'alone') : one))
}

const isEntry = (one: PackEntry | PackResult): one is PackEntry => typeof one === 'object' && 'name' in one

/** Number of files that fit into a frame. */
function countFitting(entries: readonly PackEntry[]): number {
  let jsonBytes = 0
  const over = entries.findIndex(entry => {
    jsonBytes += Buffer.byteLength(JSON.stringify(entry)) + 1
    return jsonBytes > maxRequestBytes
  })
  return over < 0 ? entries.length : over
}

function outcomesOf({ failed }: ResponseOf<'pack'>, sent: readonly PackEntry[]): readonly PackResult[] {
  const results: PackResult[] = sent.map(({ size, sha256 }) => ({ moved: { size, sha256, resumed: 0 } }))
  for (const { file, code, message } of failed) {
    if (file >= sent.length)
      throw new FileManagerError('bad-message', 'the server reported an error for a file that was not sent')
    results[file] = { error: new FileManagerError(code, message) }
  }
  return results
}

type Upload = Pick<RequestOf<'upload'>, 'name' | 'upload' | 'attempt' | 'offset'>
type Replaces = Pick<RequestOf<'upload'>, 'replaces'>
type Attempt = NonNullable<RequestOf<'upload'>['replaces']>[number]

/** The server's limit for entries in `replaces`. */
const maxReplacedAttempts = 8

/** Errors after which it is unknown whether the upload will still take effect. */
const indeterminateErrors = new Set(['lost', 'unreachable', 'cancelled', 'idle', 'slow', 'internal'])

const isIndeterminate = (error: unknown): boolean =>
  !(error instanceof FileManagerError) || indeterminateErrors.has(error.errorCode)

/** Upload attempts that ended without an answer: the next attempt with the same name cancels them for good. */
export class InterruptedUploads {
  readonly #attempts = new Map<string, readonly Attempt[]>()

  /** Additional fields for the request of an upload. */
  replaces(upload: Pick<Upload, 'name' | 'upload' | 'offset'>): Replaces {
    const ended = (this.#attempts.get(upload.name) ?? []).filter(attempt => !isResumed(attempt, upload))
    return ended.length === 0 ? {} : { replaces: ended }
  }

  /** Calls `act`, which uploads, and remembers the uploads if their result is unknown. */
  async watch<T>(uploads: readonly Upload[], act: () => Promise<T>): Promise<T> {
    try {
      const result = await act()
      for (const upload of uploads) this.#change(upload.name, before => before.filter(each => isResumed(each, upload)))
      return result
    } catch (error) {
      if (isIndeterminate(error))
        for (const { name, upload, attempt } of uploads)
          this.#change(name, before => [...before, { upload, attempt }].slice(-maxReplacedAttempts))
      throw error
    }
  }

  #change(name: string, change: (before: readonly Attempt[]) => readonly Attempt[]): void {
    const attempts = change(this.#attempts.get(name) ?? [])
    if (attempts.length === 0) this.#attempts.delete(name)
    else this.#attempts.set(name, attempts)
  }
}

/** An attempt that is resumed must not be cancelled: it is taken over, and its data is a prefix of the same content. */
const isResumed = (attempt: Attempt, { upload, offset }: Pick<Upload, 'upload' | 'offset'>): boolean =>
  offset > 0 && attempt.upload === upload
