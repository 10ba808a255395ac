// HTTP_PROXY, HTTPS_PROXY and NO_PROXY, for the requests of this machine.
import { once } from 'node:events'
import type { Agent, ClientRequest } from 'node:http'
import type { AgentOptions } from 'node:https'
import { connect, isIPv6, type Socket, setDefaultAutoSelectFamilyAttemptTimeout } from 'node:net'
import { unescape as decode } from 'node:querystring'
import { checkServerIdentity } from 'node:tls'
import type { AgentConnectOpts } from 'agent-base'
import { getProxyForUrl } from 'proxy-from-env'
import { Secret } from '../shell/secret.ts'
import { withTimeout } from './failures.ts'
import { allowEarlyHandshake } from './start-tls.ts'

// By default Node tries a server's next address after 250 ms, which is less than a round trip on a slow network.
setDefaultAutoSelectFamilyAttemptTimeout(2000)

const connectMs = 5000
const tunnelMs = 10_000

let warn = (text: string): unknown => process.stderr.write(`${text}\n`)
const proxies = new Map<string, Promise<URL | undefined>>()

/** Call at the start of a run: sets the warning handler, clears cached probe results, and masks proxy passwords. */
export function initProxyReporting(receiver: (text: string) => void): void {
  warn = receiver
  proxies.clear()
  for (const text of configuredProxies()) maskPassword(text)
}

/**
 * `reveal()` registers the password for masking in all output. Other programs print the proxy URL, even one we cannot
 * parse.
 */
export function maskPassword(url: string): void {
  const [, password] = /:(.+)@/.exec(url.replace(/^\w+:\/\//, '')) ?? []
  if (password) for (const form of [password, decode(password)]) new Secret(form).reveal()
}

const configuredProxies = (): readonly string[] =>
  Object.entries(process.env).flatMap(([name, value]) => (/^(https?|all)_proxy$/i.test(name) && value) || [])

export const isLoopback = ({ hostname }: URL): boolean => /^((.+\.)?localhost|127(\.\d+){3}|\[::1\])$/.test(hostname)

/** Returns an agent that chooses the proxy for each request, or undefined if no proxy variable is set. */
export async function createProxyAgent(options: AgentOptions = {}): Promise<Agent | undefined> {
  if (configuredProxies().length === 0) return undefined
  const [base, { HttpProxyAgent }, http, https] = await Promise.all([
    import('agent-base'),
    import('http-proxy-agent'),
    import('node:http'),
    import('node:https'),
  ])
  class ProxyAgent extends base.Agent {
    async connect(request: ClientRequest, target: AgentConnectOpts): Promise<Agent | Socket> {
      const { secureEndpoint, host = '', port } = target
      const url = new URL(`${secureEndpoint ? 'https' : 'http'}://${isIPv6(host) ? `[${host}]` : host}:${port}`)
      const proxy = await findProxy(url)
      if (!proxy) return (secureEndpoint ? https : http).globalAgent
      return secureEndpoint ? openTunnel(proxy, request, target) : new HttpProxyAgent(proxy)
    }
  }
  return new ProxyAgent(options)
}

/** The proxy for a URL; undefined for a direct connection. */
export async function findProxy(url: URL): Promise<URL | undefined> {
  const found = isLoopback(url) ? '' : getProxyForUrl(url.href)
  if (found === '') return undefined
  // The library completes `proxy:3128` with the scheme of the request; curl and Go assume http.
  const text = configuredProxies().includes(found) ? found : found.replace(/^https:/, 'http:')
  if (!proxies.has(text)) proxies.set(text, probeProxy(text))
  return proxies.get(text)
}

/** An unusable proxy is only a warning: a laptop keeps its proxy variables when it moves to another network. */
async function probeProxy(text: string): Promise<URL | undefined> {
  if (!/^https?:/i.test(text) || /\/\/.*[/?#].*@/.test(text) || !URL.canParse(text)) {
    warn(
      'The proxy in the environment is not of the form http://USER:PASSWORD@HOST:PORT, with special characters percent-encoded. Connecting directly.',
    )
    return undefined
  }
  const proxy = new URL(text)
  proxy.password = encodeURIComponent(new Secret(decode(proxy.password)).reveal())
  const port = Number(proxy.port || (proxy.protocol === 'https:' ? 443 : 80))
  const socket = connect(port, proxy.hostname.replace(/^\[|\]$/g, ''))
  try {
    await once(socket, 'connect', { signal: withTimeout(undefined, connectMs) })
    return proxy
  } catch (error) {
    const { name, code } = error as NodeJS.ErrnoException
    warn(`Cannot reach the proxy ${proxy.host} (${name === 'AbortError' ? 'timeout' : code}). Connecting directly.`)
    return undefined
  } finally {
    socket.destroy()
  }
}

/** Throws if the proxy refuses the tunnel; the library would return that as the server's response. */
async function openTunnel(proxy: URL, request: ClientRequest, target: AgentConnectOpts): Promise<Socket> {
  const { HttpsProxyAgent } = await import('https-proxy-agent')
  const { host = '' } = target
  const timeout = new AbortController()
  const timer = setTimeout(() => timeout.abort(new Error(`the proxy ${proxy.host} timed out`)), tunnelMs)
  let status = 0
  request.once('proxyConnect', ({ statusCode }) => {
    status = statusCode
  })
  const socket = await new HttpsProxyAgent(proxy, { signal: timeout.signal })
    .connect(request, {
      ...target,
      secureEndpoint: true,
      // For an IP address, Node would compare the certificate with the name of the proxy.
      checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
    })
    .finally(() => clearTimeout(timer))
  if (status === 200) return allowEarlyHandshake(socket)
  throw new ProxyRefused(proxy, host, status)
}

export class ProxyRefused extends Error {
  readonly code = 'ERR_PROXY_TUNNEL'
  readonly status: number

  constructor(proxy: URL, host: string, status: number) {
    // tinyproxy answers a wrong password with 401.
    const isLogin = status === 407 || status === 401
    const login = proxy.username ? 'refuses the user or password' : 'requires a login'
    super(`the proxy ${proxy.host} ${isLogin ? login : `refused a tunnel to ${host}`} (HTTP ${status})`)
    this.status = status
  }
}

const proxyAdvice =
  'Check HTTPS_PROXY=http://USER:PASSWORD@HOST:PORT, or add the server to NO_PROXY (docs/guides/network.md).'

const isUntrusted = (error: unknown): boolean =>
  /SELF_SIGNED|UNABLE_TO_(VERIFY|GET_ISSUER)/.test((error as NodeJS.ErrnoException).code ?? '')

/** Whether the request fails until the user changes a setting. */
export const isConfigurationError = (error: unknown): boolean =>
  isUntrusted(error) || (error instanceof ProxyRefused && error.status < 500)

/** Cause of a failed request, and what to do about it. */
export function explainRequestError(error: unknown): { readonly cause: string; readonly next: string } {
  const { message, cause, code = '' } = error as NodeJS.ErrnoException
  // After a timeout the message only says `aborted`. With several addresses, there is only a code.
  const text = cause instanceof Error ? cause.message : message || code
  if (error instanceof ProxyRefused) return { cause: text, next: proxyAdvice }
  if (/^HTTP status (404|410)$/.test(text))
    return { cause: text, next: 'The server does not have this file: check its address, or try a newer andamio.' }
  return {
    cause: text,
    next: isUntrusted(error)
      ? 'If a proxy inspects TLS, set NODE_EXTRA_CA_CERTS to the file with its CA certificate.'
      : 'Check the connection: the network may need a login in a browser, or HTTPS_PROXY (docs/guides/network.md).',
  }
}
