import { connect } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { serve } from '../../../engine/connection/testing/http.ts'
import { tryRoute } from '../../apps/observe/routes.ts'
import { OwnRequests } from './own-requests.ts'

const sentAt = Date.UTC(2026, 0, 12, 9)

/** Sends the request of a verdict. Returns whether a line, logged some seconds later, is taken for it. */
async function request(path = '/') {
  const port = Number(new URL(await serve((_, response) => response.end())).port)
  const requests = new OwnRequests()
  onTestFinished(() => requests[Symbol.dispose]())
  vi.useFakeTimers({ toFake: ['Date'], now: sentAt })
  await tryRoute(async () => connect(port, '127.0.0.1'), { scheme: 'http', host: 'shop.test', path }, 0)
  return (text: string, { seconds = 0, program = 'web/main' } = {}) =>
    requests.isLoggedBy({
      text,
      program,
      time: new Date(sentAt + seconds * 1000).toISOString().replace('Z', '123456Z'),
    })
}

// The default formats of these servers, by their manuals.
const uvicorn = 'INFO:     10.244.0.1:51234 - "GET / HTTP/1.1" 200 OK'

test.each([
  ['uvicorn', uvicorn],
  ['http.server', '10.244.0.1 - - [12/Jan/2026 09:00:00] "GET / HTTP/1.1" 404 -'],
  ['nginx', '10.244.0.1 - - [12/Jan/2026:09:00:00 +0000] "GET / HTTP/1.1" 200 515 "-" "-" "-"'],
  ['morgan', '\u001b[0mGET / \u001b[32m200\u001b[0m 3.2 ms - 12\u001b[0m'],
  ['Gin', '[GIN] 2026/01/12 - 09:00:00 | 200 |      41.2µs |      10.244.0.1 | GET      "/"'],
  ['JSON', '{"level":"info","method":"GET","path":"/","status":200}'],
  ['logfmt', 'level=info method=GET path=/ status=200'],
  ['a print of the method and the path', 'GET /'],
])('finds its request in the log of %s', async (_, line) => {
  expect((await request())(line)).toBe(true)
})

test.each([
  uvicorn.replace('GET', 'POST'),
  uvicorn.replace('GET /', 'GET /guests'),
  uvicorn.replace('200 OK', '500 Internal Server Error'),
  'GET / failed: the database refuses connections',
])('leaves the line %s', async line => {
  expect((await request())(line)).toBe(false)
})

test("leaves a user's equal request, but not the same request behind a proxy", async () => {
  const isOwn = await request()
  expect([isOwn(uvicorn, { seconds: -2 }), isOwn(uvicorn, { seconds: 6 })]).toEqual([false, false])
  expect([isOwn(uvicorn), isOwn(uvicorn), isOwn(uvicorn, { program: 'api/main' })]).toEqual([true, false, true])
})
