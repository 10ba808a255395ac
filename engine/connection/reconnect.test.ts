import { Duplex, Readable } from 'node:stream'
import { describe, expect, test, vi } from 'vitest'
import { needs } from '../testing/needs.ts'
import type { Connection } from './connection.ts'
import { unreachable } from './failures.ts'
import { connectWithReconnect, ReadOnlyConnection } from './reconnect.ts'
import { connectLocal } from './testing/local.ts'
import { type Entry, ScriptedConnection } from './testing/scripted-connection.ts'

const lost = unreachable('cp', 'the connection broke')
const read = { command: 'sh -s', stdin: 'cat /etc/hostname' }
const write = { command: 'sh -s', stdin: 'touch /x' }
const ask = { reads: true, stdin: read.stdin, timeoutSeconds: 5 } as const

/** Uses one ledger for each connection in turn; closing them all verifies that each got the expected commands. */
async function over(...hosts: readonly (readonly Entry[])[]) {
  const ledgers = hosts.map(entries => new ScriptedConnection('cp', entries))
  const connect = vi.fn(async () => ledgers[connect.mock.calls.length - 1] ?? Promise.reject(lost))
  return {
    connection: await connectWithReconnect(connect),
    connect,
    settled: () => Promise.all(ledgers.map(ledger => ledger.close())),
  }
}

describe('after a break', () => {
  test('a read is repeated on a new connection, and both count', async () => {
    const { connection, settled } = await over(
      [
        { ...read, answer: { stdout: 'first' } },
        { ...read, answer: lost },
      ],
      [{ ...read, answer: { stdout: 'again' } }],
    )
    await connection.exec('sh -s', ask)
    expect((await connection.exec('sh -s', ask)).stdout.toString()).toBe('again')
    expect(connection.roundTrips).toBe(2)
    await settled()
  })

  test('a write is not repeated; the next command uses a new connection', async () => {
    const { connection, settled } = await over([{ ...write, answer: lost }], [{ ...read, answer: { stdout: 'here' } }])
    await expect(connection.exec('sh -s', { stdin: write.stdin, timeoutSeconds: 5 })).rejects.toBe(lost)
    expect((await connection.exec('sh -s', ask)).stdout.toString()).toBe('here')
    await settled()
  })

  test('a read whose input was a stream is not repeated', async () => {
    const { connection, connect, settled } = await over([{ command: 'cat', stdin: 'x', answer: lost }])
    await expect(connection.exec('cat', { reads: true, stdin: Readable.from(['x']), timeoutSeconds: 5 })).rejects.toBe(
      lost,
    )
    expect(connect).toHaveBeenCalledTimes(1)
    await settled()
  })

  test('a read that is lost twice is given up', async () => {
    const { connection, connect, settled } = await over([{ ...read, answer: lost }], [{ ...read, answer: lost }], [])
    await expect(connection.exec('sh -s', ask)).rejects.toBe(lost)
    expect(connect).toHaveBeenCalledTimes(2)
    await settled()
  })

  test('reads that were cut off by the same break share one new connection', async () => {
    const four = Array<Entry>(4).fill({ ...read, answer: lost })
    const { connection, connect, settled } = await over(
      four,
      Array<Entry>(4).fill({ ...read, answer: { stdout: 'here' } }),
    )
    const answers = await Promise.all(four.map(() => connection.exec('sh -s', ask)))
    expect(answers.map(({ stdout }) => String(stdout))).toEqual(['here', 'here', 'here', 'here'])
    expect(connect).toHaveBeenCalledTimes(2)
    await settled()
  })

  test('a stream is opened on a new connection if the old one is broken', async () => {
    const stream = new Duplex()
    const [first, second] = [new ScriptedConnection('cp', []), new ScriptedConnection('cp', [])]
    const connections: Connection[] = [
      Object.assign(first, { forward: () => Promise.reject(lost) }),
      Object.assign(second, { forward: async () => stream }),
    ]
    const connection = await connectWithReconnect(async () => connections.shift() as Connection)
    expect(await connection.forward('127.0.0.1', 6443)).toBe(stream)
    expect(await connection.forward('127.0.0.1', 6443)).toBe(stream)
    expect(connections).toEqual([])
  })

  test('a refused stream does not count as a break', async () => {
    const refused = new Error('(SSH) Channel open failure: administratively prohibited')
    const only = Object.assign(new ScriptedConnection('cp', []), { forward: () => Promise.reject(refused) })
    const connect = vi.fn(async () => only)
    await expect((await connectWithReconnect(connect)).forward('127.0.0.1', 1)).rejects.toBe(refused)
    expect(connect).toHaveBeenCalledTimes(1)
  })

  test('another error does not count as a break', async () => {
    const own = new Error('command-timeout')
    const { connection, connect, settled } = await over([{ ...read, answer: own }])
    await expect(connection.exec('sh -s', ask)).rejects.toBe(own)
    expect(connect).toHaveBeenCalledTimes(1)
    await settled()
  })
})

describe('the ledger', () => {
  test.each([
    ['another command', () => new ScriptedConnection('h', [{ command: 'a', answer: {} }]), 'b', ''],
    ['another input', () => new ScriptedConnection('h', [{ command: 'a', stdin: /^y/, answer: {} }]), 'a', 'x'],
    ['unexpected input', () => new ScriptedConnection('h', [{ command: 'a', answer: {} }]), 'a', 'x'],
    ['an unexpected command', () => new ScriptedConnection('h', []), 'a', ''],
  ])('fails on %s, even if the error is swallowed', async (_, make, command, stdin) => {
    const ledger = make()
    await expect(ledger.exec(command, { stdin, timeoutSeconds: 1 })).rejects.toThrow('h expected')
    await expect(ledger.close()).rejects.toThrow('h expected')
  })

  test('fails on a missing command', async () => {
    await expect(new ScriptedConnection('h', [{ command: 'a', answer: {} }]).close()).rejects.toThrow('h never got a')
  })
})

test('a read that was cut off by `close` is not repeated, because a new connection would never be closed', async () => {
  let cutOff: (error: Error) => void = () => undefined
  const first: Connection = {
    host: 'cp',
    roundTrips: 0,
    exec: () =>
      new Promise((_, reject) => {
        cutOff = reject
      }),
    forward: () => Promise.reject(lost),
    close: async () => cutOff(lost),
  }
  const connect = vi.fn(async () => first)
  const connection = await connectWithReconnect(connect)
  const reading = connection.exec('sh -s', ask)
  await Promise.all([connection.close(), expect(reading).rejects.toBe(lost)])
  expect(connect).toHaveBeenCalledTimes(1)
})

test.runIf(needs('root'))('a command that may write never reaches the host; a read does, with its answer', async () => {
  const reading: string[] = []
  const inner = connectLocal('here')
  const recorded: Connection = {
    host: 'here',
    roundTrips: 0,
    close: () => inner.close(),
    forward: (address, port) => inner.forward(address, port),
    exec: (command, options) => {
      reading.push(command)
      return inner.exec(command, options)
    },
  }
  const gate = new ReadOnlyConnection(recorded)
  const write = gate.exec('sh -s', { stdin: 'echo ok', timeoutSeconds: 5 })
  await expect(write).rejects.toMatchObject({ failure: { code: 'check-mode-write', place: 'here: sh -s' } })
  expect(reading).toEqual([])
  const read = await gate.exec('sh -s', { reads: true, stdin: 'echo ok', timeoutSeconds: 5 })
  expect(read.stdout.toString()).toBe('ok\n')
})
