import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import pLimit from 'p-limit'
import pRetry from 'p-retry'
import { AndamioError } from '../../engine/errors.ts'
import { ApiRefusal, type ApiStatus, ApiUnreachable, isCertificateError, isNotFound, isSchemaError } from './errors.ts'
import { builtInKind, groupPath, type ServedKind } from './kinds.ts'
import type { KindRef } from './objects.ts'
import { ResponseTooLarge, type Transport, type TransportRequest, type TransportResponse } from './transport.ts'

interface ApiRequest {
  readonly method: TransportRequest['method']
  readonly path: string
  readonly query?: Readonly<Record<string, string | undefined>>
  readonly body?: unknown
  readonly contentType?: string
  readonly accept?: string
  /** Default: 15. */
  readonly timeoutSeconds?: number
  /** The first response is final, such as a 429 for an eviction. */
  readonly noRetry?: boolean
}

/** More writes would only queue in the API server, where their timeouts run. Reads are cheap and not limited. */
const concurrentWrites = 16

/** JSON requests to the API with retries. Maps kinds to paths, and failures to errors with advice. */
export class ApiClient {
  /** Returns a new connection if the cluster's credentials have changed. */
  readonly #renew: () => Promise<Transport | undefined>
  /** Rejects if this run may no longer write, or cannot know whether it may; the write then fails with that error. */
  readonly #assertMayWrite: () => Promise<void>
  readonly #kinds = new Map<string, Promise<readonly ServedKind[]>>()
  readonly #limit = pLimit(concurrentWrites)
  /** A request to a closed port is not retried. */
  readonly #failsFast: boolean
  #transport: Transport
  #earlierRoundTrips = 0
  #renewing: Promise<void> | undefined

  constructor(
    transport: Transport,
    renew: () => Promise<Transport | undefined> = async () => undefined,
    mayWrite: () => Promise<void> = async () => undefined,
    { failsFast = false } = {},
  ) {
    this.#failsFast = failsFast
    this.#transport = transport
    this.#renew = renew
    this.#assertMayWrite = mayWrite
  }

  get endpoint(): Transport['endpoint'] {
    return this.#transport.endpoint
  }

  get roundTrips(): number {
    return this.#earlierRoundTrips + this.#transport.roundTrips
  }

  close(): void {
    this.#transport.close()
  }

  /** Throws `ApiRefusal` on a status of 400 and above, `ApiUnreachable` if there was no complete response. */
  async call<T>(call: ApiRequest): Promise<T> {
    let parsed: unknown
    const { status, body } = await this.send(call, response => {
      if (response.status < 400) parsed = parseBody(response.body)
    })
    if (status >= 400) throw new ApiRefusal(`${call.method} ${call.path}`, status, readStatus(body))
    return parsed as T
  }

  /** The body of a GET as it arrives, without retries. Throws `ApiRefusal` on a status of 400 and above. */
  async stream(path: string, query: ApiRequest['query']): Promise<Readable> {
    const { status, body } = await this.#transport.stream(path + queryOf(query))
    if (status >= 400) throw new ApiRefusal(`GET ${path}`, status, readStatus(await text(body)))
    return body
  }

