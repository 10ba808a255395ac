import { once } from 'node:events'
import {
  createServer,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  type RequestListener,
  request,
  type Server,
  ServerResponse,
} from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, test, vi } from 'vitest'
import { waitForResponse } from '../../../engine/connection/http-response.ts'
import { listen } from '../../../engine/connection/testing/http.ts'
import { openCa } from '../../../engine/pki/authority.ts'
import { loopback } from '../../../engine/play/run/ports.ts'
import { useSharedFolder } from '../../../engine/testing/scratch.ts'
import { withBrowserUrls } from '../../inventory/web-names.ts'
import { createWebProxy } from './web-proxy.ts'

const folder = useSharedFolder()
const domain = 'lab.test'
const authority = await openCa(folder, 'lab')
const { certificate: cert, key } = await authority.server('ingress', [`*.${domain}`, domain])

/** Routes on HTTP only, as a Gateway has them: plain.example except for /secure, and /plain of every host. */
const isPlain = ({ headers, url = '' }: IncomingMessage): boolean =>
  url.startsWith('/plain') || (headers.host === 'plain.example' && !url.startsWith('/secure'))

/**
 * Without a route, port 80 redirects to HTTPS as manifests/ingress configures it, and port 443 answers as Go's
 * http.NotFound. `received` has what reaches the application.
 */
async function startProxy(respond: RequestListener, ca = authority.certificate) {
  const received: string[] = []
  function serve(server: Server, scheme: string): Promise<number> {
    function turnAway(got: IncomingMessage, response: ServerResponse): void {
      const location = `https://${got.headers.host}${got.url}`
      if (scheme === 'http') response.writeHead(got.method === 'GET' ? 301 : 308, { location }).end()
      else
        response
          .writeHead(404, { 'x-content-type-options': 'nosniff', 'content-length': 19 })
          .end('404 page not found\n')
    }
    const hasRoute = (got: IncomingMessage): boolean => got.url !== '/none' && isPlain(got) === (scheme === 'http')
    server.on('request', (got, response) => {
      if (!hasRoute(got)) return turnAway(got, response)
      if (got.url === '/.well-known/andamio-forward') return void response.writeHead(404).end()
      received.push(`${got.method} ${scheme} ${got.url}`)
      respond(got, response)
    })
    server.on('upgrade', (got, socket) => {
      const response = new ServerResponse(got)
      response.assignSocket(got.socket)
      if (!hasRoute(got)) return turnAway(got, response)
      socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n')
      socket.pipe(socket)
    })
    return listen(server)
  }
  const ports = {
    80: await serve(createServer(), 'http'),
    443: await serve(createTlsServer({ cert, key: key.reveal() }), 'https'),
  }
  const open = async (to: 80 | 443) => connect(ports[to], loopback)
  const tunnel = vi.fn(open)
  const port = await listen(createWebProxy({ domain, ca, connect: open, tunnel }))
  const send = (headers: OutgoingHttpHeaders, body = '', path = '/') =>
    request({ host: loopback, port, method: body ? 'POST' : 'GET', path, headers }).end(body)
  const read = async (...args: Parameters<typeof send>) => text(await waitForResponse(send(...args)))
  return { send, read, received, tunnel }
}

const host = 'shop.localhost:8800'

test('an application sees its own host and origin, and a foreign origin as it is', async () => {
  const { read } = await startProxy(async (got, response) =>
    response.end(`${got.headers.host} ${got.headers.origin} ${await text(got)}`),
  )
  expect(await read({ host, origin: `http://${host}` }, 'body')).toBe('shop.lab.test https://shop.lab.test body')
  expect(await read({ host, origin: `http://${host}1` })).toContain(`http://${host}1`)
  expect(await read({ host: 'plain.example.localhost' })).toMatch(/^plain.example /)
  expect(await read({ host: 'localhost.example' })).toContain('Use NAME.localhost')
})

test('redirects, cookies and links lead back to the proxy', async () => {
  const headers = {
    location: 'https://shop.lab.test/in',
    'set-cookie': 'a=1; Domain=lab.test; Secure',
    'content-type': 'text/html',
  }
  const { send } = await startProxy((_, response) =>
    response.writeHead(302, headers).end('ñ https:\\/\\/shop.lab.test/a https://shop.lab.test.example'),
  )
  const response = await waitForResponse(send({ host }))
  expect(response.headers).toMatchObject({ location: `http://${host}/in`, 'set-cookie': ['a=1; Secure'] })
  expect(await text(response)).toBe(`ñ http://${host}/a https://shop.lab.test.example`)
})

