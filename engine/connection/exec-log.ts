import { createHash } from 'node:crypto'
import { appendFileSync, fchmodSync, fstatSync, lstatSync, openSync, rmSync } from 'node:fs'
import type { Duplex } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import { fileUnwritable } from '../errors.ts'
import { maskUrls, redact } from '../shell/redact.ts'
import {
  bytesOf,
  type Connection,
  type ExecOptions,
  type ExecResult,
  isSource,
  sizeOf,
  type UploadFile,
} from './connection.ts'

/** One line of the log: a command that has ended. */
export interface ExecEntry {
  /** Start of the command, ISO 8601. */
  readonly at: string
  readonly host: string
  /** Reads are allowed in check mode. */
  readonly purpose: 'read' | 'write'
  /** Writes only: why the command counts as a write. */
  readonly why?: string
  /** Exit status; null if the command was killed or gave no answer. */
  readonly code: number | null
  readonly seconds: number
  /** SHA-256 of `text`, to recognize the same script. */
  readonly script: string
  /** The script with secrets masked; only in the first line with this hash. */
  readonly text?: string
  /** Files that the command wrote. Other data on stdin is not logged. */
  readonly files?: readonly LoggedFile[]
}

export interface LoggedFile {
  readonly path: string
  readonly mode: string
  readonly owner: string
  readonly bytes: number
  /** Hash of the content; omitted for a file with a secret, which could be brute-forced from the hash. */
  readonly sha256?: string
}

/**
 * Starts a new log, 0600, with one JSON line for every command that runs on a host from now on. Throws
 * `file-unwritable` (exit 64).
 */
export function openExecLog(file: string): (inner: Connection) => Connection {
  const log = createLog(file)
  const knownScripts = new Set<string>()
  return inner =>
    new LoggedConnection(inner, ({ text, files, ...entry }) => {
      const shown = knownScripts.has(entry.script) ? {} : { text }
      knownScripts.add(entry.script)
      appendFileSync(log, `${JSON.stringify({ ...entry, ...shown, files })}\n`)
    })
}

/**
 * Replaces an existing file, because other users may have it open for reading. Never removes a device such as
 * /dev/stderr.
 */
function createLog(file: string): number {
  try {
    const before = lstatSync(file, { throwIfNoEntry: false })
    if (before?.isFile()) rmSync(file)
    const log = openSync(file, before && !before.isFile() ? 'a' : 'wx', 0o600)
    if (fstatSync(log).isFile()) fchmodSync(log, 0o600)
    return log
  } catch (error) {
    throw fileUnwritable(file, error)
  }
}

type FullEntry = ExecEntry & { readonly text: string }

class LoggedConnection implements Connection {
  readonly #inner: Connection
  readonly #log: (entry: FullEntry) => void

  constructor(inner: Connection, log: (entry: FullEntry) => void) {
    this.#inner = inner
    this.#log = log
  }

  get host(): string {
    return this.#inner.host
  }

  get roundTrips(): number {
    return this.#inner.roundTrips
  }

  async exec(command: string, options: ExecOptions): Promise<ExecResult> {
    const byStdin =
      /^sh -[a-z]*s$/.test(command) && (typeof options.stdin === 'string' || options.stdin instanceof Uint8Array)
    const script = byStdin
      ? Buffer.from(options.stdin as string | Uint8Array).toString('utf8')
      : (options.script ?? command)
    const [at, began] = [new Date().toISOString(), performance.now()]
    let code: number | null = null
    try {
      const result = await this.#inner.exec(command, options)
      code = result.code
      return result
    } finally {
      const seconds = Math.round(performance.now() - began) / 1000
      const text = maskUrls(redact(options.nonce === undefined ? script : script.replaceAll(options.nonce, 'NONCE')))
      this.#log({
        at,
        host: this.host,
        ...(options.reads ? { purpose: 'read' } : { purpose: 'write', why: 'it may change the host' }),
        code,
        seconds,
        script: createHash('sha256').update(text).digest('hex'),
        text,
        ...(options.files ? { files: await Promise.all(options.files.map(describeFile)) } : {}),
      })
    }
  }

  forward(address: string, port: number): Promise<Duplex> {
    return this.#inner.forward(address, port)
  }

  close(): Promise<void> {
    return this.#inner.close()
  }
}

/** Larger files have no secrets: archives, programs, images. */
const maxSecretBytes = 1024 * 1024
const chunkBytes = 4 * 1024 * 1024

function mayHaveSecret(content: UploadFile['content']): boolean {
  try {
    const text = Buffer.from(bytesOf(content)).toString('utf8')
    return redact(text) !== text
  } catch {
    // Its source has changed, so the content that was sent is not known.
    return true
  }
}

async function describeFile({ path, mode, owner, content }: UploadFile): Promise<LoggedFile> {
  const file = { path, mode, owner, bytes: sizeOf(content) }
  if (file.bytes <= maxSecretBytes && mayHaveSecret(content)) return file
  if (isSource(content)) return { ...file, sha256: content.sha256 }
  const bytes = bytesOf(content)
  const hash = createHash('sha256')
  for (let at = 0; at < bytes.length; at += chunkBytes) {
    hash.update(bytes.subarray(at, at + chunkBytes))
    await setImmediate() // do not block the responses of other hosts
  }
  return { ...file, sha256: hash.digest('hex') }
}