  /** Returns any status. `check` throws for an invalid response; the request is then retried. */
  async send(
    call: ApiRequest,
    check: (response: TransportResponse) => void = () => undefined,
  ): Promise<TransportResponse> {
    const request: TransportRequest = {
      method: call.method,
      path: call.path + queryOf(call.query),
      timeoutSeconds: call.timeoutSeconds ?? 15,
      headers: {
        accept: call.accept ?? 'application/json',
        ...(call.body === undefined ? {} : { 'content-type': call.contentType ?? 'application/json' }),
      },
      ...(call.body === undefined ? {} : { body: JSON.stringify(call.body) }),
    }
    const transport = this.#transport
    const policy = {
      conflicts: call.method === 'PATCH',
      hasPeers: transport.endpoint.hasPeers ?? false,
      failsFast: this.#failsFast,
    }
    const exchange = async (): Promise<TransportResponse> => {
      if (isWrite(call))
        await this.#assertMayWrite().catch((reason: unknown) => {
          throw new WriteNotPermitted(reason)
        })
      const response = await sendWithStartupCheck(transport, request)
      check(response)
      return response
    }
    const attempt = call.method === 'GET' ? exchange : () => this.#limit(exchange)
    try {
      const response = await (call.noRetry ? attempt() : withRetries(attempt, policy))
      return response.status === 401 && (await this.#renewCredentials(transport)) ? this.send(call, check) : response
    } catch (error) {
      if (error instanceof WriteNotPermitted) throw error.reason
      if (isCertificateError(error) && (await this.#renewCredentials(transport))) return this.send(call, check)
      const { host, port } = this.endpoint
      throw new ApiUnreachable(`${host}:${port}`, (error as Error).message, { cause: error })
    }
  }

  /** True if the cluster's credentials differ from those that `used` was opened with: the cluster was reset. */
  async #renewCredentials(used: Transport): Promise<boolean> {
    // Concurrent requests fail together; the first of them reads the credentials again.
    if (this.#transport === used) {
      this.#renewing ??= this.#reconnect(used)
      await this.#renewing.finally(() => {
        this.#renewing = undefined
      })
    }
    return this.#transport !== used
  }

  async #reconnect(used: Transport): Promise<void> {
    const transport = await this.#renew()
    if (!transport || transport.endpoint.ca + transport.endpoint.cert === used.endpoint.ca + used.endpoint.cert) return
    used.close()
    this.#earlierRoundTrips += used.roundTrips
    this.#transport = transport
  }

  /** How the API serves a kind. Throws `unknown-kind` if it does not. */
  async servedKind(kind: KindRef): Promise<ServedKind> {
    const found = builtInKind(kind) ?? (await this.#findKind(kind)) ?? (await this.#findKind(kind, true))
    if (found) return found
    throw new AndamioError({
      code: 'unknown-kind',
      message: `The cluster serves no ${kind.kind} in ${kind.apiVersion}`,
      cause: 'Its CustomResourceDefinition does not exist, or not yet.',
      next: 'Add the CRD, or the operator that installs it, to the manifests or as another app; or correct the apiVersion.',
    })
  }

  async #findKind(kind: KindRef, skipCache = false): Promise<ServedKind | undefined> {
    const cached = skipCache ? undefined : this.#kinds.get(kind.apiVersion)
    const kinds = cached ?? this.#discover(kind.apiVersion)
    this.#kinds.set(kind.apiVersion, kinds)
    kinds.catch(() => this.#kinds.delete(kind.apiVersion))
    return (await kinds).find(served => served.kind === kind.kind)
  }

  async #discover(apiVersion: string): Promise<readonly ServedKind[]> {
    type Discovery = { resources: { name: string; kind: string; namespaced: boolean }[] }
    const { resources } = await this.call<Discovery>({ method: 'GET', path: groupPath(apiVersion) }).catch(error => {
      if (isNotFound(error)) return { resources: [] }
      throw error
    })
    return resources
      .filter(({ name }) => !name.includes('/'))
      .map(({ name, kind, namespaced }) => ({ apiVersion, kind, resource: name, namespaced }))
  }
}

/**
 * Sends a request, and treats the refusals of a starting API server as 503. Until it has loaded roles and bindings, it
 * answers 403 to everyone, its own administrator included. `/readyz` distinguishes this from a real refusal: every user
 * may read it (`system:public-info-viewer`), and it is not 200 before the roles are loaded.
 */
async function sendWithStartupCheck(transport: Transport, request: TransportRequest): Promise<TransportResponse> {
  const response = await transport.send(request)
  if (response.status !== 403) return response
  const isReadiness = request.path.startsWith(readiness.path)
  // If the server is ready by now, retry: the roles may have been loaded since the refusal.
  if (!isReadiness && (await transport.send(readiness)).status === 200) return transport.send(request)
  const { message = '' } = readStatus(response.body)
  const body = { reason: 'ServiceUnavailable', message: `the API server is not ready and refuses everyone: ${message}` }
  return { ...response, status: 503, body: JSON.stringify(body) }
}

