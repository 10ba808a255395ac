import type { ServerHttp2Stream } from 'node:http2'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { findFreePort } from '../../engine/connection/testing/port.ts'
import { AndamioError } from '../../engine/errors.ts'
import { createCaCertificate } from '../../engine/pki/x509.ts'
import { LeaseRefused } from '../../engine/resource/writer.ts'
import { ApiClient, withRetries } from './client.ts'
import { ClusterReader } from './reader.ts'
import { refusal, ScriptedServer } from './testing/scripted-server.ts'
import { Transport } from './transport.ts'
import { ClusterWriter } from './writer.ts'

let server: ScriptedServer
let wire: Transport
let client: ApiClient
beforeEach(async () => {
  server = await ScriptedServer.start()
  wire = new Transport(server.endpoint())
  client = new ApiClient(wire)
})
afterEach(async () => {
  client.close()
  await server.close()
  expect([server.unexpected, server.script]).toEqual([[], []])
})

const node = { apiVersion: 'v1', kind: 'Node', name: 'cp' }
const getNode = 'GET /api/v1/nodes/cp'
const nodeAnswer = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'cp' } }

test('with failsFast, a request to a closed port is not retried', async () => {
  const closed = new Transport({ ...server.endpoint(), port: await findFreePort() })
  const reader = new ClusterReader(new ApiClient(closed, undefined, undefined, { failsFast: true }))
  const send = vi.spyOn(closed, 'send')
  for (const attempts of [1, 2]) {
    await expect(reader.get(node)).rejects.toMatchObject({ failure: { code: 'cluster-unreachable' } })
    expect(send).toHaveBeenCalledTimes(attempts)
  }
})

describe('answers', () => {
  test('404 means absent; 403 is an error with reason and request', async () => {
    const forbidden = { request: getNode, status: 403, body: refusal(403, 'Forbidden') }
    server.script.push({ request: getNode, status: 404, body: refusal(404, 'NotFound') })
    server.script.push(forbidden, { request: 'GET /readyz' }, forbidden)
    const reader = new ClusterReader(client)
    expect(await reader.get(node)).toBeUndefined()
    await expect(reader.get(node)).rejects.toMatchObject({
      failure: { code: 'api-refused', message: expect.stringContaining(getNode), cause: '403 Forbidden: no' },
    })
  })

  test.each([429, 500, 503])('retries after %d', async status => {
    server.script.push(
      { request: getNode, status, body: refusal(status, 'ServiceUnavailable') },
      { request: getNode, body: nodeAnswer },
    )
    expect(await new ClusterReader(client).get(node)).toEqual(nodeAnswer)
  })

  test('an object is created although the first request has timed out', async () => {
    const request = 'POST /api/v1/nodes?fieldManager=andamio'
    server.script.push(
      { request, status: 504, body: refusal(504, 'Timeout') },
      { request, status: 409, body: refusal(409, 'AlreadyExists') },
    )
    const writer = new ClusterWriter(client, () => undefined, new AbortController().signal)
    await expect(writer.create(nodeAnswer)).resolves.toBeUndefined()
  })

  test('retries after 403 while the API server starts, because it refuses everyone until its roles are loaded', async () => {
    // As kube-apiserver 1.36 answered the administrator of a cluster while it restarted.
    const user = 'User "kubernetes-admin" cannot get'
    const refused = (what: string) => refusal(403, 'Forbidden', `${user} ${what}`)
    const node = {
      request: getNode,
      status: 403,
      body: refused('resource "nodes" in API group "" at the cluster scope'),
    }
    const readyz = { request: 'GET /readyz', status: 403, body: refused('path "/readyz"') }
    server.script.push(node, readyz, node, { request: 'GET /readyz' }, { request: getNode, body: nodeAnswer })
    expect(await new ClusterReader(client).get({ apiVersion: 'v1', kind: 'Node', name: 'cp' })).toEqual(nodeAnswer)
  })

  test('does not retry after a 500 for an unknown field', async () => {
    const message = 'failed to create typed patch object: .spec.colour: field not declared in schema'
    const request = 'PATCH /api/v1/nodes/cp?fieldManager=andamio&force=true&fieldValidation=Strict'
    server.script.push({ request, status: 500, body: refusal(500, '', message) })
    const writer = new ClusterWriter(client, () => undefined, new AbortController().signal)
    await expect(writer.apply(nodeAnswer)).rejects.toMatchObject({ status: 422 })
  })

  test('a kind that is not built in is looked up once', async () => {
    const resources = [
      { name: 'lamps', kind: 'Lamp', namespaced: true },
      { name: 'lamps/status', kind: 'Lamp', namespaced: true },
    ]
    server.script.push({ request: 'GET /apis/andamio.dev/v1', body: { resources } })
    for (const name of ['hall', 'yard']) {
      const path = `/apis/andamio.dev/v1/namespaces/default/lamps/${name}`
      server.script.push({ request: `GET ${path}`, body: { metadata: { name } } })
      const found = await new ClusterReader(client).get({ apiVersion: 'andamio.dev/v1', kind: 'Lamp', name })
      expect(found?.metadata.name).toBe(name)
    }
  })
})

