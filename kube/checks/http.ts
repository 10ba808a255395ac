import { type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http'
import { request as requestByTls } from 'node:https'
import { isIP } from 'node:net'
import { type Duplex, Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { unlessAborted, withTimeout } from '../../engine/connection/failures.ts'
import { waitForResponse } from '../../engine/connection/http-response.ts'
import { startTls } from '../../engine/connection/start-tls.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { NoResponse, until, type WaitingRun } from './cluster-reader.ts'

/** How to reach the host of a URL. */
export interface ConnectOptions {
  /** IP address of the URL's host, so that its name needs no resolution. */
  readonly address?: string
  /** The CA that signed the host's certificate, PEM. */
  readonly ca?: string
}

export interface HttpOptions extends ConnectOptions {
  /** Opens the connection for a port of the URL, in place of a connection to its host. */
  readonly connect?: (port: number) => Promise<Duplex>
  readonly headers?: OutgoingHttpHeaders
  /** Accepts any certificate. Only for a request without credentials. */
  readonly insecure?: boolean
  /** Sent in chunks, as fast as the peer reads them. */
  readonly body?: Iterable<Buffer>
  /** Timeout for the whole request, including the response body. */
  readonly limitMs: number
  readonly run: Pick<Run, 'ports' | 'signal'>
}

/**
 * Sends a request on a new connection, so that a Service forwards each one independently. The check fails if there is
 * no response. The caller must read or destroy the response body.
 */
export async function sendRequest(
  method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE',
  url: string,
  { headers = {}, body, limitMs, run, ca, address, insecure, connect }: HttpOptions,
): Promise<IncomingMessage> {
  const timeout = withTimeout(run.signal, limitMs)
  const { protocol, hostname, port } = new URL(url)
  const host = hostname.replace(/^\[|\]$/g, '')
  const secure = protocol === 'https:'
  const defaultPort = secure ? 443 : 80
  try {
    const portNumber = Number(port || defaultPort)
    const connecting = connect ? connect(portNumber) : run.ports.connect(address ?? host, portNumber)
    const socket = await unlessAborted(timeout, connecting, late => late.destroy())
    const createConnection = () =>
      secure
        ? startTls({ socket, host, ca, servername: isIP(host) ? undefined : host, rejectUnauthorized: !insecure })
        : socket
    const send = secure ? requestByTls : request
    const outgoing = send(url, { method, headers, defaultPort, createConnection, signal: timeout })
    if (body) pipeline(Readable.from(body), outgoing).catch(() => undefined)
    else outgoing.end()
    return await waitForResponse(outgoing)
  } catch (error) {
    throw new NoResponse(`${method} ${url}: ${describeRequestError(error, timeout)}`)
  }
}

/** Like `sendRequest`, but returns the whole response. */
export async function requestText(
  ...request: Parameters<typeof sendRequest>
): Promise<{ status: number; text: string }> {
  const response = await sendRequest(...request)
  return { status: response.statusCode ?? 0, text: Buffer.concat(await response.toArray()).toString() }
}

/** Throws unless a NodePort responds, with any status. Requests a path that no application would act on. */
export async function requestNodePort(run: Run, node: string, port: number): Promise<void> {
  const url = `http://${run.ports.addressOf(node)}:${port}/.andamio`
  const response = await sendRequest('GET', url, { limitMs: 10_000, run })
  response.destroy()
}

/** The beginning of a response body. */
export async function readBodyPrefix(response: IncomingMessage): Promise<string> {
  let text = ''
  for await (const chunk of response) if (text.length < 500) text += chunk
  return text.slice(0, 500).trim()
}

/** The signal has the reason for the abort; the error does not. */
export function describeRequestError(error: unknown, timeout?: AbortSignal): string {
  if (timeout?.aborted) return (timeout.reason as Error).message
  const { message, code } = error as NodeJS.ErrnoException
  return message || code || String(error)
}

/** Seconds until every node forwards a new NodePort: busy nodes take a while to apply the rules of a new Service. */
export const settleSeconds = 60

/** The check fails with the last error if a node has not answered successfully within `limitSeconds`. */
export async function untilAllRespond(
  run: WaitingRun & Pick<Run, 'ports'>,
  urls: readonly string[],
  limitSeconds: number,
): Promise<void> {
  await until(run, 'the NodePort on every node', limitSeconds, async () => {
    const failures = await Promise.all(urls.map(url => findRequestFailure(url, run)))
    return failures.filter(text => text !== undefined).join(', ') || true
  })
}

/** Describes why a request failed; undefined if it succeeded. */
async function findRequestFailure(url: string, run: HttpOptions['run']): Promise<string | undefined> {
  try {
    const response = await sendRequest('GET', url, { limitMs: 20_000, run })
    const text = await readBodyPrefix(response)
    return response.statusCode === 200 ? undefined : `GET ${url}: ${response.statusCode} ${text}`
  } catch (error) {
    return (error as Error).message
  }
}