const readiness: TransportRequest = { method: 'GET', path: '/readyz', timeoutSeconds: 15, headers: {} }

/**
 * A dry run counts as a read, whatever its method: probes make them, and asking for permission to write is itself a
 * write.
 */
const isWrite = ({ method, query }: ApiRequest): boolean => method !== 'GET' && query?.dryRun !== 'All'

function queryOf(query: ApiRequest['query']): string {
  const entries = Object.entries(query ?? {}).filter((entry): entry is [string, string] => entry[1] !== undefined)
  return entries.length === 0 ? '' : `?${new URLSearchParams(entries)}`
}

/** Throws for a truncated body: a successful response of the API is always a complete JSON object. */
function parseBody(body: string): unknown {
  try {
    return JSON.parse(body)
  } catch {
    throw new Error(
      body === '' ? 'its response is empty' : `its response of ${body.length} characters is not complete JSON`,
    )
  }
}

function readStatus(body: string): ApiStatus {
  try {
    return JSON.parse(body) as ApiStatus
  } catch {
    return { message: body.slice(0, 500) }
  }
}

/** Statuses after which a retry may succeed: overload, leader election, conflicting writes. */
const transientStatuses = new Set([429, 500, 502, 503, 504])

/** Number of retries, as in client-go 0.36 (rest/request.go), after a transient status or a connection reset. */
const maxRetries = 10
/** Number of retries if the API does not answer. client-go has no limit, but a run should report this soon. */
const maxRetriesIfUnreachable = 4

interface RetryPolicy {
  /** Also retry on 409: another writer was faster. */
  readonly conflicts: boolean
  /** Also retry after a bad certificate: the next server may have a good one. */
  readonly hasPeers?: boolean
  readonly failsFast?: boolean
}

/** Nothing was sent: this run may not write, or its lease cannot tell whether it may. */
class WriteNotPermitted extends Error {
  readonly reason: unknown
  constructor(reason: unknown) {
    super('not permitted')
    this.reason = reason
  }
}

class TransientError extends Error {
  readonly response: TransportResponse
  constructor(response: TransportResponse) {
    super(`status ${response.status}`)
    this.response = response
  }
}

/**
 * Retries while the API fails or throttles: after its `Retry-After`, plus 0.25 s growing to 2 s. Returns the last
 * response or throws the last error.
 */
export async function withRetries(
  send: () => Promise<TransportResponse>,
  { conflicts, hasPeers, failsFast }: RetryPolicy,
): Promise<TransportResponse> {
  const attempt = async (): Promise<TransportResponse> => {
    const response = await send()
    if (isSchemaError(response.status, response.body)) return response
    if (transientStatuses.has(response.status) || (conflicts && response.status === 409))
      throw new TransientError(response)
    return response
  }
  try {
    return await pRetry(attempt, {
      retries: maxRetries,
      minTimeout: 250,
      factor: 2,
      maxTimeout: 2000,
      randomize: true,
      onFailedAttempt: async ({ error, retriesLeft }) => {
        if (error instanceof TransientError && retriesLeft > 0) await sleep(retryAfterSeconds(error.response) * 1000)
      },
      shouldRetry: ({ error, retriesConsumed }) => {
        if ((isCertificateError(error) && !hasPeers) || error instanceof WriteNotPermitted) return false
        if (error instanceof ResponseTooLarge) return false
        if (failsFast && /ECONNREFUSED|connection refused/i.test(error.message)) return false
        const isReachable = error instanceof TransientError || (error as NodeJS.ErrnoException).code === 'ECONNRESET'
        return isReachable || retriesConsumed < maxRetriesIfUnreachable
      },
    })
  } catch (error) {
    if (error instanceof TransientError) return error.response
    throw error
  }
}

/** The API server sends whole seconds only, as client-go expects. */
function retryAfterSeconds({ headers }: TransportResponse): number {
  const value = headers['retry-after']
  return value !== undefined && /^\d+$/.test(value) ? Number(value) : 0
}
