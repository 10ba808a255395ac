import { type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http'
import { request as requestByTls } from 'node:https'
import { isIP } from 'node:net'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { connect as connectTls } from 'node:tls'
import { unlessAborted, withTimeout } from '../../engine/connection/failures.ts'
import { waitForResponse } from '../../engine/connection/http-response.ts'
import type { Run } from '../../engine/play/run.ts'
import { NoResponse, until, type WaitingRun } from './cluster-reader.ts'

/** How to reach the host of a URL. */
export interface Way {
  /** IP address of the URL's host, so that its name needs no resolution. */
  readonly address?: string
  /** Certificate of the authority that signed the host's, PEM. */
  readonly ca?: string
}

interface HttpOptions extends Way {
  readonly headers?: OutgoingHttpHeaders
  /** Accepts any certificate. Only for a request without credentials. */
  readonly insecure?: boolean
  /** Sent in chunks, as fast as the peer reads them. */
  readonly body?: Iterable<Buffer>
  /** Limit for the whole exchange, including the answer's body. */
  readonly limitMs: number
  readonly run: Pick<Run, 'ports' | 'signal'>
}

/**
 * Sends a request on a new connection, so that a Service forwards each one independently. The check fails if there is
 * no answer. The caller must read or destroy the answer's body.
 */
export async function sendRequest(
  method: 'GET' | 'POST' | 'PUT' | 'DELETE',
  url: string,
  { headers = {}, body, limitMs, run, ca, address, insecure }: HttpOptions,
): Promise<IncomingMessage> {
  const limit = withTimeout(run.signal, limitMs)
  const { protocol, hostname, port } = new URL(url)
  const host = hostname.replace(/^\[|\]$/g, '')
  const secure = protocol === 'https:'
  const defaultPort = secure ? 443 : 80
  try {
    const connecting = run.ports.connect(address ?? host, Number(port || defaultPort))
    const socket = await unlessAborted(limit, connecting, late => late.destroy())
    const createConnection = () =>
      secure
        ? connectTls({ socket, host, ca, servername: isIP(host) ? undefined : host, rejectUnauthorized: !insecure })
        : socket
    const send = secure ? requestByTls : request
    const question = send(url, { method, headers, defaultPort, createConnection, signal: limit })
    if (body) pipeline(Readable.from(body), question).catch(() => undefined)
    else question.end()
    return await waitForResponse(question)
  } catch (error) {
    throw new NoResponse(`${method} ${url}: ${reason(error, limit)}`)
  }
}

/** Like `sendRequest`, but returns the whole answer. */
export async function requestText(
  ...request: Parameters<typeof sendRequest>
): Promise<{ status: number; text: string }> {
  const response = await sendRequest(...request)
  return { status: response.statusCode ?? 0, text: Buffer.concat(await response.toArray()).toString() }
}

/** The beginning of an answer's text. */
export async function readBodyPrefix(response: IncomingMessage): Promise<string> {
  let words = ''
  for await (const chunk of response) if (words.length < 500) words += chunk
  return words.slice(0, 500).trim()
}

/** The signal has the reason for the abort; the error does not. */
export function reason(error: unknown, limit?: AbortSignal): string {
  if (limit?.aborted) return (limit.reason as Error).message
  const { message, code } = error as NodeJS.ErrnoException
  return message || code || String(error)
}

/** Seconds until every node forwards a new NodePort: busy nodes take a while to apply the rules of a new Service. */
export const settleSeconds = 60

/** The check fails with the last error if a node has not answered successfully by then. */
export async function untilAllRespond(
  run: WaitingRun & Pick<Run, 'ports'>,
  urls: readonly string[],
  limitSeconds: number,
): Promise<void> {
  await until(run, 'the NodePort on every node', limitSeconds, async () => {
    const silent = await Promise.all(urls.map(url => trouble(url, run)))
    return silent.filter(words => words !== undefined).join(', ') || true
  })
}

/** Describes why a request failed; undefined if it succeeded. */
async function trouble(url: string, run: HttpOptions['run']): Promise<string | undefined> {
  try {
    const response = await sendRequest('GET', url, { limitMs: 20_000, run })
    const words = await readBodyPrefix(response)
    return response.statusCode === 200 ? undefined : `GET ${url}: ${response.statusCode} ${words}`
  } catch (error) {
    return (error as Error).message
  }
}
