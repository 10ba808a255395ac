import { createHash, type Hash, hash, randomBytes } from 'node:crypto'
import { constants, linkSync, lstatSync, readdirSync, renameSync, rmSync, statSync, unlinkSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import { readStart, writeAll } from '../program/files.ts'
import { FileManagerError } from '../protocol/errors.ts'
import { damaged, receiveRange } from '../protocol/incoming.ts'
import { checkName, partialPrefix } from '../protocol/messages.ts'
import type { Session } from '../protocol/session.ts'
import { Problem, problemOf } from './problem.ts'
import type { TransferProgress, TransferResult } from './upload.ts'

export interface Destination {
  readonly folder: string
  readonly leftovers: PartialDownloads
  /** Whether an existing file may be replaced. */
  readonly replace: boolean
}

export interface Downloaded extends TransferResult {
  /** An identical file already existed. */
  readonly same: boolean
}

/**
 * Downloads one file to a hidden file beside its destination, then renames it. Resumes an earlier attempt. Throws
 * `FileExistsError` if a different file exists and may not be replaced.
 */
export async function downloadFile(
  session: Session,
  name: string,
  into: Destination,
  progress: TransferProgress,
): Promise<Downloaded> {
  const target = targetOf(into.folder, name)
  const existingType = fileTypeAt(target)
  if (existingType === 'folder') throw isFolderError(name)
  if (existingType !== 'nothing' && !into.replace) return compare(session, name, target, existingType, progress)
  const claimed = into.leftovers.claim(name)
  try {
    const moved = await receive(session, name, claimed, progress)
    commitDownload(claimed.path, target, name, into.replace)
    return { ...moved, same: false }
  } catch (error) {
    into.leftovers.release(name, claimed.path)
    throw error
  }
}

type Claimed = ReturnType<PartialDownloads['claim']>

/** Compares by resuming a download at the end of the local file: the server sends no data if they are identical. */
async function compare(
  session: Session,
  name: string,
  target: string,
  existingType: string,
  progress: TransferProgress,
): Promise<Downloaded> {
  if (existingType !== 'file') throw new FileExistsError(name)
  const file = await openLocalFile(target)
  const { size, hash } = await hashOf(file, progress.signal).finally(() => file.close())
  const sha256 = hash.digest('hex')
  const download = await session.openDownload({ type: 'download', name, ...from(size, sha256) }, progress)
  if (download.size !== size || download.offset !== size) {
    download.cancel()
    throw new FileExistsError(name)
  }
  if ((await download.read()) !== undefined || download.sha256 !== sha256) throw damaged()
  return { size, sha256, resumed: 0, same: true }
}

async function receive(
  session: Session,
  name: string,
  { path, left }: Claimed,
  progress: TransferProgress,
): Promise<TransferResult> {
  const { O_CREAT, O_EXCL, O_NOFOLLOW, O_RDWR } = constants
  const file = await open(path, O_RDWR | O_NOFOLLOW | (left ? 0 : O_CREAT | O_EXCL))
  try {
    const before = left ? await hashOf(file, progress.signal) : { size: 0, hash: createHash('sha256') }
    const prefix = before.hash.copy().digest('hex')
    const download = await session.openDownload({ type: 'download', name, ...from(before.size, prefix) }, progress)
    const { size, offset } = download
    if (offset !== 0 && offset !== before.size) throw damaged()
    if (offset === 0) await file.truncate(0)
    const hash = offset > 0 ? before.hash : createHash('sha256')
    progress.resumed(offset)
    const write = (pieces: readonly Buffer[], at: number): Promise<void> => writeAll(file.fd, pieces, at)
    await receiveRange(download, write, offset, size, piece => {
      hash.update(piece)
      progress.moved(piece.length)
    })
    const sha256 = hash.digest('hex')
    if (sha256 !== download.sha256) throw damaged()
    await file.sync()
    return { size, sha256, resumed: offset }
  } catch (error) {
    if (error instanceof FileManagerError && error.errorCode === 'checksum') await file.truncate(0)
    throw error
  } finally {
    await file.close()
  }
}

const from = (size: number, prefix: string) => (size > 0 ? { offset: size, prefix } : {})

/** Partial downloads are removed after this time without progress. */
const maxPartialAgeMs = 24 * 3600_000

const partialNamePattern = /^([0-9a-f]{32})(?:\.(\d+)-[0-9a-f]{8})?$/

/**
 * Hidden files for partial downloads into one folder. While a process writes one, the file name contains the process
 * id: so two processes that download the same file never write to the same partial file, and leftovers of a killed
 * process are recognised.
 */
export class PartialDownloads {
  readonly #folder: string
  #count = randomBytes(4).readUInt32BE()
  /** Partial files by the name that they belong to. */
  readonly #found = new Map<string, string[]>()

  /** Removes old partial files. */
  constructor(folder: string, now = Date.now()) {
    this.#folder = folder
    for (const name of namesIn(folder)) {
      const [, key, process] = partialNamePattern.exec(name.slice(partialPrefix.length)) ?? []
      if (key === undefined || (process !== undefined && isAlive(Number(process)))) continue
      const path = join(folder, name)
      const stats = statSync(path, { throwIfNoEntry: false })
      if (stats !== undefined && now - stats.mtimeMs > maxPartialAgeMs) rmSync(path, { force: true })
      else this.#found.set(key, [...(this.#found.get(key) ?? []), name])
    }
  }

  /** Returns an unused path for the data of `name`, and whether it now contains data of an earlier attempt. */
  claim(name: string): { readonly path: string; readonly left: boolean } {
    const key = keyOf(name)
    const path = `${this.#folder}/${partialPrefix}${key}.${process.pid}-${this.#next()}`
    const left = (this.#found.get(key) ?? []).some(before => tryRename(join(this.#folder, before), path))
    this.#found.delete(key)
    return { path, left }
  }

  /** 8 hex digits, different at each call. */
  #next(): string {
    this.#count = (this.#count + 1) % 2 ** 32
    return this.#count.toString(16).padStart(8, '0')
  }

  /** Releases `path` from an earlier `claim` for a later download of `name`; deletes it if it is empty. */
  release(name: string, path: string): void {
    const key = keyOf(name)
    if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) === 0) rmSync(path, { force: true })
    else {
      renameSync(path, join(this.#folder, partialPrefix + key))
      this.#found.set(key, [partialPrefix + key])
    }
  }
}

const keyOf = (name: string): string => hash('sha256', name).slice(0, 32)

function namesIn(folder: string): string[] {
  return readdirSync(folder).filter(name => name.startsWith(partialPrefix))
}

function tryRename(from: string, to: string): boolean {
  try {
    renameSync(from, to)
    return true
  } catch {
    return false // another process has claimed it
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}

/** A different file with this name exists. */
export class FileExistsError extends Problem {
  constructor(name: string) {
    super(`${name} already exists locally and differs`, 'Rename it, or replace it: download --force.')
    this.name = 'FileExistsError'
  }
}

const isFolderError = (name: string): Problem =>
  new Problem(`${name} is a folder here`, 'Rename the folder, or download into another folder.')

/** Path in `folder` for a name from a server or a user, never outside it. Throws if the name is invalid. */
export const targetOf = (folder: string, name: string): string => `${folder}/${checkName(name)}`

/** Type of the existing file at a path. Never follows links. */
function fileTypeAt(path: string): 'nothing' | 'file' | 'folder' | 'other' {
  const stats = lstatSync(path, { throwIfNoEntry: false })
  if (stats === undefined) return 'nothing'
  return stats.isFile() ? 'file' : stats.isDirectory() ? 'folder' : 'other'
}

/** Renames a finished download; replaces an existing file only on request. Throws `FileExistsError`. */
export function commitDownload(partialPath: string, target: string, name: string, replace: boolean): void {
  if (!replace && tryLink(partialPath, target, name)) {
    unlinkSync(partialPath)
    return
  }
  const existingType = fileTypeAt(target)
  if (existingType === 'folder') throw isFolderError(name)
  if (existingType !== 'nothing' && !replace) throw new FileExistsError(name)
  renameSync(partialPath, target)
}

/** Creates a hard link, which fails atomically if the name exists. False if the file system has no links. */
function tryLink(partialPath: string, target: string, name: string): boolean {
  try {
    linkSync(partialPath, target)
    return true
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'EEXIST') throw fileTypeAt(target) === 'folder' ? isFolderError(name) : new FileExistsError(name)
    if (code === 'EPERM' || code === 'ENOTSUP' || code === 'EOPNOTSUPP' || code === 'ENOSYS') return false
    throw problemOf(error, name)
  }
}

/** Size and hash of the file; more data can be added to the hash. */
async function hashOf(file: FileHandle, signal: AbortSignal): Promise<{ size: number; hash: Hash }> {
  const hash = createHash('sha256')
  const size = await readStart(file.fd, Number.POSITIVE_INFINITY, piece => {
    if (signal.aborted) throw new FileManagerError('cancelled', 'the download was cancelled')
    hash.update(piece)
  })
  return { size, hash }
}

/** Opens a regular file for reading, never through a link. */
const openLocalFile = (path: string): Promise<FileHandle> =>
  open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