const routes = [
  { host, path: '/delete?id=1', scheme: 'https' },
  { host, path: '/plain/delete?id=1', scheme: 'http' },
  { host: 'plain.example.localhost', path: '/delete?id=1', scheme: 'http' },
  { host: 'plain.example.localhost', path: '/secure/delete?id=1', scheme: 'https' },
]

test.each(routes)('the application gets $host $path once, with its whole body', async ({ host, path, scheme }) => {
  const { read, received } = await startProxy(async (got, response) => response.end(await text(got)))
  for (const body of ['', 'small', '0123456789'.repeat(2_000_000)])
    expect((await read({ host }, body, path)) === body).toBe(true)
  expect(received).toEqual(['GET', 'POST', 'POST'].map(method => `${method} ${scheme} ${path}`))
})

test('a POST that is answered with a redirect to its own page is not sent again', async () => {
  const { send } = await startProxy((_, response) =>
    response.writeHead(302, { location: 'https://plain.example/' }).end(),
  )
  const { headers } = await waitForResponse(send({ host: 'plain.example.localhost' }, 'order'))
  expect(headers.location).toBe('http://plain.example.localhost/')
})

test('a path without a route is not found, and a site on HTTPS gets plain HTTP only through SSH', async () => {
  const { read, tunnel } = await startProxy((_, response) => response.end('served'))
  expect(await read({ host }, '', '/none')).toBe('404 page not found\n')
  tunnel.mockRejectedValue(new Error('administratively prohibited'))
  expect(await read({ host }, '', '/plain')).toBe('404 page not found\n')
})

test.each(['text/html', 'text/event-stream'])('%s arrives as it is written, until the browser leaves', async type => {
  const respond = vi.fn<RequestListener>((_, response) =>
    response.writeHead(200, { 'content-type': type }).flushHeaders(),
  )
  const response = await waitForResponse((await startProxy(respond)).send({ host }))
  const source = respond.mock.lastCall?.[1] as ServerResponse
  source.write('<p>Loading')
  expect(String(await once(response, 'data'))).toBe('<p>Loading')
  response.destroy()
  await once(source, 'close')
})

test.each([
  [{ accept: '*/*' }, 'https://shop.lab.test'],
  [{ accept: 'text/html, application/xhtml+xml' }, `http://${host}`],
  [{ 'hx-request': 'true' }, `http://${host}`],
])('a script that fetches HTML with %j gets the link %s', async (headers, link) => {
  const { read } = await startProxy((_, response) =>
    response.setHeader('content-type', 'text/html').end('https://shop.lab.test'),
  )
  expect(await read({ host, 'sec-fetch-dest': 'empty', ...headers })).toBe(link)
})

test('a download keeps its bytes and its length', async () => {
  const file = '<a href="https://shop.lab.test">'
  const headers = {
    'content-type': 'text/html',
    'content-disposition': 'attachment; filename=a.html',
    'content-length': String(file.length),
  }
  const { send } = await startProxy((_, response) => response.writeHead(200, headers).end(file))
  const response = await waitForResponse(send({ host }))
  expect([response.headers, await text(response)]).toMatchObject([headers, file])
})

test.each(routes)('an upgraded connection to $host $path carries data both ways', async ({ host, path }) => {
  const { send } = await startProxy((_, response) => response.end())
  const [, socket] = await once(send({ host, connection: 'upgrade', upgrade: 'echo' }, '', path), 'upgrade')
  socket.write('ping')
  expect(String(await once(socket, 'data'))).toBe('ping')
})

test("a server without the lab's certificate gets no request", async () => {
  const { read } = await startProxy(
    (_, response) => response.end('served'),
    (await openCa(join(folder, 'other'), 'other')).certificate,
  )
  expect(await read({ host })).toMatch(/^andamio forward: .*certificate/)
})

test("hints get the proxy's addresses for the lab's domain only", () => {
  expect(
    withBrowserUrls('https://a.lab.test, https://a.b.lab.test/c, https://example.com', { domain, port: 8800 }),
  ).toBe('http://a.localhost:8800, http://a.b.lab.test.localhost:8800/c, https://example.com')
})
