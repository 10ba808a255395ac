// Large downloads, with progress and resumption.
import { type FileHandle, open, stat } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { dirname } from 'node:path'
import pRetry, { AbortError } from 'p-retry'
import { AndamioError } from '../errors.ts'
import type { Emit } from '../report/events.ts'
import { megabytes } from '../report/text.ts'
import { freeBytesAt } from '../state/free-space.ts'
import { httpStream } from './http-get.ts'
import { explainRequestError, isConfigurationError } from './proxy.ts'

/** There is no overall timeout: a download over a slow connection takes long but still makes progress. */
const defaultLimits = {
  /** Idle timeout, after which the download reconnects: for example after a laptop's sleep. */
  silenceSeconds: 60,
  /** Maximum number of consecutive attempts that receive no new data. */
  attempts: 5,
  /** Base delay between attempts; doubles after each attempt without new data. */
  pauseSeconds: 1,
}

export type DownloadLimits = typeof defaultLimits

export interface Download {
  readonly url: string
  /** May hold the first bytes already. */
  readonly file: string
  /** The kind of file, for messages: `mirror archive`. */
  readonly what: string
  /** The title of its progress line. */
  readonly task: string
  /** The first bytes of such a file, as Latin-1. They tell it from a login page. */
  readonly magic: string
  readonly authorization?: string | undefined
  readonly maxBytes?: number
  /** The error's code, and its advice for each kind of failure. */
  readonly code: string
  readonly advice?: Readonly<Record<'network' | 'login' | 'refused', string>>
}

/** Returns the URL without its credentials and query, which may hold a signature. */
export function printableUrl(url: string): string {
  const { origin, pathname } = new URL(url)
  return origin + pathname
}

/** Downloads a file, or the rest of it. Received data is kept on failure. Throws `download.code` and `disk-full`. */
export async function downloadFile(
  download: Download,
  { emit, signal }: { readonly emit: Emit; readonly signal: AbortSignal },
  limits = defaultLimits,
): Promise<void> {
  const { url, file, task, advice } = download
  const began = performance.now()
  const report = (fields: object) =>
    emit({ type: 'progress', task, seconds: (performance.now() - began) / 1000, ...fields })
  report({ detail: printableUrl(url) })
  let largestSize = await sizeOf(file)
  /** Returns false if it failed after new bytes had arrived, which resets the attempt counter. */
  const attempt = async (): Promise<boolean> => {
    try {
      await downloadRest(download, signal, limits, report)
      return true
    } catch (error) {
      signal.throwIfAborted()
      if (error instanceof AndamioError) throw new AbortError(error)
      const { code = '', message } = error as NodeJS.ErrnoException
      if (['ENOSPC', 'EDQUOT'].includes(code)) throw new AbortError(diskFull(download, message))
      if (isConfigurationError(error))
        throw new AbortError(downloadError(download, message, explainRequestError(error).next))
      const size = await sizeOf(file)
      if (size <= largestSize) throw downloadError(download, message || code, advice?.network)
      largestSize = size
      report({ detail: `trying again: ${message || code}` })
      return false
    }
  }
  const shouldRetry = ({ error }: { error: Error }): boolean => {
    if (error instanceof AndamioError) report({ detail: `trying again: ${error.failure.cause}` })
    return error instanceof AndamioError
  }
  const retrying = { retries: limits.attempts - 1, minTimeout: 2000 * limits.pauseSeconds, signal, shouldRetry }
  try {
    for (let isComplete = false; !isComplete;) isComplete = await pRetry(attempt, retrying)
    report({ ended: 'ok' })
  } catch (error) {
    report({ ended: 'failed' })
    throw error
  }
}

