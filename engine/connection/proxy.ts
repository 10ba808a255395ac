// HTTP_PROXY, HTTPS_PROXY and NO_PROXY, for the requests of this machine.
import { once } from 'node:events'
import type { Agent, ClientRequestArgs } from 'node:http'
import type { AgentOptions } from 'node:https'
import { connect, isIPv6, setDefaultAutoSelectFamilyAttemptTimeout } from 'node:net'
import { unescape as decode } from 'node:querystring'
import type { Duplex } from 'node:stream'
import { getProxyForUrl } from 'proxy-from-env'
import { Secret } from '../shell/secret.ts'
import { withTimeout } from './failures.ts'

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

/** Returns an agent for HTTPS that chooses the proxy for each connection, or undefined if no proxy variable is set. */
export async function createProxyAgent(options: AgentOptions = {}): Promise<Agent | undefined> {
  if (configuredProxies().length === 0) return undefined
  const agent = new (await import('node:https')).Agent(options)
  agent.createConnection = (target, opened: (error: Error | null, socket?: Duplex) => void) =>
    void openConnection(target).then(socket => opened(null, socket), opened)
  return agent
}

/** Returns the agent for one URL, which may also be of plain HTTP. Undefined stands for Node's default. */
export async function proxyAgentFor(url: URL): Promise<Agent | undefined> {
  if (url.protocol === 'https:') return createProxyAgent()
  const proxy = await findProxy(url)
  return proxy && new (await import('node:http')).Agent({ proxyEnv: { http_proxy: proxy.href } })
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

/** Opens a TLS connection, through the proxy if there is one for the target. Throws `ProxyRefused`. */
async function openConnection(target: ClientRequestArgs): Promise<Duplex | undefined> {
  const { Agent } = await import('node:https')
  const host = target.host ?? ''
  const proxy = await findProxy(new URL(`https://${isIPv6(host) ? `[${host}]` : host}:${target.port}`))
  if (!proxy) return new Agent().createConnection(target) ?? undefined
  const agent = new Agent({ proxyEnv: { https_proxy: proxy.href } })
  return new Promise((resolve, reject) =>
    agent.createConnection({ ...target, timeout: tunnelMs }, (error: TunnelError | null, socket) => {
      if (!error) return resolve(socket)
      socket.destroy()
      reject(error.statusCode ? new ProxyRefused(proxy, host, error.statusCode) : error)
    }),
  )
}

type TunnelError = Error & { readonly statusCode?: number }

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
