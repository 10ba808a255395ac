import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { useEmptyFolder } from '../testing/scratch.ts'
import type { ExecResult } from './connection.ts'
import { RootShell, RootShells, rootShellCommand } from './root-shell.ts'
import { type RunningCommand, superviseCommand, withTimeLimit } from './running-command.ts'
import { startLocalCommand } from './testing/local.ts'

suiteNeeds('linux')

const folder = useEmptyFolder()
const opened: RunningCommand[] = []
afterEach(() => {
  for (const way of opened.splice(0)) way.abandon()
})

const open = (): RunningCommand => {
  const way = startLocalCommand('here', 'sh', ['-c', `exec ${rootShellCommand}`], process.env)
  opened.push(way)
  return way
}
const broken = (cause: string): Error => new Error(cause)
const answer = (running: RunningCommand, timeoutSeconds = 20): Promise<ExecResult> =>
  superviseCommand(running, { timeoutSeconds }, { host: 'here', command: 'it' })
const shell = (): RootShell => new RootShell(open(), broken)
const run = (in_: RootShell, command: string, input?: string): Promise<ExecResult> =>
  answer(in_.start(withTimeLimit(command, 10), input === undefined ? undefined : Buffer.from(input)))

describe('a root shell', () => {
  test('runs commands one after the other, each with its own input, output and status', async () => {
    const one = shell()
    expect(await run(one, 'cat; echo no >&2; exit 3', 'in\n')).toEqual({
      code: 3,
      stdout: Buffer.from('in\n'),
      stderr: 'no\n',
    })
    expect(await run(one, 'cat')).toEqual({ code: 0, stdout: Buffer.alloc(0), stderr: '' })
    expect(await run(one, 'sh -s', 'printf x\n')).toEqual({ code: 0, stdout: Buffer.from('x'), stderr: '' })
  })

  test('returns any bytes unchanged, also many of them', async () => {
    const bytes = Buffer.from(Array.from({ length: 70_000 }, (_, index) => (index * 7) % 256))
    const { stdout } = await answer(shell().start('timeout 9 cat', bytes))
    expect(stdout.equals(bytes)).toBe(true)
  })

  test('discards input that a command has not read', async () => {
    const one = shell()
    for (const input of ['exit 9\n'.repeat(50_000), 'one line that has no end'])
      expect(await run(one, 'true', input)).toEqual({ code: 0, stdout: Buffer.alloc(0), stderr: '' })
    expect(String((await run(one, 'echo next')).stdout)).toBe('next\n')
  })

  test('isolates its commands from each other', async () => {
    const one = shell()
    await run(one, 'cd /; exit 5')
    await run(one, `it='x'; export it; umask 0777; trap "" TERM`)
    const { stdout } = await run(one, 'echo "[$it] $(umask)"')
    expect(String(stdout)).toMatch(/^\[\] 0?0/)
    expect(String((await run(one, `printf '%s ' "it's" 'a  b' 'c\nd\n'`)).stdout)).toBe("it's a  b c\nd\n ")
  })

  test('reports a timeout of a command, and continues', async () => {
    const one = shell()
    expect((await answer(one.start(withTimeLimit('echo begun; sleep 60', 1)))).code).toBe(124)
    expect((await run(one, 'true')).code).toBe(0)
  })

  test('gives no answer and accepts no further command if it is killed during one', async () => {
    const one = shell()
    const ended = run(one, 'kill -9 $(cut -d" " -f4 /proc/$PPID/stat); echo half')
    await expect(ended).rejects.toThrow("its root shell exited (KILL) without the command's result")
    expect([one.isFree, one.hasEnded]).toEqual([false, true])
  })

  test.each([
    ['that is truncated', 98, (command: string) => `200 0\n${command} # ma`],
    ['that is short and truncated', 0, (command: string) => `0 0 ${command} # ma`],
    ['without the final marker', 98, (command: string) => `0 0 ${command}\n`],
  ])('runs no command %s, as after a broken connection', async (_, code, sent) => {
    const way = open()
    const touched = join(folder, 'touched')
    way.stdin.end(`mark\n${sent(`touch ${touched}`)}`)
    expect(await way.ended).toEqual({ code })
    expect(existsSync(touched)).toBe(false)
  })

  test('runs commands of any length, in any packets', async () => {
    const one = shell()
    for (const length of [1, 100, 190, 200, 5000]) {
      const text = 'x\\ '.repeat(length)
      expect(String((await answer(one.start(`printf %s '${text}'`))).stdout)).toBe(text)
    }
  })

  test('ends with its connection', async () => {
    const way = open()
    way.stdin.end('mark\n')
    expect(await way.ended).toEqual({ code: 0 })
  })
})

describe('the root shells of a connection', () => {
  test('are as many as there are concurrent commands, and are reused', async () => {
    const opens = vi.fn(async () => open())
    const shells = new RootShells(opens, broken)
    const start = async (command: string): Promise<string> =>
      String((await answer(await shells.start(withTimeLimit(command, 9), undefined, 1000))).stdout)
    expect(await Promise.all([start('echo 1'), start('echo 2')])).toEqual(['1\n', '2\n'])
    expect(await start('echo 3')).toBe('3\n')
    expect(opens).toHaveBeenCalledTimes(2)
    shells.closeIdle()
    shells.closeIdle()
    expect(await start('echo 4')).toBe('4\n')
    expect(opens).toHaveBeenCalledTimes(3)
  })
})
