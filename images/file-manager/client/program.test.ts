import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { partialPrefix } from '../protocol/messages.ts'
import { clientSources, createHome, runInProcess, startClient } from '../testing/client.ts'
import { makeCredentials } from '../testing/credentials.ts'
import { useLabs } from '../testing/lab.ts'
import { bundleProgram } from '../testing/one-file.ts'
import { everythingIn } from '../testing/serving.ts'

suiteNeeds('openssl')

const { lab, folder, made } = useLabs()
const program = await bundleProgram('client', folder())

async function start() {
  const there = await lab()
  const here = folder()
  const env = createHome(folder(), made, '127.0.0.1')
  const node = `127.0.0.1:${there.broker.port}`
  const run = (args: readonly string[], input = '') => runInProcess([node, ...args], here, env, input)
  const begin = (args: readonly string[], input = '') => startClient([program, node, ...args], here, env, input)
  return { ...there, here, env, node, run, begin }
}

const shown = (where: string): string[] => everythingIn(where).filter(name => !name.startsWith(partialPrefix))

describe('the program', () => {
  test('runs one command and exits with its status', async () => {
    const { data, here, env, node, run } = await start()
    const fromSources = (args: readonly string[]) => startClient([clientSources, node, ...args], here, env).ended
    writeFileSync(join(here, 'a.txt'), 'content')
    expect(await fromSources(['upload', 'a.txt'])).toEqual({ exit: 0, out: 'Uploaded a.txt (7 B).\n', err: '' })
    expect(await run(['lls'])).toEqual({ exit: 0, out: 'a.txt\n', err: '' })
    writeFileSync(join(data, 'b.txt'), 'b')
    expect(await run(['download', '*.txt'])).toMatchObject({ exit: 0, err: '' })
    expect(everythingIn(here)).toEqual(['a.txt', 'b.txt'])
    expect(await run(['ls'])).toEqual({ exit: 0, out: 'a.txt\nb.txt\n', err: '' })
    const err = 'error: no.txt: there is no such file. lls lists the remote files.\n'
    expect(await run(['download', 'no.txt'])).toEqual({ exit: 70, out: '', err })
  })

  test('does not prompt without a terminal', async () => {
    const { data, here, run } = await start()
    writeFileSync(join(here, 'a.txt'), 'mine')
    writeFileSync(join(data, 'a.txt'), 'theirs')
    expect(await run(['download', 'a.txt'])).toMatchObject({ exit: 70, err: expect.stringContaining('--force') })
    expect(readFileSync(join(here, 'a.txt'), 'utf8')).toBe('mine')
    expect(await run(['download', 'a.txt', '--force'])).toMatchObject({ exit: 0 })
    expect(readFileSync(join(here, 'a.txt'), 'utf8')).toBe('theirs')
  })

  test('runs all commands from a pipe, and exits with the status of the first failure', async () => {
    const { data, here, run, begin } = await start()
    writeFileSync(join(here, 'a b.txt'), 'x')
    const script = '# a remark\n\nupload nothing.txt\nnonsense\nupload "a b.txt"\nlls\nexit\nupload never.txt\n'
    const { exit, out, err } = await begin([], script).ended
    expect(exit).toBe(70)
    expect(out).toBe('Uploaded a b.txt (1 B).\na b.txt\n')
    expect(err.split('\n')).toEqual([
      'Connected to 127.0.0.1, served by one.',
      'error: line 3: nothing.txt: there is no such file here. ls lists the local files.',
      'error: line 4: there is no command nonsense. Commands: ls, lls, upload, download, help, exit.',
      '',
    ])
    expect(everythingIn(data)).toEqual(['a b.txt'])
    expect((await run([], 'lls')).out).toBe('a b.txt\n')
  })

  test('prints one JSON event per line with --json', async () => {
    const { here, run } = await start()
    writeFileSync(join(here, 'a'), 'content')
    const { out, err, exit } = await run(['--json', 'upload', 'a', 'none'])
    const events = out
      .trim()
      .split('\n')
      .map(line => JSON.parse(line))
    expect(events.every(({ at }) => !Number.isNaN(Date.parse(at)))).toBe(true)
    // On a busy machine this may take more than a second; then there are progress events, too.
    expect(events.filter(({ type }) => type !== 'transfers.progress')).toMatchObject([
      { type: 'connected', node: '127.0.0.1', server: 'one', plainText: false },
      { type: 'transfers.begin', direction: 'upload', files: 2 },
      {
        type: 'transfer.end',
        name: 'none',
        outcome: 'failed',
        problem: { exit: 70, next: 'ls lists the local files.' },
      },
      { type: 'transfer.end', name: 'a', outcome: 'done', size: 7, resumed: 0, sha256: expect.any(String) },
      { type: 'transfers.end', files: 2, done: 1, failed: 1, moved: 7 },
      { type: 'run.end', exit: 70 },
    ])
    expect(exit).toBe(70)
    expect(err).toBe('error: none: there is no such file here. ls lists the local files.\n')
  })

  test.each(['SIGINT', 'SIGTERM'] as const)('stops cleanly at %s, and resumes with the next command', async signal => {
    const { data, gate, here, run, begin } = await start()
    writeFileSync(join(here, 'big'), randomBytes(30_000_000))
    const { child, ended } = begin(['upload', 'big'])
    gate.after(5_000_000, () => {
      gate.hold()
      child.stderr.once('data', () => gate.release())
      child.kill(signal)
    })
    expect(await ended).toMatchObject({ exit: 130, err: expect.stringContaining('again to resume') })
    expect(shown(data)).toEqual([])
    expect((await run(['upload', 'big'])).out).toContain('from an earlier attempt')
  })

  test('leaves no visible file when it is killed, and resumes with the next command', async () => {
    const { data, gate, here, run, begin } = await start()
    const content = randomBytes(30_000_000)
    writeFileSync(join(data, 'big'), content)
    const { child, ended } = begin(['download', 'big'])
    gate.after(5_000_000, () => {
      gate.hold()
      child.kill('SIGKILL')
    })
    expect((await ended).exit).toBe('SIGKILL')
    gate.release()
    expect(shown(here)).toEqual([])
    expect((await run(['download', 'big'])).out).toContain('from an earlier attempt')
    expect(readFileSync(join(here, 'big')).equals(content)).toBe(true)
    expect(everythingIn(here)).toEqual(['big'])
  })
})

