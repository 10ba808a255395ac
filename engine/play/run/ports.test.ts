import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { type Duplex, PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { describe, expect, test } from 'vitest'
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
