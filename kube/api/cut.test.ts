import type { ServerHttp2Stream } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { ApiClient } from './client.ts'
import { ClusterReader } from './reader.ts'
import { ScriptedServer } from './testing/scripted-server.ts'
import { Transport } from './transport.ts'

let server: ScriptedServer
let wire: Transport
/** The connection below the wire, which could be a tunnel. */
let tunnel: Socket | undefined
beforeEach(async () => {
  server = await ScriptedServer.start()
  tunnel = undefined
  wire = new Transport(server.endpoint(), async () => {
    tunnel = connect(server.endpoint().port, '127.0.0.1')
    return tunnel
  })
})
afterEach(async () => {
  wire.close()
  await server.close()
})

const get = (path: string, timeoutSeconds = 20) => ({ method: 'GET', path, timeoutSeconds }) as const
const parts = [
  ['the headers', ''],
  ['the headers and half of the body', '{"items":'],
] as const

/** Returns a handler that sends only the beginning of an answer; `begun` resolves once the client has read it. */
function answerPart(text: string) {
  let tell: (stream: ServerHttp2Stream) => void
  const begun = new Promise<ServerHttp2Stream>(resolve => {
    tell = resolve
  })
  const instead = (stream: ServerHttp2Stream): void => {
    stream.respond({ ':status': 200, 'content-type': 'application/json' })
    // The client answers pings only after it has read what was sent before.
    const sent = () => stream.session?.ping(() => tell(stream))
    if (text === '') sent()
    else stream.write(text, sent)
  }
  return { instead, begun }
}

describe.each(parts)('an answer that ends after %s', (_, text) => {
  const cuts: readonly (readonly [string, (stream: ServerHttp2Stream) => unknown])[] = [
    ['another request on the connection is given up', () => wire.send(get('/silent', 0.1)).catch(() => undefined)],
    ['this side closes the connection', () => wire.close()],
    ['the server drops the connection', stream => stream.session?.destroy()],
    ['the server ends only this stream', stream => stream.destroy(new Error('stream destroyed'))],
    ['the tunnel ends', () => tunnel?.end()],
    ['the tunnel breaks', () => tunnel?.destroy()],
  ]

  test.each(cuts)('is an error if %s', async (_, cut) => {
    const { instead, begun } = answerPart(text)
    server.script.push({ request: 'GET /half', handler: instead }, { request: 'GET /silent', handler: () => undefined })
    const half = wire.send(get('/half')).then(
      ({ body }) => `accepted: ${body}`,
      (error: Error) => error.message,
    )
    await cut(await begun)
    expect(await half).not.toMatch(/accepted|no answer/)
  })
})

describe('a list that the server ends early', () => {
  const request = 'GET /api/v1/nodes'
  const nodes = { apiVersion: 'v1', kind: 'Node' }
  const ends = (text: string) => (stream: ServerHttp2Stream) => {
    stream.respond({ ':status': 200, 'content-type': 'application/json' })
    stream.end(text)
  }

  test.each(parts)('is requested again after %s', async (_, text) => {
    server.script.push({ request, handler: ends(text) }, { request, body: { items: [{ metadata: { name: 'cp' } }] } })
    expect(await new ClusterReader(new ApiClient(wire)).list(nodes)).toEqual([{ ...nodes, metadata: { name: 'cp' } }])
    expect(server.script).toEqual([])
  })

  test('is reported as an unreachable API if that continues', async () => {
    for (let i = 0; i < 5; i++) server.script.push({ request, handler: ends('') })
    await expect(new ClusterReader(new ApiClient(wire)).list(nodes)).rejects.toMatchObject({
      exit: 69,
      failure: { code: 'cluster-unreachable', cause: 'its response is empty' },
    })
  })
})
