import { createServer, type Socket } from 'node:net'
import { expect, it, vi } from 'vitest'
import { sendsSshBanner, waitForSsh } from './ssh-banner.ts'
import { listen } from './testing/http.ts'
import { findFreePort } from './testing/port.ts'

const startServer = (onConnection: (socket: Socket) => void, port?: number): Promise<number> =>
  listen(createServer(onConnection), port)

it('accepts only a banner as an answer', async () => {
  const ssh = await startServer(socket => socket.end('SSH-2.0-OpenSSH_9.2p1\r\n'))
  expect(await sendsSshBanner('127.0.0.1', ssh, 30_000)).toBe(true)
  const web = await startServer(socket => socket.end('HTTP/1.1 400 Bad Request\r\n'))
  expect(await sendsSshBanner('127.0.0.1', web, 30_000)).toBe(false)
  const silent = await startServer(() => {})
  expect(await sendsSshBanner('127.0.0.1', silent, 50)).toBe(false)
  const hangsUp = await startServer(socket => socket.destroy())
  expect(await sendsSshBanner('127.0.0.1', hangsUp, 30_000)).toBe(false)
})

it('waits for a server that is not up yet', async () => {
  const port = await findFreePort()
  let tries = 0
  const throwIfHostFailed = async () => {
    tries += 1
    if (tries === 2) await startServer(socket => socket.end('SSH-2.0-x\r\n'), port)
  }
  expect(await waitForSsh({ address: '127.0.0.1', port, limitSeconds: 10, throwIfHostFailed })).toBe(true)
  expect(tries).toBe(2)
})

it('stops waiting at an interrupt, during an attempt and between two', async () => {
  const interrupted = async (port: number, interrupt: AbortController) => {
    const throwIfHostFailed = vi.fn(async () => interrupt.abort())
    const wait = { address: '127.0.0.1', port, limitSeconds: 60, throwIfHostFailed, signal: interrupt.signal }
    await expect(waitForSsh(wait)).rejects.toMatchObject({ name: 'AbortError' })
    return throwIfHostFailed.mock.calls.length
  }
  const interrupt = new AbortController()
  expect(await interrupted(await startServer(() => interrupt.abort()), interrupt)).toBe(0)
  expect(await interrupted(await startServer(socket => socket.destroy()), new AbortController())).toBe(1)
})

it('gives up after its time limit, or as soon as the host has failed', async () => {
  const port = await startServer(socket => socket.destroy())
  const wait = { address: '127.0.0.1', port, limitSeconds: 0.3 }
  expect(await waitForSsh({ ...wait, throwIfHostFailed: async () => undefined })).toBe(false)
  const throwIfHostFailed = () => Promise.reject(new Error('it has ended'))
  await expect(waitForSsh({ ...wait, limitSeconds: 60, throwIfHostFailed })).rejects.toThrow('it has ended')
})
