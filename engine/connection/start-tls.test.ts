import { once } from 'node:events'
import { get } from 'node:http'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { Worker } from 'node:worker_threads'
import { expect, onTestFinished, test } from 'vitest'
import { createCaCertificate, createServerCertificate } from '../pki/x509.ts'
import { waitForResponse } from './http-response.ts'
import { startTls } from './start-tls.ts'

/** Sets `answered` when it has sent its part of the handshake. */
const server = `const { parentPort, workerData: { cert, key, answered } } = require('node:worker_threads')
const server = require('node:https').createServer({ cert, key }, (_, response) => response.end('served'))
server.on('keylog', () => setImmediate(() => { Atomics.store(answered, 0, 1); Atomics.notify(answered, 0) }))
server.listen(0, '127.0.0.1', () => parentPort.postMessage(server.address().port))`

const authority = await createCaCertificate('test', 1)

async function connectToServer() {
  const { certificate: cert, key } = await createServerCertificate(authority, ['registry'], 1)
  const answered = new Int32Array(new SharedArrayBuffer(4))
  const worker = new Worker(server, { eval: true, execArgv: [], workerData: { cert, key, answered } })
  onTestFinished(async () => void (await worker.terminate()))
  const [port] = await once(worker, 'message')
  const socket = connect(port, '127.0.0.1')
  await once(socket, 'connect')
  return { socket, answered }
}

test('a request works although the server has answered the handshake before it', async () => {
  const { socket, answered } = await connectToServer()
  const secure = startTls({ socket, servername: 'registry', ca: authority.certificate })
  expect(Atomics.wait(answered, 0, 0, 30_000)).not.toBe('timed-out')
  expect(await text(await waitForResponse(get({ createConnection: () => secure })))).toBe('served')
})

test('a wrong certificate fails the request, and closes the connection', async () => {
  const { socket } = await connectToServer()
  const closed = new Promise(resolve => socket.on('close', resolve))
  const secure = startTls({ socket, servername: 'other', ca: authority.certificate })
  await expect(waitForResponse(get({ createConnection: () => secure }))).rejects.toThrow('altnames')
  await closed
})

test.each(['secure', 'socket'] as const)(
  'destroying the idle %s connection closes both, without an error',
  async side => {
    const { socket } = await connectToServer()
    const sides = { socket, secure: startTls({ socket, servername: 'registry', ca: authority.certificate }) }
    await once(sides.secure, 'secureConnect')
    // `once` rejects at an error.
    const closing = Promise.all(Object.values(sides).map(one => once(one.resume(), 'close')))
    sides[side].destroy()
    expect(await closing).toHaveLength(2)
  },
)