/** One request. Throws an `AndamioError` if a retry would fail in the same way. */
async function downloadRest(
  download: Download,
  signal: AbortSignal,
  { attempts, silenceSeconds }: DownloadLimits,
  report: (fields: object) => void,
): Promise<void> {
  const { url, file, authorization, maxBytes = Number.POSITIVE_INFINITY } = download
  // Nothing may be awaited between the response and its first read: Node drops unread data when the connection is cut.
  const [existingBytes, freeBytes] = await Promise.all([sizeOf(file), freeBytesAt(file)])
  const stalled = new AbortController()
  const idleTimer = setTimeout(() => stalled.abort(), silenceSeconds * 1000)
  let response: IncomingMessage | undefined
  let output: FileHandle | undefined
  try {
    const range = existingBytes > 0 ? `bytes=${existingBytes}-` : undefined
    response = await httpStream(url, AbortSignal.any([signal, stalled.signal]), {
      range,
      authorization,
      hasOwnRetries: attempts > 1,
    })
    // 416: the file is already complete.
    if (existingBytes > 0 && response.statusCode === 416) return
    const start = findStart(download, response, existingBytes)
    const length = Number(response.headers['content-length'] ?? 0)
    requireFreeSpace(download, start + length - existingBytes, freeBytes)
    const count = createProgressCounter(start, length, report)
    let size = start
    for await (const chunk of response as AsyncIterable<Buffer>) {
      // A captive portal's login page must not overwrite the partial download.
      if (size === 0) checkMagic(download, chunk, response)
      size += chunk.length
      if (size > maxBytes) throw downloadError(download, `the response is larger than ${megabytes(maxBytes)}`)
      output ??= await open(file, start === 0 ? 'w' : 'a')
      await output.appendFile(chunk)
      count(chunk.length)
      idleTimer.refresh()
    }
    if (!output) throw new Error('the response is empty')
  } catch (error) {
    throw stalled.signal.aborted ? new Error(`no data for ${silenceSeconds} s`) : error
  } finally {
    clearTimeout(idleTimer)
    response?.destroy()
    await output?.close()
  }
}

/** Position of the response's first byte in the file. A server may ignore the range, and send everything. */
function findStart(
  download: Download,
  { statusCode: status = 0, headers }: IncomingMessage,
  existingBytes: number,
): number {
  if (status === 200) return 0
  if (status === 206 && headers['content-range']?.startsWith(`bytes ${existingBytes}-`)) return existingBytes
  const cause = `HTTP status ${status}`
  if (status === 511) throw downloadError(download, cause, download.advice?.login)
  if (status >= 500 || status === 408 || status === 429) throw new Error(cause)
  throw downloadError(download, cause, download.advice?.refused)
}

function checkMagic(download: Download, firstChunk: Buffer, { headers }: IncomingMessage): void {
  const { magic, what, advice } = download
  if (magic.startsWith(firstChunk.toString('latin1', 0, magic.length))) return
  throw downloadError(
    download,
    `the response is ${headers['content-type'] ?? 'something else'}, not a ${what}`,
    advice?.login,
  )
}

/** Returns a function that takes the size of each chunk, and reports at most once a second. */
function createProgressCounter(
  start: number,
  length: number,
  report: (fields: object) => void,
): (bytes: number) => void {
  const began = performance.now()
  let [received, last] = [0, began]
  return bytes => {
    received += bytes
    const now = performance.now()
    if (now - last < 1000) return
    last = now
    const minutes = Math.ceil((((length - received) / received) * (now - began)) / 60_000)
    const rest = length > 0 && { total: Math.round((start + length) / 1e6), detail: `about ${minutes} min left` }
    report({ done: Math.round((start + received) / 1e6), unit: 'MB', ...rest })
  }
}

export const sizeOf = (file: string): Promise<number> =>
  stat(file).then(
    ({ size }) => size,
    () => 0,
  )

function requireFreeSpace(download: Download, bytes: number, free: number): void {
  if (bytes > free) throw diskFull(download, `it needs ${megabytes(bytes)}, and ${megabytes(free)} are free`)
}

const downloadError = ({ code, what, url }: Download, cause: string, next?: string): AndamioError =>
  new AndamioError({
    code,
    message: `Cannot download the ${what}`,
    place: printableUrl(url),
    cause,
    ...(next && { next }),
  })

const diskFull = ({ what, file }: Download, cause: string): AndamioError =>
  new AndamioError({
    code: 'disk-full',
    message: `The ${what} does not fit on this disk`,
    place: dirname(file),
    cause,
    next: 'Free some space there, and run the same command again: the download resumes.',
  })
