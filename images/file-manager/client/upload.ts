import { createHash, hash, randomBytes } from 'node:crypto'
import { readFully, readStart } from '../program/files.ts'
import { FileManagerError } from '../protocol/errors.ts'
import { frameLimits, smallUpload } from '../protocol/limits.ts'
import type { PackEntry, RequestOf, ResponseOf } from '../protocol/messages.ts'
import { sendRange } from '../protocol/outgoing.ts'
import type { Session } from '../protocol/session.ts'
import { Problem } from './problem.ts'
import { readInto, remoteName, type Seen, type Source } from './source.ts'

export interface Moving {
  readonly signal: AbortSignal
  /** Called with the number of bytes sent or received. */
  moved(bytes: number): void
  /** Called with the number of bytes from an earlier attempt; with a smaller one if they cannot be used. */
  resumed(bytes: number): void
}

export interface Moved {
  readonly size: number
  readonly sha256: string
  readonly resumed: number
}

const newAttempt = (): string => randomBytes(16).toString('hex')

/** Uploads one file; resumes an earlier attempt if it is large. */
export async function uploadFile(session: Session, source: Source, cutOff: CutOff, moving: Moving): Promise<Moved> {
  const isSmall = source.size <= smallUpload
  // For a small file, asking how much the server already has would cost more than sending it again.
  const { offset } = isSmall ? { offset: 0 } : await session.request({ type: 'partial', ...wish(source) }, moving)
  const usable = offset <= source.size ? offset : 0
  return send(session, source, usable, cutOff, moving).catch(error => {
    // This client has made no later attempt, so `superseded` means that the storage lost the temporary file.
    const passing = isSmall ? 'superseded' : 'prefix'
    if (!(error instanceof FileManagerError) || error.errorCode !== passing) throw error
    return send(session, source, 0, cutOff, moving)
  })
}

async function send(session: Session, source: Source, offset: number, cutOff: CutOff, moving: Moving): Promise<Moved> {
  const { file, size } = source
  const hash = createHash('sha256')
  const prefixed = await readStart(file.fd, offset, piece => {
    if (moving.signal.aborted) throw new FileManagerError('cancelled', 'the upload was cancelled')
    hash.update(piece)
  })
  if (prefixed < offset) throw shorter()
  const prefix = offset > 0 ? { prefix: hash.copy().digest('hex') } : {}
  const request = { type: 'upload', ...wish(source), attempt: newAttempt(), offset, ...prefix } as const
  const read = async (into: Buffer, at: number): Promise<void> => {
    if ((await readFully(file.fd, into, at)) < into.length) throw shorter()
  }
  return cutOff.watch([request], async () => {
    const upload = await session.openUpload({ ...request, ...cutOff.replaces(request) }, moving)
    let sent = 0
    moving.resumed(offset)
    try {
      await sendRange(upload, read, offset, size, piece => {
        hash.update(piece)
        sent += piece.length
        moving.moved(piece.length)
      })
      await source.checkUnchanged()
      const sha256 = hash.digest('hex')
      const stored = await upload.finish(sha256)
      if (stored.size === size && stored.sha256 === sha256) return { size, sha256, resumed: offset }
      throw new FileManagerError('checksum', 'the server says that it has stored something else than was sent')
    } catch (error) {
      moving.moved(-sent)
      moving.resumed(-offset)
      upload.cancel()
      throw error
    }
  })
}

const wish = ({ name, size, upload }: Source) => ({ name, size, upload })

const shorter = (): Problem =>
  new Problem('the file became shorter while it was read', 'Upload it again when no program writes to it.')

/**
 * Result for one file of a pack: transferred; an error; or to be transferred alone, because it is no longer small, or
 * because an existing file needs more checks.
 */
export type PackResult = { readonly moved: Moved } | { readonly error: unknown } | 'alone'

/** Limit for the request's JSON: the size of a frame, less the fields around the files. */
const mostText = frameLimits.control - 256

/** A regular file: its path, its name for the caller, and its state when it was found. */
export interface Packable {
  readonly path: string
  readonly shown: string
  readonly seen: Seen
}

/** Uploads files in one request. Throws if their result is unknown. */
export async function uploadPack(
  session: Session,
  files: readonly Packable[],
  cutOff: CutOff,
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
  const sent = entries.slice(0, fitting(entries))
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
function fitting(entries: readonly PackEntry[]): number {
  let text = 0
  const over = entries.findIndex(entry => {
    text += Buffer.byteLength(JSON.stringify(entry)) + 1
    return text > mostText
  })
  return over < 0 ? entries.length : over
}

function outcomesOf({ failed }: ResponseOf<'pack'>, sent: readonly PackEntry[]): readonly PackResult[] {
  const results: PackResult[] = sent.map(({ size, sha256 }) => ({ moved: { size, sha256, resumed: 0 } }))
  for (const { file, code, message } of failed) {
    if (file >= sent.length)
      throw new FileManagerError('bad-message', 'received the failure of a file that was not sent')
    results[file] = { error: new FileManagerError(code, message) }
  }
  return results
}

type Upload = Pick<RequestOf<'upload'>, 'name' | 'upload' | 'attempt' | 'offset'>
type Replaces = Pick<RequestOf<'upload'>, 'replaces'>
type Attempt = NonNullable<RequestOf<'upload'>['replaces']>[number]

/** Limit of the server. */
const most = 8

/** Errors after which it is unknown whether the upload will still take effect. */
const open = new Set(['lost', 'unreachable', 'cancelled', 'idle', 'slow', 'internal'])

const isOpen = (error: unknown): boolean => !(error instanceof FileManagerError) || open.has(error.errorCode)

/** Upload attempts that ended without an answer: the next attempt with the same name cancels them for good. */
export class CutOff {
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
      if (isOpen(error))
        for (const { name, upload, attempt } of uploads)
          this.#change(name, before => [...before, { upload, attempt }].slice(-most))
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
