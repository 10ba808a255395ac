// Serves the ingress as http://NAME.localhost:PORT. Browsers resolve such names themselves and treat them as secure, so a
// page needs neither /etc/hosts nor a trusted CA.
import { once } from 'node:events'
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  request,
  type Server,
  type ServerResponse,
} from 'node:http'
import { type Duplex, pipeline, type Readable, type Writable } from 'node:stream'
import { checkServerIdentity } from 'node:tls'
import { waitForResponse } from '../../../engine/connection/http-response.ts'
import { startTls } from '../../../engine/connection/start-tls.ts'
import { toIngressHost, type WebAccess } from '../../inventory/web-names.ts'
import { localizeLinks, localizePage, type Site } from './page-links.ts'

export interface Ingress extends Pick<WebAccess, 'domain'> {
  /** The lab's CA, which has signed the controller's default certificate. */
  readonly ca: string
  connect(port: 80 | 443): Promise<Duplex>
  /** Connects through SSH. */
  tunnel(port: 80): Promise<Duplex>
}

type Scheme = 'http' | 'https'

interface Route extends Site {
  readonly scheme: Scheme
}

type ResponseHead = Pick<IncomingMessage, 'statusCode' | 'headers'>

const schemeLifetimeMs = 10_000

export function createWebProxy(ingress: Ingress): Server {
  const schemes = new Map<string, Scheme>()

  async function findRoute({ headers }: IncomingMessage): Promise<Route> {
    const host = toIngressHost(headers.host ?? '', ingress.domain)
    // Any other name could be a foreign site's that resolves to loopback.
    if (host === undefined) throw new Error(`Use NAME.localhost for the host NAME.${ingress.domain}`)
    const scheme = schemes.get(host) ?? (await probeScheme(ingress, host))
    if (!schemes.has(host)) setTimeout(() => schemes.delete(host), schemeLifetimeMs).unref()
    schemes.set(host, scheme)
    return { origin: `http://${headers.host}`, host, scheme }
  }

  return createServer({ requestTimeout: 0 }, (incoming, outgoing) => {
    findRoute(incoming)
      .then(route => relayRequest(ingress, route, incoming, outgoing))
      .catch(({ message }: Error) => {
        if (outgoing.headersSent) outgoing.destroy()
        else outgoing.writeHead(502, { 'content-type': 'text/plain' }).end(`andamio forward: ${message}\n`)
      })
  }).on('upgrade', (incoming: IncomingMessage, client: Duplex, head: Buffer) => {
    client.on('error', () => client.destroy()).unshift(head)
    findRoute(incoming)
      .then(route => relayUpgrade(ingress, route, incoming, client))
      .catch(() => client.destroy())
  })
}

/** Never the user's path: a handler that ignores the method would act twice. */
const probePath = '/.well-known/andamio-forward'

/** Most routes answer only on HTTPS, and the controller redirects to them. Some, as of a Gateway, answer only on HTTP. */
async function probeScheme(ingress: Ingress, host: string): Promise<Scheme> {
  const socket = await open(ingress, 'http')
  try {
    const sent = request({ method: 'OPTIONS', path: probePath, headers: { host }, createConnection: () => socket })
    const { headers } = (await waitForResponse(sent.end())).resume()
    return headers.location?.startsWith(`https://${host}`) ? 'https' : 'http'
  } finally {
    socket.destroy()
  }
}

/** Whether the response asks for the same request on HTTPS. To a POST, a 302 may also say that it has been handled. */
function redirectsToHttps(
  { statusCode = 0, headers }: ResponseHead,
  host: string,
  path = '/',
  method = 'GET',
): boolean {
  const statuses = ['GET', 'HEAD'].includes(method) ? [301, 302, 307, 308] : [307, 308]
  return (
    statuses.includes(statusCode) && ['', ':443'].some(port => headers.location === `https://${host}${port}${path}`)
  )
}

/** Traefik's answer if no route matches: that of Go's http.NotFound. */
const isUnrouted = ({ statusCode, headers }: ResponseHead): boolean =>
  statusCode === 404 &&
  headers['x-content-type-options'] === 'nosniff' &&
  Number(headers['content-length']) === '404 page not found\n'.length

async function open({ connect, ca, domain }: Ingress, scheme: Scheme): Promise<Duplex> {
  const socket = (await connect(scheme === 'https' ? 443 : 80)).on('error', () => undefined)
  if (scheme === 'http') return socket
  // Without SNI, the controller shows the lab's certificate, whichever one the site has.
  return startTls({ socket, ca, checkServerIdentity: (_, certificate) => checkServerIdentity(domain, certificate) })
}

/** More than the buffers on the way take before the controller has turned a request away. */
const maxKeptBytes = 16 * 2 ** 20

/** Streams a request's body, and keeps its beginning for a second destination. */
class RequestBody {
  readonly #source: Readable
  #kept: Buffer[] = []
  #bytes = 0

  constructor(source: Readable) {
    this.#source = source.pause().on('data', this.#keep)
  }

  get isRepeatable(): boolean {
    return this.#bytes <= maxKeptBytes
  }

