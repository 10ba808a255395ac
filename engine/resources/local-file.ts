/** A file on this machine as the source of an upload. Only its checksum stays in memory. */
import { createHash } from 'node:crypto'
import { closeSync, openSync, readSync, type Stats, statSync } from 'node:fs'
import { isSecretFile, maxSecretBytes } from '../archive/secret-files.ts'
import type { UploadSource } from '../connection/connection.ts'
import { sendBytes } from '../connection/upload.ts'
import { AndamioError } from '../errors.ts'
import type { Source } from './modes.ts'

type LocalSource = UploadSource & Source & { readonly isSecret: boolean }

/** A role is evaluated several times for each host, but an unchanged file is hashed once. */
const known = new Map<string, LocalFile>()

/** A file that is younger may change again without a new timestamp: some file systems count in two seconds. */
const settledMilliseconds = 2000

/** `name` is its path from the root of the folder that is uploaded. */
export function readLocalFile(path: string, name: string): LocalSource {
  const stats = statSync(path)
  const earlier = known.get(`${path}\0${name}`)
  if (earlier?.isDescribedBy(stats)) return earlier
  const isSettled = Date.now() - stats.ctimeMs > settledMilliseconds
  const file = new LocalFile(path, name, stats)
  if (isSettled) known.set(`${path}\0${name}`, file)
  return file
}

const hashBuffer = Buffer.allocUnsafe(maxSecretBytes)

class LocalFile implements LocalSource {
  readonly size: number = 0
  readonly sha256: string
  readonly isExecutable: boolean
  readonly isPrivate: boolean
  readonly isSecret: boolean
  readonly #path: string
  readonly #inode: number
  readonly #changedAt: number

  constructor(path: string, name: string, { ino, ctimeMs, mode }: Stats) {
    this.#path = path
    this.#inode = ino
    this.#changedAt = ctimeMs
    this.isExecutable = (mode & 0o100) !== 0
    const [hash, descriptor] = [createHash('sha256'), openSync(path, 'r')]
    try {
      for (let length = readSync(descriptor, hashBuffer); length > 0; length = readSync(descriptor, hashBuffer)) {
        hash.update(hashBuffer.subarray(0, length))
        this.size += length
      }
    } finally {
      closeSync(descriptor)
    }
    this.sha256 = hash.digest('hex')
    // A small file is read at once, so the buffer still has it.
    this.isSecret = isSecretFile(name, this.size > maxSecretBytes ? undefined : hashBuffer.subarray(0, this.size))
    this.isPrivate = (mode & 0o004) === 0
  }

  isDescribedBy({ ino, ctimeMs, size }: Stats): boolean {
    return ino === this.#inode && ctimeMs === this.#changedAt && size === this.size
  }

  /** Of a file that has only grown, this returns the version that was hashed. */
  *read(): Generator<Uint8Array> {
    const hash = createHash('sha256')
    let descriptor: number | undefined
    try {
      descriptor = openSync(this.#path, 'r')
      for (let left = this.size; left > 0;) {
        const buffer = Buffer.allocUnsafe(Math.min(left, sendBytes))
        const chunk = buffer.subarray(0, readSync(descriptor, buffer))
        if (chunk.length === 0) break
        hash.update(chunk)
        left -= chunk.length
        yield chunk
      }
    } catch (error) {
      if (!(error as NodeJS.ErrnoException).syscall) throw error
      throw sourceChanged(this.#path, (error as Error).message)
    } finally {
      if (descriptor !== undefined) closeSync(descriptor)
    }
    if (hash.digest('hex') !== this.sha256) throw sourceChanged(this.#path, 'it has another checksum than before')
  }
}

const sourceChanged = (path: string, cause: string): AndamioError =>
  new AndamioError({
    code: 'source-changed',
    message: `The local file ${path} changed during the run, so it was not uploaded`,
    cause,
    next: 'Wait until the build or editor that writes it has finished, then run the same command again.',
  })
