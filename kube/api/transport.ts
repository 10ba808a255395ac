import { once } from 'node:events'
import { type ClientHttp2Session, connect, constants, type IncomingHttpHeaders } from 'node:http2'
import type { Duplex, Readable } from 'node:stream'
import { connect as secure } from 'node:tls'
import { openWithTimeout } from '../../engine/connection/failures.ts'
import { megabytes } from '../../engine/report/text.ts'

/** Address of the API, and the certificates for both sides. */
export interface Endpoint {
  readonly host: string
  readonly port: number
  /** Name that the server's certificate must contain, at any address. */
  readonly serverName: string
  /** PEM. */
  readonly ca: string
  readonly cert: string
  readonly key: string
  /** Sent with every request; `cert` and `key` may then be empty. */
  readonly token?: string | undefined
  /** The next connection may reach another server, so the connection is dropped after a 5xx response. */
  readonly hasPeers?: boolean
}

export interface TransportRequest {
  readonly method: 'GET' | 'POST' | 'PATCH' | 'DELETE'
  /** Including the query. */
  readonly path: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
  readonly timeoutSeconds: number
}

export interface TransportResponse {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

/** Responses are kept in memory. A list of 5,000 pods is about half this size. */
const maxResponseBytes = 100e6

export class ResponseTooLarge extends Error {
  constructor() {
    super(`its response is larger than ${megabytes(maxResponseBytes)}`)
  }
}

/** Opens a stream to the endpoint if this machine cannot reach it directly. */
export type Tunnel = () => Promise<Duplex>

/**
 * One HTTP/2 connection to the API, opened on first use and again after a failure. Requests are multiplexed: reads that
 * start together count as one round trip.
 */
export class Transport {
  readonly endpoint: Endpoint
  roundTrips = 0
  #session: ClientHttp2Session | undefined
  #opening: Promise<ClientHttp2Session> | undefined
  #inFlight = 0
  #closed = false
  readonly #tunnel: Tunnel | undefined

  constructor(endpoint: Endpoint, tunnel?: Tunnel) {
    this.endpoint = endpoint
    this.#tunnel = tunnel
  }

  /** Rejects if there is no complete response before the timeout; accepts any status. */
  send(request: TransportRequest): Promise<TransportResponse> {
    if (this.#inFlight++ === 0) this.roundTrips++
    return this.#exchange(request).finally(() => this.#inFlight--)
  }

  /** A GET whose body may never end. The timeout is for the headers. */
  async stream(path: string, timeoutSeconds = 30): Promise<{ readonly status: number; readonly body: Readable }> {
    const session = await this.#connect({ method: 'GET', path, timeoutSeconds })
    const body = session.request({ ...this.#authorization(), ':path': path })
    const [headers] = await once(body, 'response', { signal: AbortSignal.timeout(timeoutSeconds * 1000) })
    return { status: Number(headers[':status']), body }
  }

  #authorization(): { readonly authorization?: string } {
    const { token } = this.endpoint
    return token === undefined ? {} : { authorization: `Bearer ${token}` }
  }

  async #exchange(request: TransportRequest): Promise<TransportResponse> {
    const session = await this.#connect(request)
    const response = await this.#exchangeOn(session, request)
    if (response.status >= 500 && this.endpoint.hasPeers) this.#drop(session, false)
    return response
  }

  #connect(request: TransportRequest): ClientHttp2Session | Promise<ClientHttp2Session> {
    return this.#activeSession() ?? (this.#tunnel ? this.#openTunnel(this.#tunnel, request) : this.#open())
  }

  #exchangeOn(
    session: ClientHttp2Session,
    { method, path, headers, body, timeoutSeconds }: TransportRequest,
  ): Promise<TransportResponse> {
    return new Promise((resolve, reject) => {
      const stream = session.request(
        { ...headers, ...this.#authorization(), ':method': method, ':path': path },
        { endStream: body === undefined },
      )
      const timer = setTimeout(() => {
        reject(new Error(`no answer within ${timeoutSeconds} s`))
        // A peer that vanished does not close the connection: the next request opens a new one.
        this.#drop(session)
      }, timeoutSeconds * 1000)
      const fail = (error: Error): void => {
        clearTimeout(timer)
        // A stream that ends with its connection has a useless error; use the connection's error.
        reject(error.cause instanceof Error ? error.cause : error)
      }
      session.once('error', fail)
      const chunks: Buffer[] = []
      let response: IncomingHttpHeaders = {}
      stream.on('response', received => {
        response = received
      })
      let ended = false
      let bytes = 0
      stream.on('data', (chunk: Buffer) => {
        chunks.push(chunk)
        bytes += chunk.length
        if (bytes > maxResponseBytes) stream.destroy(new ResponseTooLarge())
      })
      stream.on('end', () => {
        // 'end' is also emitted if the connection fails: the response is complete only if the connection is still open.
        ended = !stream.destroyed
      })
      stream.on('error', fail)
      stream.on('close', () => {
        session.off('error', fail)
        const status = Number(response[constants.HTTP2_HEADER_STATUS])
        if (!ended || stream.rstCode !== constants.NGHTTP2_NO_ERROR || !status)
          return fail(Object.assign(new Error('the connection was cut'), { code: 'ECONNRESET' }))
        clearTimeout(timer)
        resolve({ status, headers: response, body: Buffer.concat(chunks).toString('utf8') })
      })
      if (body !== undefined) stream.end(body)
    })
  }

  #activeSession(): ClientHttp2Session | undefined {
    return this.#session && !this.#session.closed && !this.#session.destroyed ? this.#session : undefined
  }

  /** Requests that wait for the tunnel share the same one. */
  #openTunnel(tunnel: Tunnel, { timeoutSeconds }: TransportRequest): Promise<ClientHttp2Session> {
    this.#opening ??= openWithTimeout(timeoutSeconds, tunnel())
      .then(stream => {
        if (!this.#closed) return this.#open(stream)
        stream.destroy()
        throw new Error('andamio closed the connection')
      })
      .finally(() => {
        this.#opening = undefined
      })
    return this.#opening
  }

  #open(stream?: Duplex): ClientHttp2Session {
    const { host, port, serverName, ca, cert, key } = this.endpoint
    const authority = `https://${host.includes(':') ? `[${host}]` : host}:${port}`
    const tlsOptions = { ca, cert, key, servername: serverName }
    const session = connect(authority, {
      ...tlsOptions,
      ...(stream ? { createConnection: () => secure({ ...tlsOptions, socket: stream, ALPNProtocols: ['h2'] }) } : {}),
    })
    session.setMaxListeners(0) // one for each request under way
    session.on('error', () => this.#drop(session))
    session.on('goaway', () => this.#drop(session, false))
    session.on('close', () => stream?.destroy())
    this.#session = session
    return session
  }

  /** Lets no further request use the session; unless `abortsRequests` is false, requests in progress are aborted. */
  #drop(session: ClientHttp2Session, abortsRequests = true): void {
    if (this.#session === session) this.#session = undefined
    if (abortsRequests) session.destroy()
    else session.close()
  }

  close(): void {
    this.#closed = true
    if (this.#session) this.#drop(this.#session)
  }
}
