// Serves the ingress as http://NAME.localhost:PORT. Browsers resolve such names themselves and treat them as secure, so a
// page needs neither /etc/hosts nor a trusted CA.
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  request,
  type Server,
  type ServerResponse,
} from 'node:http'
import { type Duplex, pipeline } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { checkServerIdentity, connect as connectTls } from 'node:tls'
import { waitForResponse } from '../../../engine/connection/http-response.ts'
import { toIngressHost, type WebAccess } from '../../inventory/web-names.ts'

export interface Ingress extends Pick<WebAccess, 'domain'> {
  /** The lab's CA, which has signed the controller's default certificate. */
  readonly ca: string
  connect(port: 80 | 443): Promise<Duplex>
}

/** One site: its origin in the browser, and its host and scheme at the ingress. */
interface Site {
  readonly origin: string
  readonly host: string
  readonly scheme: 'http' | 'https'
}

const schemeLifetimeMs = 10_000

export function createWebProxy(ingress: Ingress): Server {
  const schemes = new Map<string, Site['scheme']>()

  async function findSite({ headers, url = '/' }: IncomingMessage): Promise<Site> {
    const host = toIngressHost(headers.host ?? '', ingress.domain)
    // Any other name could be a foreign site's that resolves to loopback.
    if (host === undefined) throw new Error(`Use NAME.localhost for the host NAME.${ingress.domain}`)
    const scheme = schemes.get(host) ?? (await probeScheme(ingress, host, url))
    if (!schemes.has(host)) setTimeout(() => schemes.delete(host), schemeLifetimeMs).unref()
    schemes.set(host, scheme)
    return { origin: `http://${headers.host}`, host, scheme }
  }

  return createServer({ requestTimeout: 0 }, (incoming, outgoing) => {
    findSite(incoming)
      .then(site => relayRequest(ingress, site, incoming, outgoing))
      .catch(({ message }: Error) => {
        if (outgoing.headersSent) outgoing.destroy()
        else outgoing.writeHead(502, { 'content-type': 'text/plain' }).end(`andamio forward: ${message}\n`)
      })
  }).on('upgrade', (incoming: IncomingMessage, client: Duplex, head: Buffer) => {
    client.on('error', () => client.destroy())
    findSite(incoming)
      .then(async site => {
        const remote = await open(ingress, site.scheme)
        const headers = Object.entries(toRequestHeaders(incoming, site)).map(([name, value]) => `${name}: ${value}\r\n`)
        remote.write(`${incoming.method} ${incoming.url} HTTP/1.1\r\n${headers.join('')}\r\n`, 'latin1')
        remote.write(head)
        pipeline(client, remote, client, () => undefined)
      })
      .catch(() => client.destroy())
  })
}

/** Most routes answer only on HTTPS, and the controller redirects to them. Some, as of a Gateway, answer only on HTTP. */
async function probeScheme(ingress: Ingress, host: string, path: string): Promise<Site['scheme']> {
  const socket = await open(ingress, 'http')
  try {
    const sent = request({ method: 'OPTIONS', path, headers: { host }, createConnection: () => socket })
    const { headers } = (await waitForResponse(sent.end())).resume()
    return headers.location?.startsWith(`https://${host}`) ? 'https' : 'http'
  } finally {
    socket.destroy()
  }
}

async function open({ connect, ca, domain }: Ingress, scheme: Site['scheme']): Promise<Duplex> {
  const socket = (await connect(scheme === 'https' ? 443 : 80)).on('error', () => undefined)
  if (scheme === 'http') return socket
  // Without SNI, the controller shows the lab's certificate, whichever one the site has.
  return connectTls({ socket, ca, checkServerIdentity: (_, certificate) => checkServerIdentity(domain, certificate) })
}

async function relayRequest(
  ingress: Ingress,
  site: Site,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): Promise<void> {
  const socket = await open(ingress, site.scheme)
  if (outgoing.destroyed) return void socket.destroy()
  outgoing.on('close', () => socket.destroy())
  const { method, url: path } = incoming
  const sent = request({ method, path, headers: toRequestHeaders(incoming, site), createConnection: () => socket })
  const response = await waitForResponse(incoming.pipe(sent.on('error', () => undefined)))
  const { statusCode = 502 } = response
  const headers = toResponseHeaders(response, site)
  const isPage = headers['content-type']?.startsWith('text/html') && !headers['content-encoding'] && statusCode !== 206
  if (!isPage) return void pipeline(response, outgoing.writeHead(statusCode, headers), () => undefined)
  // Latin-1 keeps every byte, whatever the page's encoding.
  const page = localizeLinks((await buffer(response)).toString('latin1'), site)
  const { 'content-length': _, ...others } = headers
  outgoing.writeHead(statusCode, others).end(page, 'latin1')
}

/** Applications compare Origin and Referer with their host, against CSRF. Those of other sites stay as they are. */
function toRequestHeaders({ headers }: IncomingMessage, { origin, host, scheme }: Site): IncomingHttpHeaders {
  const own = (['origin', 'referer'] as const)
    .filter(name => `${headers[name]}/`.startsWith(`${origin}/`))
    .map(name => [name, headers[name]?.replace(origin, `${scheme}://${host}`)])
  return { ...headers, ...Object.fromEntries(own), host, 'accept-encoding': 'identity' }
}

function toResponseHeaders({ headers }: IncomingMessage, site: Site): IncomingHttpHeaders {
  const { location, 'set-cookie': cookies } = headers
  return {
    ...headers,
    ...(location && { location: localizeLinks(location, site) }),
    ...(cookies && { 'set-cookie': cookies.map(cookie => cookie.replace(/;\s*domain=[^;]*/i, '')) }),
  }
}

/** Replaces the site's absolute URLs, also where JSON has escaped their slashes. */
const localizeLinks = (text: string, { host, origin }: Site): string =>
  text.replaceAll(/https?:(?:\\?\/){2}([\w.-]+(?::\d+)?)/g, (url, name) => (name === host ? origin : url))
