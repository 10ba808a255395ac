import { once } from 'node:events'
import { createServer, type OutgoingHttpHeaders, type RequestListener, request } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import { waitForResponse } from '../../../engine/connection/http-response.ts'
import { listen } from '../../../engine/connection/testing/http.ts'
import { openCa } from '../../../engine/pki/authority.ts'
import { loopback } from '../../../engine/play/ports.ts'
import { useSharedFolder } from '../../../engine/testing/scratch.ts'
import { withBrowserUrls } from '../../inventory/web-names.ts'
import { createWebProxy } from './web-proxy.ts'

const folder = useSharedFolder()
const domain = 'lab.test'
const authority = await openCa(folder, 'lab')
const { certificate: cert, key } = await authority.server('ingress', [`*.${domain}`, domain])

/** Port 80 redirects to HTTPS as manifests/ingress configures it, except for plain.example. */
async function startProxy(respond: RequestListener, ca = authority.certificate) {
  const secure = createTlsServer({ cert, key: key.reveal() }, respond).on('upgrade', (_, socket) => {
    socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n')
    socket.pipe(socket)
  })
  const plain = createServer(({ headers: { host }, url }, response) => {
    if (host === 'plain.example') response.end('plain')
    else response.writeHead(308, { location: `https://${host}${url}` }).end()
  })
  const ports = { 80: await listen(plain), 443: await listen(secure) }
  const port = await listen(createWebProxy({ domain, ca, connect: async to => connect(ports[to], loopback) }))
  const send = (headers: OutgoingHttpHeaders, body = '') =>
    request({ host: loopback, port, method: 'POST', headers }).end(body)
  return { send, read: async (...args: Parameters<typeof send>) => text(await waitForResponse(send(...args))) }
}

const host = 'shop.localhost:8800'

test('an application sees its own host and origin, and a foreign origin as it is', async () => {
  const { read } = await startProxy(async (got, response) =>
    response.end(`${got.headers.host} ${got.headers.origin} ${await text(got)}`),
  )
  expect(await read({ host, origin: `http://${host}` }, 'body')).toBe('shop.lab.test https://shop.lab.test body')
  expect(await read({ host, origin: `http://${host}1` })).toContain(`http://${host}1`)
  expect(await read({ host: 'plain.example.localhost' })).toBe('plain')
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

test('an upgraded connection carries data both ways', async () => {
  const { send } = await startProxy((_, response) => response.end())
  const [, socket] = await once(send({ host, connection: 'upgrade', upgrade: 'echo' }), 'upgrade')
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
