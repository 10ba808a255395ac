import { createSecureServer, type Http2SecureServer, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { bindPort } from '../../../engine/connection/testing/port.ts'
import { createCaCertificate, createServerCertificate } from '../../../engine/pki/x509.ts'
import type { Endpoint } from '../transport.ts'

/** A request to the API server, and its response. */
export interface Exchange {
  readonly request: string
  readonly status?: number
  readonly body?: unknown
  /** A custom handler that replaces the response. */
  readonly handler?: (stream: ServerHttp2Stream) => void
}

const authority = await createCaCertificate('test', 1)
const identity = await createServerCertificate(authority, ['kubernetes'], 1)

/** Returns the body of an error response. */
export const refusal = (code: number, reason: string, message = 'no') => {
  return { kind: 'Status', status: 'Failure', reason, code, message }
}

/** An API server with real TLS and a fixed list of requests. It cuts off unexpected requests, and records them. */
export class ScriptedServer {
  /** Expected requests; identical requests are answered in order. */
  readonly script: Exchange[] = []
  readonly unexpected: string[] = []
  readonly #server: Http2SecureServer

  private constructor() {
    this.#server = createSecureServer({ cert: identity.certificate, key: identity.key })
    this.#server.on('stream', (stream: ServerHttp2Stream, headers) =>
      this.#respond(stream, `${headers[':method']} ${headers[':path']}`),
    )
  }

  static async start(): Promise<ScriptedServer> {
    const server = new ScriptedServer()
    await bindPort(server.#server)
    return server
  }

  /** Endpoint to connect to, trusting the server's own CA unless another is given. */
  endpoint(ca = authority.certificate): Endpoint {
    const { port } = this.#server.address() as AddressInfo
    const { certificate: cert, key } = identity
    return { host: '127.0.0.1', port, serverName: 'kubernetes', ca, cert, key }
  }

  async close(): Promise<void> {
    await new Promise(resolve => this.#server.close(resolve))
  }

  #respond(stream: ServerHttp2Stream, request: string): void {
    const at = this.script.findIndex(exchange => exchange.request === request)
    if (at < 0) {
      this.unexpected.push(request)
      stream.close()
      return
    }
    stream.on('error', () => undefined) // a test may break the connection on purpose
    const { status = 200, body = {}, handler } = this.script.splice(at, 1)[0] as Exchange
    if (handler) handler(stream)
    else {
      stream.respond({ ':status': status, 'content-type': 'application/json' })
      stream.end(JSON.stringify(body))
    }
  }
}