  pipe<T extends Writable>(destination: T): T {
    this.#source.unpipe()
    for (const chunk of this.#kept) destination.write(chunk)
    return this.#source.pipe(destination)
  }

  pause(): void {
    this.#source.unpipe().pause()
  }

  release(): void {
    this.#source.off('data', this.#keep)
    this.#kept = []
  }

  readonly #keep = (chunk: Buffer): void => {
    this.#kept.push(chunk)
    this.#bytes += chunk.length
    if (!this.isRepeatable) this.release()
  }
}

interface Exchange<Response extends ResponseHead> {
  readonly incoming: IncomingMessage
  readonly body: RequestBody
  /** Its end closes the connections to the ingress. */
  readonly client: Writable
  send(socket: Duplex, headers: IncomingHttpHeaders): Promise<Response>
}

/** Sends a request on its site's scheme. If the controller turns it away, its path has a route on the other one. */
async function deliver<Response extends ResponseHead>(
  ingress: Ingress,
  route: Route,
  { incoming, body, client, send }: Exchange<Response>,
): Promise<Response> {
  const sockets: Duplex[] = []
  client.on('close', () => {
    for (const socket of sockets) socket.destroy()
  })
  function sendOn(scheme: Scheme, socket: Duplex): Promise<Response> {
    if (client.destroyed) socket.destroy()
    sockets.push(socket)
    return send(
      socket.on('error', () => undefined),
      toRequestHeaders(incoming, { ...route, scheme }),
    )
  }
  const needsHttps = (response: Response): boolean =>
    redirectsToHttps(response, route.host, incoming.url, incoming.method)
  try {
    const first = await sendOn(route.scheme, await open(ingress, route.scheme))
    const isTurnedAway = route.scheme === 'http' ? needsHttps(first) : isUnrouted(first)
    if (!isTurnedAway || !body.isRepeatable) return first
    body.pause()
    if (route.scheme === 'http') return await sendOn('https', await open(ingress, 'https'))
    // The cookies of a site on HTTPS must not cross the network in plain text.
    const tunnel = await ingress.tunnel(80).catch(() => undefined)
    const second = tunnel && (await sendOn('http', tunnel))
    return second && !needsHttps(second) ? second : first
  } finally {
    body.release()
  }
}

async function relayRequest(
  ingress: Ingress,
  route: Route,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): Promise<void> {
  const { method, url: path } = incoming
  const body = new RequestBody(incoming)
  // An unread rest of the body would block the next request on this connection.
  outgoing.on('finish', () => incoming.unpipe().resume())
  const send = (socket: Duplex, headers: IncomingHttpHeaders): Promise<IncomingMessage> =>
    waitForResponse(body.pipe(request({ method, path, headers, createConnection: () => socket })))
  const response = await deliver(ingress, route, { incoming, body, client: outgoing, send })
  const headers = toResponseHeaders(response, route)
  const isTranslated = isPage(response) && !asksForFile(incoming)
  if (isTranslated) delete headers['content-length']
  outgoing.writeHead(response.statusCode ?? 502, headers).flushHeaders()
  pipeline(isTranslated ? localizePage(response, route) : response, outgoing, () => undefined)
}

/** HTML that the browser shows, as opposed to a download. */
const isPage = ({ statusCode, headers }: ResponseHead): boolean =>
  /^text\/html/i.test(headers['content-type'] ?? '') &&
  !/^attachment/i.test(headers['content-disposition'] ?? '') &&
  !headers['content-encoding'] &&
  statusCode !== 206

/** `<a download>`, or an editor's fetch(). Scripts that load pages, such as Turbo and htmx, say so in their headers. */
const asksForFile = ({ headers }: IncomingMessage): boolean =>
  headers['sec-fetch-dest'] === 'empty' && !headers.accept?.includes('text/html') && !headers['hx-request']

/** Relays bytes, because the server may accept the new protocol or answer in HTTP. */
async function relayUpgrade(ingress: Ingress, route: Route, incoming: IncomingMessage, client: Duplex): Promise<void> {
  const body = new RequestBody(client)
  async function send(remote: Duplex, headers: IncomingHttpHeaders): Promise<ResponseHead & { remote: Duplex }> {
    const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`)
    remote.write(`${incoming.method} ${incoming.url} HTTP/1.1\r\n${lines.join('')}\r\n`, 'latin1')
    return { ...(await peekAtResponse(body.pipe(remote))), remote }
  }
  const { remote } = await deliver(ingress, route, { incoming, body, client, send })
  pipeline(remote, client, () => client.destroy())
}

/** Reads only the first chunk, which holds all of the controller's own short answers, and puts it back. */
async function peekAtResponse(socket: Duplex): Promise<ResponseHead> {
  await once(socket, 'readable')
  const chunk: Buffer | null = socket.read()
  if (!chunk) throw new Error('the ingress has closed the connection')
  socket.unshift(chunk)
  const [head = ''] = chunk.toString('latin1').split('\r\n\r\n')
  const fields = [...head.matchAll(/^([\w-]+): *(.*)/gm)].map(([, name = '', value]) => [name.toLowerCase(), value])
  return { statusCode: Number(head.split(' ')[1]), headers: Object.fromEntries(fields) }
}

/** Applications compare Origin and Referer with their host, against CSRF. Those of other sites stay as they are. */
function toRequestHeaders({ headers }: IncomingMessage, { origin, host, scheme }: Route): IncomingHttpHeaders {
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
