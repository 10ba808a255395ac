import { type FileHandle, open, stat } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { dirname } from 'node:path'
import pRetry, { AbortError } from 'p-retry'
import { httpStream } from '../../engine/connection/http-get.ts'
import { explainRequestError, isConfigurationError } from '../../engine/connection/proxy.ts'
import { AndamioError } from '../../engine/errors.ts'
import { megabytes } from '../../engine/report/text.ts'
import { freeBytesAt } from '../../engine/state/free-space.ts'
import type { BuildOptions } from '../build-step.ts'
import { manifestName } from './format.ts'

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

/** Returns the URL without its credentials and query, which may hold a signature. */
export function printableUrl(url: string): string {
  const { origin, pathname } = new URL(url)
  return origin + pathname
}

/**
 * Downloads a mirror archive, or resumes a partial download in `file`. Received data is kept on failure.
 * Throws `mirror-archive-unreadable` and `disk-full`.
 */
export async function downloadArchive(
  url: string,
  file: string,
  { emit, signal }: BuildOptions,
  limits = defaultLimits,
): Promise<void> {
  const began = performance.now()
  const report = (fields: object) =>
    emit({ type: 'progress', task: 'Downloading the mirror', seconds: (performance.now() - began) / 1000, ...fields })
  report({ detail: printableUrl(url) })
  let largestSize = await sizeOf(file)
  /** Returns false if it failed after new bytes had arrived, which resets the attempt counter. */
  const attempt = async (): Promise<boolean> => {
    try {
      await downloadRest(url, file, signal, limits.silenceSeconds, report)
      return true
    } catch (error) {
      signal.throwIfAborted()
      if (error instanceof AndamioError) throw new AbortError(error)
      const { code = '', message } = error as NodeJS.ErrnoException
      if (['ENOSPC', 'EDQUOT'].includes(code)) throw new AbortError(diskFull(file, message))
      if (isConfigurationError(error))
        throw new AbortError(downloadError(url, message, explainRequestError(error).next))
      const size = await sizeOf(file)
      if (size <= largestSize) throw downloadError(url, message || code, resumeAdvice)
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
    for (let isComplete = false; !isComplete; ) isComplete = await pRetry(attempt, retrying)
    report({ ended: 'ok' })
  } catch (error) {
    report({ ended: 'failed' })
    throw error
  }
}

/** One request. Throws an `AndamioError` if a retry would fail in the same way. */
async function downloadRest(
  url: string,
  file: string,
  signal: AbortSignal,
  silenceSeconds: number,
  report: (fields: object) => void,
): Promise<void> {
  const existingBytes = await sizeOf(file)
  const stalled = new AbortController()
  const idleTimer = setTimeout(() => stalled.abort(), silenceSeconds * 1000)
  let response: IncomingMessage | undefined
  let output: FileHandle | undefined
  try {
    const range = existingBytes > 0 ? `bytes=${existingBytes}-` : undefined
    response = await httpStream(url, AbortSignal.any([signal, stalled.signal]), { range })
    // 416: the file is already complete.
    if (existingBytes > 0 && response.statusCode === 416) return
    const start = findStart(url, response, existingBytes)
    const length = Number(response.headers['content-length'] ?? 0)
    await requireFreeSpace(file, start + length - existingBytes)
    const count = createProgressCounter(start, length, report)
    for await (const chunk of response as AsyncIterable<Buffer>) {
      // A captive portal's login page must not overwrite the partial download.
      if (!output && start === 0 && !isArchiveStart(chunk)) throw notAnArchive(url, response)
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

/** Position of the response's first byte in the archive. A server may ignore the range, and send everything. */
function findStart(url: string, { statusCode: status = 0, headers }: IncomingMessage, existingBytes: number): number {
  if (status === 200) return 0
  if (status === 206 && headers['content-range']?.startsWith(`bytes ${existingBytes}-`)) return existingBytes
  const cause = `HTTP status ${status}`
  if (status === 511) throw downloadError(url, cause, loginAdvice)
  if (status >= 500 || status === 408 || status === 429) throw new Error(cause)
  throw downloadError(url, cause, `Correct mirror.archive in the inventory: it must not need a login. ${buildAdvice}`)
}

/** A tar file begins with the name of its first member. */
const isArchiveStart = (chunk: Buffer): boolean =>
  manifestName.startsWith(chunk.toString('latin1', 0, manifestName.length))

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

const sizeOf = (file: string): Promise<number> =>
  stat(file).then(
    ({ size }) => size,
    () => 0,
  )

async function requireFreeSpace(file: string, bytes: number): Promise<void> {
  const free = await freeBytesAt(file)
  if (bytes > free) throw diskFull(file, `it needs ${megabytes(bytes)}, and ${megabytes(free)} are free`)
}

export const buildAdvice = 'To compile the mirror instead, remove `mirror` from the inventory.'
const resumeAdvice = `Check the network and its login page, if it has one, and run the same command again: the download resumes. ${buildAdvice}`
const loginAdvice =
  'If this network has a login page, log in with a browser and run the same command again. ' +
  'Otherwise, set mirror.archive in the inventory to the direct URL of the file, not of a download page.'

const downloadError = (url: string, cause: string, next: string): AndamioError =>
  new AndamioError({
    code: 'mirror-archive-unreadable',
    message: 'Cannot download the mirror archive',
    place: printableUrl(url),
    cause,
    next,
  })

const notAnArchive = (url: string, { headers }: IncomingMessage): AndamioError =>
  downloadError(
    url,
    `the response is ${headers['content-type'] ?? 'something else'}, not a mirror archive`,
    loginAdvice,
  )

const diskFull = (file: string, cause: string): AndamioError =>
  new AndamioError({
    code: 'disk-full',
    message: 'The mirror archive does not fit on this disk',
    place: dirname(file),
    cause,
    next: 'Free some space there, and run the same command again: the download resumes.',
  })
