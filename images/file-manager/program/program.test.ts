import { randomBytes } from 'node:crypto'
import { afterEach, describe, expect, test } from 'vitest'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { bundleProgram } from '../testing/one-file.ts'
import { Program } from '../testing/program.ts'
import { everythingIn, useServers } from '../testing/serving.ts'
import { begin, sha256, uploadRequest } from '../testing/transfer.ts'
import { address, listenAddress, number, oneLine, quoted, readArguments, UsageError } from './program.ts'

suiteNeeds('openssl')

const { made, folder, session } = useServers()
/** Bundled as in the images. */
const files = { broker: await bundleProgram('broker', folder()), server: await bundleProgram('server', folder()) }
const programs: Program[] = []
afterEach(async () => {
  for (const program of programs.splice(0)) await program.ended('SIGKILL')
})

function run(name: 'broker' | 'server', ...args: string[]): Program {
  const program = new Program(name, [...args, '--config', made.folder], files[name])
  programs.push(program)
  return program
}

describe('the programs', () => {
  test('connect to each other, answer health checks, and finish open requests at SIGTERM', async () => {
    const data = folder()
    const broker = run('broker', '--listen', '127.0.0.1:0')
    const brokerPort = await broker.port()
    const server = run(
      'server',
      `127.0.0.1:${brokerPort}`,
      '--listen',
      '127.0.0.1:0',
      '--data',
      data,
      '--id',
      'server-1',
    )
    const port = await server.port()
    await broker.waitFor(/(server registered: server-1)/)
    expect(await run('server', '--health', '--listen', String(port)).ended()).toBe(0)

    const opened = await session({ port })
    const content = randomBytes(3_000_000)
    const upload = await begin(opened, uploadRequest('a', content), content, 1_000_000)
    const ended = server.ended('SIGTERM')
    await server.waitFor(/(SIGTERM)/)
    await expect.poll(() => opened.usable).toBe(false)
    await expect(session({ port })).rejects.toMatchObject({ errorCode: 'unreachable' })
    await upload.write(content.subarray(1_000_000))
    expect(await upload.finish(sha256(content))).toMatchObject({ size: content.length })
    expect([await ended, everythingIn(data)]).toEqual([0, ['a']])
    expect(await run('server', '--health', '--listen', String(port)).ended()).toBe(70)
    await broker.waitFor(/(server server-1 left)/)
    expect(await broker.ended('SIGTERM')).toBe(0)
    expect(broker.output + server.output).not.toMatch(new RegExp(`${made.clientToken}|${made.serverToken}`))
  })

  test.each<['broker' | 'server', string[], RegExp]>([
    ['broker', ['somewhere'], /takes no arguments/],
    ['server', [], /takes one argument/],
  ])('report wrong arguments: %s with %j', async (name, args, text) => {
    const program = run(name, ...args)
    expect(await program.ended()).toBe(64)
    expect(program.output).toMatch(text)
  })
})

test('escapes line breaks and control characters in a log line', () => {
  expect(oneLine('a\nb\r\u001b[31mred\u009b\u2028\u202e\0')).toBe(
    'a\\u{a}b\\u{d}\\u{1b}[31mred\\u{9b}\\u{2028}\\u{202e}\\u{0}',
  )
  expect(oneLine('ñandú 日本 😀')).toBe('ñandú 日本 😀')
  expect(quoted('a" b\n')).toBe('"a\\" b\\n"')
  expect(quoted('x'.repeat(1000))).toHaveLength(305)
})

test('flags override their defaults, and unknown flags are refused', () => {
  const defaults = { quota: '5Gi', health: false }
  expect(readArguments(['--quota', '1Mi', 'broker'], defaults)).toEqual({
    flags: { quota: '1Mi', health: false },
    positionals: ['broker'],
  })
  expect(() => readArguments(['--nonsense'], defaults)).toThrow(UsageError)
  expect(() => readArguments(['--nonsense'], defaults)).toThrow(/nonsense/)
  expect(() => readArguments(['--quota'], defaults)).toThrow(UsageError)
})

test('numbers are integers, optionally with a binary unit', () => {
  expect(['512', '4Ki', '1Gi'].map(text => number('quota', text))).toEqual([512, 4096, 2 ** 30])
  for (const text of ['much', '', '-1', '1.5', '4G', '9'.repeat(16), '999999999999999Ti'])
    expect(() => number('quota', text)).toThrow(/--quota takes a number/)
})

test('an address needs a host; a port is enough to listen on', () => {
  expect(address('the broker', 'broker.here', 7070)).toEqual({ host: 'broker.here', port: 7070 })
  expect(address('the broker', 'broker.here:81', 7070)).toEqual({ host: 'broker.here', port: 81 })
  expect(() => address('the broker', 'a b', 7070)).toThrow(/the broker is HOST or HOST:PORT, not a b/)
  expect([listenAddress('7070'), listenAddress('127.0.0.1:0')]).toEqual([
    { port: 7070 },
    { host: '127.0.0.1', port: 0 },
  ])
  for (const text of ['65536', '127.0.0.1:65536', 'here', ''])
    expect(() => listenAddress(text)).toThrow(/--listen takes PORT or HOST:PORT/)
})
