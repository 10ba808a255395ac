import { describe, expect, test } from 'vitest'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { times } from '../protocol/limits.ts'
import { useServers } from '../testing/serving.ts'
import { Register } from './broker.ts'

suiteNeeds('openssl')

const { made, lines, folder, broker, server, session } = useServers()

const toBroker = (port: number) => ({ broker: { host: '127.0.0.1', port } })
const registrations = (): string[] => lines.filter(line => line.startsWith('server registered'))

describe('a broker', () => {
  test('sends clients to a server once one is registered, at the host that the client dialled', async () => {
    const { port } = await broker()
    const opened = await session({ port }, { host: '10.55.0.3' })
    await expect(opened.request({ type: 'locate' })).rejects.toMatchObject({ errorCode: 'no-server' })
    await server(folder(), { ...toBroker(port), id: 'server-a' })
    await expect
      .poll(() => opened.request({ type: 'locate' }).catch(() => undefined))
      .toEqual({
        host: '10.55.0.3',
        port: 32001,
      })
    expect(lines.filter(line => line.startsWith('broker started'))).toEqual([`broker started, listening on ${port}`])
    expect(registrations()).toEqual(['server registered: server-a at 127.0.0.1 (1 server)'])
  })

  test('sends clients to the address that --advertise sets', async () => {
    const { port } = await broker({ advertise: { host: 'files.lab', port: 7 } })
    await server(folder(), toBroker(port))
    const opened = await session({ port })
    await expect
      .poll(() => opened.request({ type: 'locate' }).catch(() => undefined))
      .toEqual({ host: 'files.lab', port: 7 })
  })

  test('forgets a server that has disconnected', async () => {
    const { port } = await broker()
    const gone = await server(folder(), toBroker(port))
    await expect.poll(registrations).toHaveLength(1)
    await gone.close(0)
    const opened = await session({ port }, { host: 'a' })
    await expect(opened.request({ type: 'locate' })).rejects.toMatchObject({ errorCode: 'no-server' })
  })

  test('gets its servers back after it is replaced', async () => {
    const first = await broker()
    await server(folder(), toBroker(first.port))
    await server(folder(), { ...toBroker(first.port), id: 'two' })
    await expect.poll(registrations).toHaveLength(2)
    await first.close(0)
    const { port } = await broker({ listen: { host: '127.0.0.1', port: first.port } })
    await expect.poll(registrations).toHaveLength(4)
    const opened = await session({ port }, { host: 'a' })
    expect(await opened.request({ type: 'locate' })).toEqual({ host: 'a', port: 32001 })
  })

  test('rejects a client that registers as a server, and serves each role only its own requests', async () => {
    const { port } = await broker()
    const client = await session({ port })
    const register = { type: 'register', id: 'evil', address: '10.0.0.66' } as const
    await expect(client.request(register)).rejects.toMatchObject({ errorCode: 'unauthorized' })
    await expect(client.request({ type: 'list' })).rejects.toMatchObject({ errorCode: 'unauthorized' })
    await expect(client.request({ type: 'locate' })).rejects.toMatchObject({ errorCode: 'no-server' })
    const asServer = session({ port }, { role: 'server' })
    await expect(asServer).rejects.toMatchObject({ errorCode: 'unauthorized' })
    const health = await session({ port }, { role: 'health', token: undefined })
    await expect(health.request({ type: 'locate' })).rejects.toMatchObject({ errorCode: 'lost' })
    const real = await session({ port }, { role: 'server', token: made.serverToken })
    await expect(real.request({ type: 'locate' })).rejects.toMatchObject({ errorCode: 'unauthorized' })
    await expect(real.request({ type: 'heartbeat' })).rejects.toMatchObject({ errorCode: 'superseded' })
  })
})

test('a server refuses connections with the server role or with a wrong token', async () => {
  const listening = await server(folder())
  for (const hello of [
    { role: 'server', token: made.serverToken },
    { token: made.serverToken },
    { token: '' },
  ] as const)
    await expect(session(listening, hello)).rejects.toMatchObject({ errorCode: 'unauthorized' })
  const health = await session(listening, { role: 'health', token: undefined })
  await expect(health.request({ type: 'list' })).rejects.toMatchObject({ errorCode: 'lost' })
  expect(listening.guests.size).toBe(0)
})

test('a server stays registered while heartbeats arrive on its latest connection', () => {
  let now = 0
  const register = new Register<string>(() => now)
  register.add('x', { id: 'one', address: '10.0.0.1' })
  register.add('y', { id: 'two', address: '10.0.0.2' })
  now = times.serverSilence
  expect([register.heard('y'), register.dropSilent()]).toEqual([true, []])
  now++
  expect(register.dropSilent()).toEqual([{ connection: 'x', id: 'one', address: '10.0.0.1' }])
  expect(register.heard('x')).toBe(false)
  register.add('z', { id: 'two', address: '10.0.0.3' })
  expect(register.living).toEqual([{ id: 'two', address: '10.0.0.3' }])
  expect(register.remove('y')).toBeUndefined()
  expect(register.heard('y')).toBe(false)
  expect(register.remove('z')).toMatchObject({ id: 'two' })
  expect(register.living).toEqual([])
})
