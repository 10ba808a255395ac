/** A file on this machine as the source of an upload. Only its checksum stays in memory. */
import { createHash, hash } from 'node:crypto'
import { accessSync, closeSync, constants, openSync, readSync, type Stats, statSync } from 'node:fs'
import { isSecretFile, maxSecretBytes } from '../archive/secret-files.ts'
import type { UploadSource } from '../connection/connection.ts'
import { sendBytes } from '../connection/upload.ts'
import { AndamioError } from '../errors.ts'
import type { Source } from './modes.ts'

export type LocalSource = UploadSource & Source & { readonly isSecret: boolean }

/** A role is evaluated several times for each host, but an unchanged file is hashed once. */
const known = new Map<string, LocalFile>()

/** A file that is younger may change again without a new timestamp: some file systems count in two seconds. */
const settledMilliseconds = 2000

/**
 * `name` is its path from the root of the folder that is uploaded. The file is hashed while the run waits for its host,
 * or when its checksum is first needed.
 */
export function readLocalFile(path: string, name: string): LocalSource {
  const stats = statSync(path)
  const earlier = known.get(`${path}\0${name}`)
  if (earlier?.isDescribedBy(stats)) return earlier
  const file = new LocalFile(path, name, stats)
  if (Date.now() - stats.ctimeMs > settledMilliseconds) known.set(`${path}\0${name}`, file)
  // It may be unreadable, which is an error of the role that names it.
  if (file.isPrivate) accessSync(path, constants.R_OK)
  if (waiting.push(file) === 1) setImmediate(hashWaiting)
  return file
}

const waiting: LocalFile[] = []

/** A login takes several messages, and each waits for the end of a slice. */
const sliceMilliseconds = 2

function hashWaiting(): void {
  const end = performance.now() + sliceMilliseconds
  while (waiting.length > 0 && performance.now() < end)
    try {
      waiting.pop()?.digest()
    } catch {
      // The next call of digest() reads the file again, and reports the error.
    }
  if (waiting.length > 0) setImmediate(hashWaiting)
}

interface Digest {
  readonly size: number
  readonly sha256: string
  readonly isSecret: boolean
}

const hashBuffer = Buffer.allocUnsafe(maxSecretBytes + 1)

function digestOf(path: string, name: string): Digest {
  const descriptor = openSync(path, 'r')
  const readChunk = (): Buffer => {
    let [length, count] = [0, 0]
    do {
      count = readSync(descriptor, hashBuffer, length, hashBuffer.length - length, null)
      length += count
    } while (count > 0 && length < hashBuffer.length)
    return hashBuffer.subarray(0, length)
  }
  try {
    let chunk = readChunk()
    if (chunk.length <= maxSecretBytes)
      return { size: chunk.length, sha256: hash('sha256', chunk), isSecret: isSecretFile(name, chunk) }
    const sum = createHash('sha256')
    let size = 0
    for (; chunk.length > 0; chunk = readChunk()) {
      sum.update(chunk)
      size += chunk.length
    }
    return { size, sha256: sum.digest('hex'), isSecret: isSecretFile(name, undefined) }
  } finally {
    closeSync(descriptor)
  }
}

class LocalFile implements LocalSource {
  readonly isExecutable: boolean
  readonly isPrivate: boolean
  readonly #path: string
  readonly #name: string
  readonly #inode: number
  readonly #changedAt: number
  readonly #listedSize: number
  #digest: Digest | undefined

  constructor(path: string, name: string, { ino, ctimeMs, mode, size }: Stats) {
    this.#path = path
    this.#name = name
    this.#inode = ino
    this.#changedAt = ctimeMs
    this.#listedSize = size
    this.isExecutable = (mode & 0o100) !== 0
    this.isPrivate = (mode & 0o004) === 0
  }

  digest(): Digest {
    try {
      this.#digest ??= digestOf(this.#path, this.#name)
      return this.#digest
    } catch (error) {
      if (!(error as NodeJS.ErrnoException).syscall) throw error
      throw sourceChanged(this.#path, (error as Error).message)
    }
  }

  /** Hashes nothing. Once there is a checksum, this is the size that belongs to it. */
  get size(): number {
    return this.#digest?.size ?? this.#listedSize
  }

  get sha256(): string {
    return this.digest().sha256
  }

  get isSecret(): boolean {
    return this.digest().isSecret
  }

  isDescribedBy({ ino, ctimeMs, size }: Stats): boolean {
    return ino === this.#inode && ctimeMs === this.#changedAt && size === this.size
  }

  /** Of a file that has only grown, this returns the version that was hashed. */
  *read(): Generator<Uint8Array> {
    const [{ size, sha256 }, sum] = [this.digest(), createHash('sha256')]
    let descriptor: number | undefined
    try {
      descriptor = openSync(this.#path, 'r')
      for (let left = size; left > 0;) {
        const buffer = Buffer.allocUnsafe(Math.min(left, sendBytes))
        const chunk = buffer.subarray(0, readSync(descriptor, buffer))
        if (chunk.length === 0) break
        sum.update(chunk)
        left -= chunk.length
        yield chunk
      }
    } catch (error) {
      if (!(error as NodeJS.ErrnoException).syscall) throw error
      throw sourceChanged(this.#path, (error as Error).message)
    } finally {
      if (descriptor !== undefined) closeSync(descriptor)
    }
    if (sum.digest('hex') !== sha256) throw sourceChanged(this.#path, 'it has another checksum than before')
  }
}

const sourceChanged = (path: string, cause: string): AndamioError =>
  new AndamioError({
    code: 'source-changed',
    message: `The local file ${path} changed during the run, so it was not uploaded`,
    cause,
    next: 'Wait until the build or editor that writes it has finished, then run the same command again.',
  })