describe('exit status', () => {
  test('64 for invalid arguments, before it connects', async () => {
    const env = createHome(folder(), made, '10.0.0.1')
    const byProcess = (args: readonly string[]) => startClient([program, ...args], folder(), env).ended
    const within = (args: readonly string[]) => runInProcess(args, folder(), env)
    for (const [run, args, said] of [
      [byProcess, [], "missing required argument 'NODE_IP'"],
      [byProcess, ['10.0.0.1', '--forse'], "unknown option '--forse'"],
      [within, ['10.0.0.1:99999'], '10.0.0.1:99999 is not an address'],
      [within, ['10.0.0.1', 'put'], 'there is no command put'],
    ] as const) {
      const { exit, err } = await run(args)
      expect([exit, err]).toEqual([64, expect.stringContaining(said)])
    }
  })

  test('65 if the certificate or the token is rejected', async () => {
    const { node, here } = await start()
    const other = makeCredentials(folder())
    const strangers = [
      { ...made, clientToken: other.clientToken },
      { ...made, authority: other.authority },
    ]
    for (const one of strangers) {
      const { exit, err } = await runInProcess([node, 'lls'], here, createHome(folder(), one, '127.0.0.1'))
      expect([exit, err]).toEqual([65, expect.stringContaining('un up again on this machine')])
      expect(err.trim().split('\n')).toHaveLength(1)
    }
  })

  test('69 if the broker is unreachable', async () => {
    const { exit, err } = await startClient(
      [program, '127.0.0.1:1', 'lls'],
      folder(),
      createHome(folder(), made, '127.0.0.1'),
    ).ended
    expect([exit, err]).toEqual([69, expect.stringContaining('127.0.0.1 port 1 cannot be reached')])
  })
})

test('--help lists commands, options and exit codes, and is fast because it loads no TypeScript', () => {
  const env = { ...process.env, NODE_DEBUG: 'esm' }
  const { stdout: help, stderr: loaded } = spawnSync(process.execPath, [clientSources, '--help'], {
    encoding: 'utf8',
    env,
  })
  for (const word of ['lls', 'upload', 'download', '--json', 'Examples:', 'Exit codes:']) expect(help).toContain(word)
  expect(loaded).toContain('clienteFileManager.mjs')
  expect(loaded).not.toMatch(/\.ts\b|\/esbuild\//)
})
