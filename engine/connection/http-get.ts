import { readFile } from 'node:fs/promises'
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { buffer } from 'node:stream/consumers'
import type { ConnectionOptions, SecureContext } from 'node:tls'
import { unlessAborted } from './failures.ts'
import { createProxyAgent, findProxy, ProxyRefused } from './proxy.ts'

const maxRedirects = 10

export interface HttpOptions {
  readonly method?: 'GET' | 'HEAD'
  readonly accept?: string
  /** Not sent to another server after a redirect. */
  readonly authorization?: string | undefined
  /** PEM of a CA to trust besides Node's own. */
  readonly ca?: string | undefined
  /** Ignores the proxy variables. */
  readonly direct?: boolean
}

export interface HttpResponse {
  readonly status: number
  readonly ok: boolean
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

/** Downloads a small file. */
export async function httpGet(url: string, signal: AbortSignal, options?: HttpOptions): Promise<HttpResponse> {
  const response = await httpStream(url, signal, options)
  const { statusCode: status = 0, headers } = response
  return { status, ok: status < 300, headers, body: await buffer(response) }
}

/**
 * Sends a request through this machine's proxy, and follows redirects. Node 20's `fetch` knows no proxy, and compiling
 * its WebAssembly parser raises the peak memory of a run by about 40 MB.
 */
export async function httpStream(
  url: string,
  signal: AbortSignal,
  options: HttpOptions = {},
): Promise<IncomingMessage> {
  const { method = 'GET', accept = '*/*', authorization, direct } = options
  const agent = direct ? undefined : await createProxyAgent()
  const tls = options.ca ? await trust(options.ca) : {}
  let target = new URL(url)
  const { origin } = target
  for (let redirects = 0; redirects <= maxRedirects; redirects++) {
    const { get } = await (target.protocol === 'http:' ? import('node:http') : import('node:https'))
    const login = authorization && target.origin === origin ? { authorization } : {}
    const headers = { 'user-agent': 'andamio', accept, ...login }
    const sending = new Promise<IncomingMessage>((resolve, reject) => {
      get(target, { method, signal, headers, agent, ...tls }, resolve).on('error', reject)
    })
    // A request that still waits for its tunnel does not react to the signal.
    const response = await unlessAborted(signal, sending, late => late.destroy())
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

/** By CA. Parsing all root certificates again for each request would take longer than the request. */
const contexts = new Map<string, SecureContext>()

async function trust(ca: string): Promise<Pick<ConnectionOptions, 'ca' | 'secureContext'>> {
  const { createSecureContext, rootCertificates } = await import('node:tls')
  const extra = await readFile(process.env.NODE_EXTRA_CA_CERTS ?? '', 'utf8').catch(() => '')
  const secureContext = contexts.get(ca) ?? createSecureContext({ ca: [...rootCertificates, extra, ca] })
  contexts.set(ca, secureContext)
  // An agent keeps its connections apart by `ca`.
  return { ca, secureContext }
}
