import { createServer } from 'node:http'
import { afterAll, expect, test } from 'vitest'
import { httpGet } from './http-get.ts'
import { bindPort } from './testing/port.ts'

const server = createServer(({ url }, response) => {
  if (url === '/key') response.end('a key')
  else if (url === '/moved') response.writeHead(302, { location: 'key' }).end()
  else if (url === '/loop') response.writeHead(307, { location: '/loop' }).end()
  else if (url === '/endless') response.write('a')
  else response.writeHead(404).end()
})
const port = await bindPort(server)
afterAll(() => server.close().closeAllConnections())

const get = (path: string, signal = new AbortController().signal) => httpGet(`http://127.0.0.1:${port}${path}`, signal)

test('follows redirects, as pkgs.k8s.io sends them, but not for ever', async () => {
  expect(await get('/moved')).toEqual({
    status: 200,
    ok: true,
    headers: expect.any(Object),
    body: Buffer.from('a key'),
  })
  await expect(get('/loop')).rejects.toThrow('redirects more than 10 times')
})

test('returns the status of a missing file', async () => {
  expect(await get('/missing')).toMatchObject({ status: 404, ok: false })
})

test('gives up on a body that never ends', async () => {
  await expect(get('/endless', AbortSignal.timeout(100))).rejects.toThrow('aborted')
})
