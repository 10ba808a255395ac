import * as http from 'node:http'
import * as https from 'node:https'
import { isIP } from 'node:net'
import type { Duplex, Writable } from 'node:stream'
import { type ConnectionOptions, rootCertificates } from 'node:tls'
import { readChunks } from '../../engine/archive/hash-of-file.ts'
import { startTls } from '../../engine/connection/start-tls.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { Authorization, type Login } from './authorization.ts'
import type { Blob, Image } from './oci-layout.ts'

interface RegistryEndpoint {
  /** Address to connect to; the certificate is verified against `name`, because there may be several addresses. */
  readonly address: string
  readonly port: number
  readonly name: string
  /** PEM; Node's default CAs if missing. */
  readonly ca?: string
  readonly login?: Login
  /** Opens a stream to the registry, if this machine cannot reach it directly. */
  readonly tunnel?: Tunnel | undefined
  /** For a registry outside the lab. */
  readonly proxyAgent?: http.Agent | undefined
  /** Whether a push may mount blobs from the repositories of earlier ones. A token would need the scope of both. */
  readonly mountsBlobs?: boolean
}

/** A registry on a socket file: the mode of its folder protects it, so it needs neither TLS nor a password. */
interface RegistrySocket {
  readonly socket: string
  /** Aborts requests. */
  readonly signal: AbortSignal
  /** Idle timeout. Default: 30. */
  readonly idleTimeoutSeconds?: number
}

/** The registry answered with an error. */
export class RegistryError extends Error {
  readonly status: number
  /** From the Retry-After header; 0 without one. */
  readonly retryAfterSeconds: number

  constructor(what: string, { status, headers, body }: Response) {
    super(`${what}: the registry answered ${status}${body ? `: ${body.slice(0, 500).trim()}` : ''}`)
    this.status = status
    this.retryAfterSeconds = retryAfterSeconds(headers)
  }
}

interface Request {
  readonly method: string
  /** Path on the registry itself, or the full URL of another server from a Location header. */
  readonly path: string | URL
  /** Repository that the request is for, whatever its path; empty for the registry as a whole. */
  readonly repository: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: { readonly content: Buffer } | Blob
  readonly onSent?: OnSent | undefined
}

/** Called with the number of bytes that are done since its last call. It may throw to end the push. */
export type OnSent = (bytes: number) => void

interface Response {
  readonly status: number
  readonly headers: http.IncomingHttpHeaders
  readonly body: string
}

/** Seconds without data in either direction after which a request is aborted. */
const defaultIdleSeconds = 30
export const manifestTypes = [
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.docker.distribution.manifest.v2+json',
  'application/vnd.oci.image.index.v1+json',
  'application/vnd.docker.distribution.manifest.list.v2+json',
]

/** Retries of a request after authentication challenges. */
const maxChallenges = 2

/**
 * Client of the OCI distribution API for one registry: with TLS that is always verified, or on a socket file. It
 * accepts all choices that the specification leaves to registries: where an upload continues, redirects to other
 * servers, and optional headers.
 */
export class RegistryClient {
  /** Concurrent requests count as one, because they take the time of one. */
  roundTrips = 0
  #inFlight = 0
  readonly #endpoint: RegistryEndpoint | RegistrySocket
  /** Rejects if this run may not write, or cannot know whether it may. */
  readonly #assertMayWrite: () => Promise<void>
  readonly #agent: http.Agent
  readonly #authorization: Authorization | undefined
  /** By digest: a repository that has this blob. */
  readonly #blobSources = new Map<string, string>()

  constructor(endpoint: RegistryEndpoint | RegistrySocket, mayWrite: () => Promise<void> = async () => undefined) {
    this.#endpoint = endpoint
    this.#assertMayWrite = mayWrite
    const shared = { keepAlive: true, maxSockets: 4 }
    this.#agent =
      'socket' in endpoint
        ? new http.Agent(shared)
        : new TunnelAgent(
            { ...shared, ...(endpoint.ca && { ca: endpoint.ca }), servername: serverName(endpoint) },
            endpoint.tunnel,
          )
    this.#authorization =
      'login' in endpoint && endpoint.login ? new Authorization(endpoint.login, endpoint.ca) : undefined
  }