describe('the connection', () => {
  test('concurrent reads are one round trip', async () => {
    for (const name of ['a', 'b', 'c']) server.script.push({ request: `GET /api/v1/nodes/${name}`, body: nodeAnswer })
    const reader = new ClusterReader(client)
    await Promise.all(['a', 'b', 'c'].map(name => reader.get({ ...node, name })))
    expect(client.roundTrips).toBe(1)
  })

  test('a connection that breaks is opened again', async () => {
    server.script.push(
      { request: getNode, handler: stream => stream.session?.destroy() },
      { request: getNode, body: nodeAnswer },
    )
    expect(await new ClusterReader(client).get(node)).toEqual(nodeAnswer)
  })

  test('a request without an answer times out', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    server.script.push({ request: getNode, handler: () => vi.advanceTimersByTime(200) })
    const answer = wire.send({ method: 'GET', path: '/api/v1/nodes/cp', timeoutSeconds: 0.2 })
    await expect(answer.finally(() => vi.useRealTimers())).rejects.toThrow('no answer within 0.2 s')
  })

  test('repeats a read whose answer was truncated', async () => {
    const cut = (stream: ServerHttp2Stream): void => {
      stream.respond({ ':status': 200 })
      stream.write('{"metadata":', () => stream.session?.destroy())
    }
    server.script.push({ request: getNode, handler: cut }, { request: getNode, body: nodeAnswer })
    expect(await new ClusterReader(client).get(node)).toEqual(nodeAnswer)
  })

  test('sends nothing to a server of another authority, and does not report absent', async () => {
    const untrusting = new ApiClient(
      new Transport(server.endpoint((await createCaCertificate('other', 1)).certificate)),
    )
    const reading = new ClusterReader(untrusting).get(node)
    await expect(reading).rejects.toMatchObject({ failure: { code: 'cluster-unreachable' }, exit: 69 })
    untrusting.close()
  })

  test('reads changed credentials again, once for all pending requests', async () => {
    const old = new Transport(server.endpoint((await createCaCertificate('other', 1)).certificate))
    let reads = 0
    const renewing = new ApiClient(old, async () => {
      reads++
      return wire
    })
    server.script.push({ request: getNode, body: nodeAnswer }, { request: getNode, body: nodeAnswer })
    const reader = new ClusterReader(renewing)
    expect(await Promise.all([reader.get(node), reader.get(node)])).toEqual([nodeAnswer, nodeAnswer])
    expect(reads).toBe(1)
  })
})

describe('permission', () => {
  test('is requested before every write and every retry of one, and for no read', async () => {
    let permissions = 0
    const careful = new ApiClient(wire, undefined, async () => void permissions++)
    const writer = new ClusterWriter(careful, () => undefined, new AbortController().signal)
    const patch = 'PATCH /api/v1/nodes/cp?fieldManager=andamio'
    server.script.push({ request: patch, status: 503, body: refusal(503, 'ServiceUnavailable') }, { request: patch })
    server.script.push({ request: getNode, body: nodeAnswer })
    await writer.patch(node, {})
    await writer.get(node)
    expect(permissions).toBe(2)
  })

  test('is not needed for anything that a probe does, including dry runs and retries', async () => {
    const refusing = new ApiClient(wire, undefined, () => Promise.reject(new Error('the probe requested permission')))
    const dryRun = 'PATCH /api/v1/nodes/cp?fieldManager=andamio&force=true&fieldValidation=Strict&dryRun=All'
    server.script.push({ request: dryRun, status: 503, body: refusal(503, 'ServiceUnavailable') })
    server.script.push({ request: dryRun, body: nodeAnswer })
    expect(await new ClusterReader(refusing).dryRun(nodeAnswer)).toEqual(nodeAnswer)
  })

  test.each([
    new LeaseRefused({ code: 'lease-lost', message: 'lost' }),
    new AndamioError({ code: 'lease-failed', message: 'no space left on the device' }),
  ])('that is refused ends the write at once with that error, and nothing is sent: $failure.code', async why => {
    const mayWrite = vi.fn().mockRejectedValue(why)
    const careful = new ApiClient(wire, undefined, mayWrite)
    const writer = new ClusterWriter(careful, () => undefined, new AbortController().signal)
    await expect(writer.patch(node, {})).rejects.toBe(why)
    await expect(writer.delete(node)).rejects.toBe(why)
    await expect(writer.evict('app', 'web')).rejects.toBe(why)
    expect(mayWrite).toHaveBeenCalledTimes(3)
  })
})

