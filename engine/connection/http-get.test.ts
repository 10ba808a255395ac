import { promises as dns } from 'node:dns'
import { readFileSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import { join } from 'node:path'
import { afterAll, describe, expect, test, vi } from 'vitest'
import { writeFolder } from '../testing/scratch.ts'
import { downloadFile } from './download.ts'
import { httpGet, httpStream } from './http-get.ts'
import { serve } from './testing/http.ts'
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

const never = new AbortController().signal
const status =
  (code: number): RequestListener =>
  (_, response) =>
    response.writeHead(code).end('text')

/** A server that gives these answers in turn. `left` are those that nobody has asked for. */
async function answering(...left: RequestListener[]) {
  return { left, url: await serve((request, response) => left.shift()?.(request, response)) }
}

test('tries again after a server error, a reset and a body that is cut short', async () => {
  const { url } = await answering(
    status(503),
    ({ socket }) => socket.destroy(),
    ({ socket }, response) => response.writeHead(200, { 'content-length': 9 }).write('te', () => socket.destroy()),
    status(200),
  )
  expect(await httpGet(url, never)).toMatchObject({ status: 200, body: Buffer.from('text') })
  const streamed = await answering(status(502), status(200))
  expect((await httpStream(streamed.url, never)).resume().statusCode).toBe(200)
})

test.each([
  [403, 1],
  [429, 1],
  [503, 5],
])('returns %d after %d requests', async (code, requests) => {
  const { url, left } = await answering(...Array(9).fill(status(code)))
  expect(await httpGet(url, never)).toMatchObject({ status: code, ok: false })
  expect(9 - left.length).toBe(requests)
})

test('tries a silent server twice, and says so', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'], shouldAdvanceTime: true })
  const { url, left } = await answering(...Array(9).fill(() => vi.advanceTimersByTime(20_000)))
  await expect(httpGet(url, never)).rejects.toThrow('no response for 20 s')
  expect(9 - left.length).toBe(2)
})

test('waits for a slow server as long as something arrives', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  const slowRedirect: RequestListener = (_, response) => {
    vi.advanceTimersByTime(15_000)
    response.writeHead(302, { location: '/' }).end()
  }
  const { url } = await answering(slowRedirect, slowRedirect, slowRedirect, status(200), status(404))
  expect(await httpGet(url, never)).toMatchObject({ status: 200 })
})

test('requests to one server share the lookup of its name', async () => {
  const lookup = vi.spyOn(dns, 'lookup')
  const all = await Promise.all([1, 2, 3].map(() => httpGet(`http://localhost:${port}/key`, never)))
  expect(all.map(({ status }) => status)).toEqual([200, 200, 200])
  expect(lookup).toHaveBeenCalledTimes(1)
})

describe.each(['ENOTFOUND', 'EAI_AGAIN'])('while names fail with %s', code => {
  /** Each lookup takes five seconds of injected time. Returns the mock, to count the attempts. */
  function loseNetwork(seconds: number) {
    vi.useFakeTimers({ toFake: ['setTimeout', 'performance'], shouldAdvanceTime: true })
    const [real, end] = [dns.lookup, performance.now() + seconds * 1000]
    return vi.spyOn(dns, 'lookup').mockImplementation((async (name: string, options: object) => {
      if (performance.now() >= end) return real(name, options)
      setImmediate(() => vi.isFakeTimers() && vi.advanceTimersByTime(5000))
      throw Object.assign(new Error(code), { code })
    }) as never)
  }
  /** Answers with these statuses first, and then with 200. */
  async function serveByName(...statuses: number[]) {
    const url = await serve((_, response) =>
      response.writeHead(statuses.shift() ?? 200, { connection: 'close' }).end('a file'),
    )
    return url.replace('127.0.0.1', 'localhost')
  }

  test('a server that has answered is awaited for a minute', async () => {
    const url = await serveByName()
    await httpGet(url, never)
    loseNetwork(40)
    expect(await httpGet(url, never)).toMatchObject({ status: 200 })
    vi.restoreAllMocks()
    loseNetwork(80)
    await expect(httpGet(url, never)).rejects.toMatchObject({ code })
  })

  test('the wait leaves the retries for a server error after it', async () => {
    const url = await serveByName(200, 503)
    await httpGet(url, never)
    loseNetwork(40)
    expect(await httpGet(url, never)).toMatchObject({ status: 200 })
  })

  test('a caller with its own retries learns the cause without the wait', async () => {
    const url = await serveByName()
    await httpGet(url, never)
    loseNetwork(40)
    await expect(httpStream(url, never, { hasOwnRetries: true })).rejects.toMatchObject({ code })
  })

  test('a download with a single attempt waits too', async () => {
    const url = await serveByName()
    await httpGet(url, never)
    loseNetwork(40)
    const file = join(writeFolder(), 'download')
    const download = { url, file, what: 'file', task: 'download', magic: '', code: 'manifest-folder' }
    await downloadFile(download, { emit() {}, signal: never }, { attempts: 1, pauseSeconds: 0, silenceSeconds: 60 })
    expect(readFileSync(file, 'utf8')).toBe('a file')
  })

  test('a server that has never answered is not awaited', async () => {
    const url = await serveByName()
    const lookup = loseNetwork(40)
    await expect(httpGet(url, never)).rejects.toMatchObject({ code })
    expect(lookup).toHaveBeenCalledTimes(code === 'ENOTFOUND' ? 1 : 5)
  })
})