  /** Whether the registry responds yet. */
  ping(): Promise<boolean> {
    return this.#call({ method: 'GET', path: '/v2/', repository: '' }).then(
      ({ status }) => status === 200,
      () => false,
    )
  }

  /** Digest of the image with that tag; undefined if the registry reports that there is none. */
  async digestOf(repository: string, tag: string): Promise<string | undefined> {
    const request = {
      path: `/v2/${repository}/manifests/${tag}`,
      repository,
      headers: { accept: manifestTypes.join(', ') },
    }
    const what = `look for ${repository}:${tag}`
    const found = await this.#call({ ...request, method: 'HEAD' })
    if (found.status === 404) return undefined
    const header = this.#expect(isFound, what, found).headers['docker-content-digest']
    if (typeof header === 'string') return header
    // The header is optional. The digest is the hash of the manifest, wherever the registry stores it.
    const manifest = await this.#call({ ...request, method: 'GET' })
    const { body } = this.#expect(
      isSuccess,
      what,
      isSuccess(manifest) ? manifest : await this.#followRedirect(manifest, request),
    )
    return sha256(body)
  }

  /** For a registry that serves manifests itself, as the lab's does. */
  async manifestOf(repository: string, reference: string): Promise<Image['manifest']> {
    const path = `/v2/${repository}/manifests/${reference}`
    const response = await this.#call({
      method: 'GET',
      path,
      repository,
      headers: { accept: manifestTypes.join(', ') },
    })
    const { headers, body } = this.#expect(isSuccess, `read ${repository}:${reference}`, response)
    return { mediaType: headers['content-type'] ?? '', content: Buffer.from(body), digest: sha256(body) }
  }

  /** The JSON of an image's configuration, from a registry that serves blobs itself. */
  async configOf(repository: string, digest: string): Promise<string> {
    const response = await this.#call({ method: 'GET', path: `/v2/${repository}/blobs/${digest}`, repository })
    return this.#expect(isSuccess, `read ${digest} of ${repository}`, response).body
  }

  /** Uploads missing blobs and then the manifest, so that a tag never names an incomplete image. */
  async push(repository: string, tag: string, { manifest, blobs }: Image, onSent?: OnSent): Promise<void> {
    for (const blob of blobs) {
      await this.#pushBlob(repository, blob, onSent)
      if ('mountsBlobs' in this.#endpoint && this.#endpoint.mountsBlobs) this.#blobSources.set(blob.digest, repository)
    }
    const response = await this.#call({
      method: 'PUT',
      path: `/v2/${repository}/manifests/${tag}`,
      repository,
      headers: { 'content-type': manifest.mediaType },
      body: { content: manifest.content },
    })
    this.#expect(isSuccess, `push ${repository}:${tag}`, response)
  }

  /** Gives a repository a blob of the repository `from`, without an upload. */
  async mountBlob(repository: string, digest: string, from: string): Promise<void> {
    const response = await this.#startUpload(repository, digest, from)
    this.#expect(({ status }) => status === 201, `mount ${digest} of ${from} in ${repository}`, response)
  }

  /** Starts an upload and cancels it, which is the only way to ask for the right to push. Throws as `push` would. */
  async assertMayPush(repository: string): Promise<void> {
    const started = await this.#call({ method: 'POST', path: `/v2/${repository}/blobs/uploads/`, repository })
    const path = this.#locationIn(this.#expect(isSuccess, `push to ${repository}`, started))
    // A registry that cannot cancel an upload lets it expire.
    await this.#call({ method: 'DELETE', path, repository }).catch(() => undefined)
  }

  close(): void {
    this.#agent.destroy()
  }

  async #pushBlob(repository: string, blob: Blob, onSent?: OnSent): Promise<void> {
    const what = `push ${blob.digest} of ${repository}`
    const existing = await this.#call({ method: 'HEAD', path: `/v2/${repository}/blobs/${blob.digest}`, repository })
    // Registries with blobs in cloud storage answer with a redirect.
    if (isFound(existing)) return onSent?.(blob.bytes)
    this.#expect(isMissing, what, existing)
    const from = this.#blobSources.get(blob.digest)
    const started = await this.#startUpload(repository, blob.digest, from)
    if (from && started.status === 201) return onSent?.(blob.bytes)
    const upload = this.#locationIn(this.#expect(isSuccess, what, started))
    const digest = `digest=${encodeURIComponent(blob.digest)}`
    const path = withQuery(upload, digest)
    const headers = { 'content-type': 'application/octet-stream' }
    this.#expect(isSuccess, what, await this.#call({ method: 'PUT', path, repository, headers, body: blob, onSent }))
  }

  /** The status 201 means that the blob was mounted. If `from` lacks it, the registry starts an upload instead. */
  #startUpload(repository: string, digest: string, from: string | undefined): Promise<Response> {
    const query = from ? `?${new URLSearchParams({ mount: digest, from })}` : ''
    return this.#call({ method: 'POST', path: `/v2/${repository}/blobs/uploads/${query}`, repository })
  }

  #followRedirect(response: Response, request: Omit<Request, 'method' | 'path'>): Promise<Response> {
    return this.#call({ ...request, method: 'GET', path: this.#locationIn(response) })
  }

  /**
   * Location header of a response: a path of the registry, or another server, which does not get our password. A
   * registry behind a proxy that terminates TLS may name itself as `http://`; we keep using HTTPS.
   */
  #locationIn({ headers: { location = '' } }: Response): string | URL {
    const url = new URL(location, 'https://registry')
    const isSameRegistry =
      'socket' in this.#endpoint
        ? true
        : ['registry', this.#endpoint.name, this.#endpoint.address].includes(hostOf(url))
    if (isSameRegistry) return url.pathname + url.search
    if (url.protocol !== 'https:') throw new Error(`the registry redirects to ${url.origin}, which has no TLS`)
    return url
  }

  #expect(isExpected: (response: Response) => boolean, what: string, response: Response): Response {
    if (!isExpected(response)) throw new RegistryError(what, response)
    return response
  }

  async #call(request: Request): Promise<Response> {
    if (request.method !== 'HEAD' && request.method !== 'GET') await this.#assertMayWrite()
    if (this.#inFlight++ === 0) this.roundTrips++
    return this.#sendAuthorized(request).finally(() => this.#inFlight--)
  }

  /** The first response, to a request without a body, contains the authentication challenge. */
  async #sendAuthorized(request: Request, challenges = 0): Promise<Response> {
    const authorization =
      request.path instanceof URL ? undefined : await this.#authorization?.header(request.repository)
    const headers = { ...request.headers, ...(authorization && { authorization }) }
    const response = await this.#send({ ...request, headers })
    if (response.status !== 401 || request.path instanceof URL || challenges === maxChallenges) return response
    const challenge = response.headers['www-authenticate']
    const canRetry = this.#authorization?.handleChallenge(request.repository, authorization !== undefined, challenge)
    return canRetry ? this.#sendAuthorized(request, challenges + 1) : response
  }

  #send({ method, path, headers, body, onSent }: Request): Promise<Response> {
    const content = body && 'content' in body ? body.content : Buffer.alloc(0)
    const length = body && 'file' in body ? body.bytes : content.length
    return new Promise((resolve, reject) => {
      const call = this.#request({ method, path, headers: { ...headers, 'content-length': length } }, response => {
        const parts: Buffer[] = []
        response.on('data', (part: Buffer) => parts.push(part))
        response.on('error', reject)
        response.on('end', () => {
          const text = Buffer.concat(parts).toString()
          resolve({ status: response.statusCode ?? 0, headers: response.headers, body: text })
        })
      })
      call.on('timeout', () => call.destroy(new Error(`the registry did not answer for ${this.#idleSeconds} s`)))
      call.on('error', reject)
      if (body && 'file' in body)
        sendFile(body.file, call, onSent).catch(error => {
          reject(error)
          call.destroy()
        })
      else call.end(content)
    })
  }

  get #idleSeconds(): number {
    return 'socket' in this.#endpoint ? (this.#endpoint.idleTimeoutSeconds ?? defaultIdleSeconds) : defaultIdleSeconds
  }

  #request(
    { headers, method, path }: Pick<Request, 'method' | 'path'> & { readonly headers: http.OutgoingHttpHeaders },
    listener: (response: http.IncomingMessage) => void,
  ): http.ClientRequest {
    const timeout = this.#idleSeconds * 1000
    const proxyAgent = 'socket' in this.#endpoint ? undefined : this.#endpoint.proxyAgent
    if (path instanceof URL) {
      const ca = 'ca' in this.#endpoint && this.#endpoint.ca ? { ca: [...rootCertificates, this.#endpoint.ca] } : {}
      return https.request(path, { method, headers, timeout, agent: proxyAgent ?? false, ...ca }, listener)
    }
    const options = { method, path, agent: proxyAgent ?? this.#agent, timeout }
    if ('socket' in this.#endpoint) {
      const { socket: socketPath, signal } = this.#endpoint
      return http.request({ ...options, socketPath, signal, headers: { ...headers, host: 'registry' } }, listener)
    }
    const { address: host, port, ca } = this.#endpoint
    return https.request({ ...options, host, port, ca, servername: serverName(this.#endpoint), headers }, listener)
  }
}

/** Server name for TLS. An IP address is verified, too, but must not be sent as SNI. */
const serverName = ({ name }: RegistryEndpoint): string => (isIP(name) ? '' : name)

const isSuccess = ({ status }: Response): boolean => status >= 200 && status < 300
/** Includes redirects to another server. */
const isFound = ({ status }: Response): boolean => status >= 200 && status < 400
const isMissing = ({ status }: Response): boolean => status === 404

const hostOf = ({ hostname }: URL): string => hostname.replace(/^\[|\]$/g, '')

/** Keeps the existing query unchanged, because it is opaque to clients. */
const withQuery = (to: string | URL, more: string): string | URL => {
  const text = `${to}${String(to).includes('?') ? '&' : '?'}${more}`
  return to instanceof URL ? new URL(text) : text
}

/** Parses Retry-After: seconds, or a date. */
function retryAfterSeconds({ 'retry-after': value, date }: http.IncomingHttpHeaders): number {
  if (value === undefined) return 0
  const seconds = /^\d+$/.test(value)
    ? Number(value)
    : (Date.parse(value) - (Date.parse(date ?? '') || Date.now())) / 1000
  return Number.isFinite(seconds) ? Math.max(0, seconds) : 0
}

/** Writes a file of any size into a stream and ends it. Rejects if either fails. */
async function sendFile(file: string, into: Writable, onSent?: OnSent): Promise<void> {
  for await (const piece of readChunks(file)) {
    // The callback means that the stream no longer needs the buffer.
    await new Promise<void>((resolve, reject) => {
      into.write(piece, error => (error ? reject(error) : resolve()))
    })
    onSent?.(piece.length)
  }
  into.end()
}

/** Opens a stream to a server that this machine cannot reach directly. */
type Tunnel = () => Promise<Duplex>

type Opened = (error: Error | null, stream?: Duplex) => void

/** HTTPS agent that connects through a tunnel if there is one. The server's certificate is verified in any case. */
class TunnelAgent extends https.Agent {
  readonly #tunnel: Tunnel | undefined

  constructor(options: https.AgentOptions, tunnel?: Tunnel) {
    super(options)
    this.#tunnel = tunnel
  }

  override createConnection(options: ConnectionOptions, opened: Opened): Duplex | null | undefined {
    if (!this.#tunnel) return super.createConnection(options, opened)
    this.#tunnel().then(
      stream => opened(null, startTls({ ...options, socket: stream })),
      error => opened(error),
    )
    return undefined
  }
}