describe('evicting a pod', () => {
  const request = 'POST /api/v1/namespaces/app/pods/web/eviction'
  test.each([
    [201, true],
    [404, true],
    [429, false],
  ])('status %d means that the pod goes: %s', async (status, goes) => {
    server.script.push({ request, status, body: refusal(status, 'TooManyRequests') })
    const writer = new ClusterWriter(client, () => undefined, new AbortController().signal)
    expect(await writer.evict('app', 'web')).toBe(goes)
  })
})

describe('waiting', () => {
  test('reports what is missing when it changes, and the last state after a timeout', async () => {
    const waits: unknown[] = []
    const writer = new ClusterWriter(client, (_, __, detail) => waits.push(detail), new AbortController().signal)
    const answers = ['one', 'one', 'two']
    await expect(writer.until('three', 1.2, async () => answers.shift() ?? 'two')).rejects.toMatchObject({
      failure: { code: 'wait-timeout', cause: 'two' },
    })
    expect(waits).toEqual(['one', 'two'])
  })

  test.each([429, 500, 503])('waits for an API that answers %d to every attempt', async status => {
    const waits: unknown[] = []
    const writer = new ClusterWriter(client, (_, __, detail) => waits.push(detail), new AbortController().signal)
    const busy = { request: getNode, status, body: refusal(status, 'Busy') }
    server.script.push(busy, { request: getNode, body: nodeAnswer })
    const ask = async () =>
      (await client.call({ method: 'GET', path: '/api/v1/nodes/cp', noRetry: true })) !== undefined
    await writer.until('the node', 60, async () => (await ask()) || 'no node')
    expect(waits).toEqual([`${status} Busy: no`])
  })

  test.each([
    [403, 'no'],
    [500, 'failed to create typed patch object'],
  ])('an API that refuses by %d (%s) ends the wait at once', async (status, message) => {
    const writer = new ClusterWriter(client, () => undefined, new AbortController().signal)
    const final = { request: getNode, status, body: { ...refusal(status, 'Final'), message } }
    server.script.push(final, ...(status === 403 ? [{ request: 'GET /readyz' }, final] : []))
    await expect(writer.until('the node', 60, async () => !!(await writer.get(node)) || 'none')).rejects.toMatchObject({
      failure: { code: 'api-refused' },
    })
  })

  test.each(['to ask again', 'for an answer'])('an interrupted run does not wait %s', async what => {
    const interrupt = new AbortController()
    const writer = new ClusterWriter(client, () => interrupt.abort(), interrupt.signal)
    const ask = async () => (what === 'to ask again' ? 'never' : new Promise<string>(() => interrupt.abort()))
    await expect(writer.until('nothing', 60, ask)).rejects.toThrow(/abort/i)
  })
})

describe('retries', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }))

  /** The answer of kube-apiserver 1.36 while it has too many requests (filters/priority-and-fairness.go). */
  const busy = (seconds?: string) => ({
    status: 429,
    headers: seconds === undefined ? {} : { 'retry-after': seconds },
    body: 'Too many requests, please try again later.',
  })
  const served = { status: 200, headers: {}, body: '{}' }
  const broken = (code: string) => Object.assign(new Error(code), { code })

  /**
   * Sends a request to a server with these answers, of which the last repeats. Returns the number of attempts, and the
   * final status or error code.
   */
  async function sendTo(...answers: readonly (typeof served | Error)[]): Promise<[attempts: number, result: unknown]> {
    let attempts = 0
    let result: unknown
    const send = async () => {
      const answer = answers[Math.min(attempts++, answers.length - 1)] as typeof served | Error
      if (answer instanceof Error) throw answer
      return answer
    }
    withRetries(send, { conflicts: false }).then(
      ({ status }) => {
        result = status
      },
      (error: NodeJS.ErrnoException) => {
        result = error.code
      },
    )
    while (result === undefined) await vi.advanceTimersByTimeAsync(1000)
    return [attempts, result]
  }

  test('retries ten times if the API is busy, as kubectl does', async () => {
    expect(await sendTo(...Array(10).fill(busy()), served)).toEqual([11, 200])
    expect(await sendTo(busy())).toEqual([11, 429])
  })

  test('retries as often after dropped connections, but reports an unreachable API sooner', async () => {
    expect(await sendTo(...Array(10).fill(broken('ECONNRESET')), served)).toEqual([11, 200])
    expect(await sendTo(broken('ECONNREFUSED'))).toEqual([5, 'ECONNREFUSED'])
  })

  test('waits for Retry-After', async () => {
    vi.useRealTimers()
    const began = performance.now()
    const answers = [busy('1'), served]
    expect(await withRetries(async () => answers.shift() ?? served, { conflicts: false })).toBe(served)
    expect(performance.now() - began).toBeGreaterThan(1200)
  })
})
