import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { expect, it, test, vi } from 'vitest'
import type { SshEndpoint } from './connection.ts'
import { dialFailure, sshSocket, throttleLogin } from './ssh-dial.ts'
import { listen } from './testing/http.ts'

test('at most ten concurrent logins at one sshd; those at others do not wait for them', async () => {
  const begun: string[] = []
  let release: () => void = () => undefined
  const released = new Promise<void>(resolve => {
    release = resolve
  })
  const logins = ['192.0.2.1', '192.0.2.2'].flatMap(address =>
    Array.from({ length: 12 }, () =>
      throttleLogin({ address, port: 22 }, async () => {
        begun.push(address)
        await released
      }),
    ),
  )
  const other = throttleLogin({ address: '192.0.2.1', port: 2222 }, async () => 'another sshd')
  expect(await other).toBe('another sshd')
  const begunAt = (address: string): number => begun.filter(each => each === address).length
  expect([begunAt('192.0.2.1'), begunAt('192.0.2.2')]).toEqual([10, 10])
  release()
  await Promise.all(logins)
  expect([begunAt('192.0.2.1'), begunAt('192.0.2.2')]).toEqual([12, 12])
})

it('sends everything that is written in one tick together, and without delay', async () => {
  const server = createServer()
  const socket = sshSocket('127.0.0.1', await listen(server))
  const [[peer]] = (await Promise.all([once(server, 'connection'), once(socket, 'connect')])) as [[Socket], unknown]
  let came = ''
  peer.on('data', part => {
    came += part
  })
  for (const packet of ['one', 'two']) {
    // An unblocked socket passes on each write within the call.
    for (const part of [packet.slice(0, 1), packet.slice(1), '.']) socket.write(part)
    expect(socket.writableLength).toBe(4)
    await new Promise(resolve => setImmediate(resolve))
    expect(socket.writableLength).toBe(0)
  }
  socket.end()
  await once(peer, 'end')
  expect(came).toBe('one.two.')
  peer.end()
})

it.each([
  ['darwin', '192.168.64.2', 'Local Network'],
  ['darwin', '203.0.113.7', 'sshd listens'],
  ['linux', '192.168.64.2', 'sshd listens'],
] as const)('on %s, no route to %s advises: %s', (platform, address, advice) => {
  vi.spyOn(process, 'platform', 'get').mockReturnValue(platform)
  const error = dialFailure({ code: 'EHOSTUNREACH' }, 'cp', { user: 'ubuntu', address, port: 22 } as SshEndpoint)
  expect(error).toMatchObject({ failure: { next: expect.stringContaining(advice) } })
})
