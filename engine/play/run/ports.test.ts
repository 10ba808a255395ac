import { randomBytes } from 'node:crypto'
import dns from 'node:dns'
import { EventEmitter, once } from 'node:events'
import { connect, createServer, type LookupFunction } from 'node:net'
import { type Duplex, PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { Connection } from '../../connection/connection.ts'
import { sshEndpoint } from '../../connection/testing/endpoint.ts'
import { listen } from '../../connection/testing/http.ts'
import { findFreePort } from '../../connection/testing/port.ts'
import { needs, suiteNeeds } from '../../testing/needs.ts'
import { directPorts, firewalledHost } from '../testing/ports.ts'
import { loopback, Ports } from './ports.ts'

suiteNeeds('ssh-keygen')

const startEcho = (): Promise<number> => listen(createServer({ allowHalfOpen: true }, socket => socket.pipe(socket)))

const exchange = (stream: Duplex, data: string | Buffer): Promise<Buffer> => buffer(stream.end(data))

test('a port that answers directly needs no SSH', async () => {
  const [ports, port] = [directPorts(new Map([['node', loopback]])), await startEcho()]
  expect(String(await exchange(await ports.connect('node', port), 'hello'))).toBe('hello')
  expect(await ports.expose('node', port)).toEqual({ host: loopback, port })
})

test('a port that opens only after the direct attempt has failed is direct all the same', async () => {
  const port = await findFreePort()
  const forward = async () => {
    await listen(createServer(), port)
    return new PassThrough()
  }
  const node = { is: 'running', address: loopback, endpoint: sshEndpoint({ address: loopback }) } as const
  const connection = { forward } as unknown as Connection
  const ports = new Ports({ found: new Map([['node', node]]), session: async () => ({ connection }) })
  expect(await ports.isDirect('node', port)).toBe(true)
})

test('a forwarded port carries what its client sends after the server has finished sending', async () => {
  const received = Promise.withResolvers<Buffer>()
  const server = createServer({ allowHalfOpen: true }, socket => received.resolve(buffer(socket.end('greeting'))))
  const ports = directPorts(new Map([['node', loopback]]))
  onTestFinished(() => ports.close())
  const client = connect({ ...(await ports.forward(0, 'node', await listen(server))), allowHalfOpen: true })
  await once(client.resume(), 'end')
  client.end('upload')
  expect(String(await received.promise)).toBe('upload')
})

describe('a forwarded port whose direct route is slower than its head start', () => {
  /** The direct route opens only once SSH has been tried. */
  async function useForward(tunnel: (port: number) => Promise<Duplex>) {
    const accepted = vi.fn(socket => socket.on('error', () => {}).pipe(socket))
    const port = await listen(createServer({ allowHalfOpen: true }, accepted))
    const sshAttempt = new EventEmitter()
    const triedSsh = once(sshAttempt, 'start')
    const { lookup } = dns
    const slowLookup: LookupFunction = (host, options, done) => {
      if (host === 'far.test') triedSsh.then(() => lookup(loopback, options, done))
      else lookup(host, options, done)
    }
    const delayed = vi.spyOn(dns, 'lookup').mockImplementation(slowLookup as typeof lookup)
    onTestFinished(() => delayed.mockRestore())
    const forward = () => {
      sshAttempt.emit('start')
      return tunnel(port)
    }
    const node = { is: 'running', address: loopback, endpoint: sshEndpoint({ address: 'far.test' }) } as const
    const connection = { forward } as unknown as Connection
    const ports = new Ports({ found: new Map([['node', node]]), session: async () => ({ connection }) })
    onTestFinished(() => ports.close())
    const answer = await exchange(connect(await ports.forward(0, 'node', port)), 'hello')
    return { answer: String(answer), connections: accepted.mock.calls.length }
  }

  test('opens one connection for its first client', async () => {
    async function tunnel(port: number) {
      const socket = connect({ host: loopback, port })
      await once(socket, 'connect')
      return socket
    }
    expect(await useForward(tunnel)).toEqual({ answer: 'hello', connections: 1 })
  })

  test('works where sshd forbids forwarding', async () => {
    const forbid = () => Promise.reject(new Error('administratively prohibited'))
    expect(await useForward(forbid)).toEqual({ answer: 'hello', connections: 1 })
  })
})

describe.runIf(needs('root', '/usr/sbin/sshd'))('a host of which only SSH is reachable', () => {
  const host = firewalledHost()

  test('is reached by its name and by both addresses', async () => {
    const [ports, port] = [host.ports(), await startEcho()]
    for (const target of ['node', host.publicAddress, loopback])
      expect(String(await exchange(await ports.connect(target, port), target))).toBe(target)
    expect(await ports.isDirect('node', port)).toBe(false)
  })

  test('gets a local port that carries more than an SSH window, until the run ends', async () => {
    const [ports, port, data] = [host.ports(), await startEcho(), randomBytes(6_000_000)]
    const local = await ports.expose('node', port)
    expect(local.port).not.toBe(port)
    expect((await exchange(connect(local), data)).equals(data)).toBe(true)
    ports.close()
    await expect(once(connect(local), 'connect')).rejects.toThrow('ECONNREFUSED')
  })

  test('a closed port is reported with the errors of both routes', async () => {
    await expect(host.ports().connect('node', await findFreePort())).rejects.toThrow(
      /ECONNREFUSED.*through SSH.*refused/,
    )
  })

  test('behind published ports, it has its own address, and only those ports are direct', async () => {
    const ports = host.ports({
      endpoint: sshEndpoint(),
      address: '127.0.0.3',
      published: new Map([[80, await startEcho()]]),
    })
    expect(ports.addressOf('node')).toBe('127.0.0.3')
    expect(String(await exchange(await ports.connect('node', 80), 'hello'))).toBe('hello')
    expect([await ports.isDirect('node', 80), await ports.isDirect('node', 81)]).toEqual([true, false])
  })
})
