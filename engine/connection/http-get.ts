// HTTP requests from this machine to servers outside the lab, all with the same retries and timeouts.
import { promises as dns, type LookupAddress } from 'node:dns'
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import type { LookupFunction } from 'node:net'
import type { ConnectionOptions, SecureContext } from 'node:tls'
import pRetry from 'p-retry'
import { peekText } from '../state/text-file.ts'
import { unlessAborted } from './failures.ts'
import { findProxy, ProxyRefused, proxyAgentFor } from './proxy.ts'

const maxRedirects = 10
/** Idle timeout: an attempt fails when no data has arrived for this long, so slow downloads can finish. */
const idleSeconds = 20
/** Total timeout of an attempt, in case a server never stops sending. */
const attemptSeconds = 600
const retries = 4
/** No retry starts after this time, so an unresponsive server gets two attempts. */
const retrySeconds = 30
/** How long a lost network is waited for, once the server has answered. Before that, the cause may be a wrong name. */
const outageSeconds = 60
const answeredOrigins = new Set<string>()

export interface HttpOptions {
  readonly method?: 'GET' | 'HEAD'
  readonly accept?: string
  /** The Range header, such as `bytes=1024-`. */
  readonly range?: string | undefined
  /** Not sent to another server after a redirect. */
  readonly authorization?: string | undefined
  /** PEM of a CA to trust besides Node's own. */
  readonly ca?: string | undefined
  /** Ignores the proxy variables. */
  readonly direct?: boolean
  /** For a caller that can do without the answer: a machine without a network gets only one retry. */
  readonly isOptional?: boolean | undefined
  /** For a caller with its own retries and time limits: a lost network is not waited for. */
  readonly hasOwnRetries?: boolean
}

export interface HttpResponse {
  readonly status: number
  readonly ok: boolean
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

/** Downloads a small file. If a server error persists after the retries, it is returned like any other status. */
export const httpGet = (url: string, signal: AbortSignal, options: HttpOptions = {}): Promise<HttpResponse> =>
  request(url, signal, options, async (response, onProgress) => {
    const chunks: Buffer[] = []
    for await (const chunk of response) {
      onProgress()
      chunks.push(chunk)
    }
    const { statusCode: status = 0, headers } = response
    return { status, ok: status < 300, headers, body: Buffer.concat(chunks) }
  })

/** Like `httpGet`, but returns after the headers. The caller reads the body, which only `signal` can abort. */
export const httpStream = (url: string, signal: AbortSignal, options: HttpOptions = {}): Promise<IncomingMessage> =>
  request(url, signal, options, async response => response)

type Read<T> = (response: IncomingMessage, onProgress: () => void) => Promise<T>

async function request<T>(url: string, signal: AbortSignal, options: HttpOptions, read: Read<T>): Promise<T> {
  const began = performance.now()
  // Attempts without a network use up neither the retries nor their time.
  let lastOutage = { at: began, attempts: 0 }
  const mayRetry = (attempts: number) =>
    attempts - lastOutage.attempts <= retries && performance.now() - lastOutage.at < retrySeconds * 1000
  const origin = URL.canParse(url) ? new URL(url).origin : url
  const attempt = async (number: number): Promise<T> => {
    const { stalled, onProgress, stop } = watchProgress()
    try {
      const response = await send(url, AbortSignal.any([signal, stalled]), options, onProgress)
      answeredOrigins.add(origin)
      if (!isRetryableStatus(response.statusCode) || !mayRetry(number)) return await read(response, onProgress)
      response.destroy()
      throw new TransientError(`HTTP status ${response.statusCode}`)
    } catch (error) {
      throw stalled.aborted ? stalled.reason : error
    } finally {
      stop()
    }
  }
  function shouldRetry({ error, attemptNumber }: { error: NodeJS.ErrnoException; attemptNumber: number }): boolean {
    if (signal.aborted || (options.isOptional && isOffline(error) && attemptNumber > 1)) return false
    const mayWait = !options.isOptional && !options.hasOwnRetries && answeredOrigins.has(origin)
    if (!mayWait || !(isOffline(error) || isUnresolved(error))) return isTransient(error) && mayRetry(attemptNumber)
    lastOutage = { at: performance.now(), attempts: attemptNumber }
    return lastOutage.at - began < outageSeconds * 1000
  }
  return pRetry(attempt, { retries: Number.POSITIVE_INFINITY, minTimeout: 200, maxTimeout: 3000, signal, shouldRetry })
}

class TransientError extends Error {}

const isRetryableStatus = (status = 0): boolean => status === 408 || status >= 500

const isOffline = ({ code }: NodeJS.ErrnoException): boolean =>
  ['EAI_AGAIN', 'ENETUNREACH', 'ENETDOWN', 'EADDRNOTAVAIL'].includes(code ?? '')

/** Without a network, macOS reports every name as unknown. */
const isUnresolved = ({ code }: NodeJS.ErrnoException): boolean => code === 'ENOTFOUND'

/** Certificate, unknown-host and authentication errors are permanent, so they are not retried. */
const isTransient = (error: unknown): boolean =>
  error instanceof ProxyRefused
    ? isRetryableStatus(error.status)
    : error instanceof TransientError ||
      /^E(CONN\w+|TIMEDOUT|PIPE|AI_AGAIN|(HOST|NET)(UNREACH|DOWN)|ADDRNOTAVAIL)$/.test(
        (error as NodeJS.ErrnoException).code ?? '',
      )

function watchProgress(): { readonly stalled: AbortSignal; onProgress(): void; stop(): void } {
  const stalled = new AbortController()
  const after = (seconds: number, why: string) =>
    setTimeout(() => stalled.abort(new TransientError(`${why} ${seconds} s`)), seconds * 1000)
  const [idle, limit] = [after(idleSeconds, 'no response for'), after(attemptSeconds, 'timed out after')]
  return { stalled: stalled.signal, onProgress: () => idle.refresh(), stop: () => [idle, limit].forEach(clearTimeout) }
}

const lookups = new Map<string, Promise<LookupAddress[]>>()

/** Node resolves two names at a time, so requests to one server share their lookup. */
const lookup: LookupFunction = (hostname, options, done) => {
  const found =
    lookups.get(hostname) ?? dns.lookup(hostname, { ...options, all: true }).finally(() => lookups.delete(hostname))
  lookups.set(hostname, found)
  found.then(
    all => (options.all ? done(null, all) : done(null, all[0]?.address ?? '', all[0]?.family)),
    error => done(error, []),
  )
}

/** Sends a request through this machine's proxy, and follows redirects. */
async function send(
  url: string,
  signal: AbortSignal,
  options: HttpOptions,
  onProgress: () => void,
): Promise<IncomingMessage> {
  const { method = 'GET', accept = '*/*', authorization, direct, range } = options
  const tls = options.ca ? await tlsOptionsFor(options.ca) : {}
  let target = new URL(url)
  const { origin } = target
  for (let redirects = 0; redirects <= maxRedirects; redirects++) {
    const { get } = await (target.protocol === 'http:' ? import('node:http') : import('node:https'))
    const agent = direct ? undefined : await proxyAgentFor(target)
    const login = authorization && target.origin === origin ? { authorization } : {}
    const headers = { 'user-agent': 'andamio', accept, ...login, ...(range && { range }) }
    const sending = new Promise<IncomingMessage>((resolve, reject) => {
      get(target, { method, signal, headers, agent, lookup, ...tls }, resolve).on('error', reject)
    })
    // A request that still waits for its tunnel does not react to the signal.
    const response = await unlessAborted(signal, sending, late => late.destroy())
    onProgress()
    const { statusCode: status = 0 } = response
    const proxy = status === 407 && (await findProxy(target))
    const location = status >= 300 && status < 400 ? response.headers.location : undefined
    if (proxy || location) response.destroy()
    if (proxy) throw new ProxyRefused(proxy, target.hostname, status)
    if (!location) return response
    target = new URL(location, target)
  }
  throw new Error(`${url} redirects more than ${maxRedirects} times`)
}

/** TLS contexts, cached by CA: parsing all root certificates again would take longer than the request. */
const contexts = new Map<string, SecureContext>()

async function tlsOptionsFor(ca: string): Promise<Pick<ConnectionOptions, 'ca' | 'secureContext'>> {
  const { createSecureContext, rootCertificates } = await import('node:tls')
  const extra = peekText(process.env.NODE_EXTRA_CA_CERTS ?? '')
  const secureContext = contexts.get(ca) ?? createSecureContext({ ca: [...rootCertificates, extra, ca] })
  contexts.set(ca, secureContext)
  // The HTTP agent pools its connections by `ca`.
  return { ca, secureContext }
}
