import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { type CommandOptions, runCommand } from './command.ts'

const folder = useEmptyFolder()
const run = (script: string, options?: CommandOptions, signal = new AbortController().signal) =>
  runCommand('sh', ['-c', script], { step: 'sample', logFile: join(folder, 'log'), signal }, options)

test('returns stdout, reports every line, and logs both streams', async () => {
  const lines: string[] = []
  expect(await run('cat; echo out; echo err >&2', { stdin: 'in\n', onLine: line => lines.push(line) })).toBe(
    'in\nout\n',
  )
  expect(lines.sort()).toEqual(['err', 'in', 'out'])
  const log = await readFile(join(folder, 'log'), 'utf8')
  expect(log).toContain('$ sh -c cat; echo out')
  expect(log).toContain('err\n')
})

test("finds programs in sbin, which a user's PATH lacks", async () => {
  expect(await run('command -v ldconfig', { env: { PATH: '/usr/bin:/bin' } })).toMatch(/sbin\/ldconfig\n$/)
})

test('a full disk is named, whether the log or the program meets it', async () => {
  const place = { step: 'sample', logFile: '/dev/full', signal: new AbortController().signal }
  await expect(runCommand('echo', ['out'], place)).rejects.toMatchObject({ failure: { code: 'disk-full' } })
  await expect(run('echo out | cat >/dev/full')).rejects.toMatchObject({
    failure: { next: expect.stringContaining('Free some disk space') },
  })
})

test('ignores EPIPE if a program ends without reading its input', async () => {
  expect(await run('echo done', { stdin: 'x'.repeat(1e6) })).toBe('done\n')
})

test('ends the process group of a program without output after the limit', async () => {
  const begun = Date.now()
  await expect(run('echo begun; sleep 60 & sleep 60', { silenceSeconds: 0.3 })).rejects.toMatchObject({
    failure: { cause: 'no output for 0.3 s', place: join(folder, 'log') },
  })
  expect(Date.now() - begun).toBeLessThan(30_000)
})

test('a program that makes progress may take as long as it needs', async () => {
  const script = 'for n in 1 2 3 4 5 6 7 8 9 10; do echo $n >&2; sleep 0.3; done; echo done'
  expect(await run(script, { silenceSeconds: 2 })).toBe('done\n')
})

test('cancelling ends the whole group', async () => {
  const stop = new AbortController()
  const started = run('sleep 60 & echo go; sleep 60', { onLine: () => stop.abort() }, stop.signal)
  await expect(started).rejects.toThrow('aborted')
})

test('names a program that does not exist', async () => {
  const place = { step: 'sample', logFile: join(folder, 'log'), signal: new AbortController().signal }
  await expect(runCommand('no-such-program', [], place)).rejects.toMatchObject({
    failure: { stderr: [expect.stringContaining('no-such-program')] },
  })
})

test('a cancelled run lets a command finish that must not be interrupted', async () => {
  const stop = new AbortController()
  const file = join(folder, 'finished')
  const script = `echo go; sleep 0.3; echo yes >${file}`
  const started = run(script, { letFinish: true, onLine: () => stop.abort() }, stop.signal)
  await expect(started).rejects.toThrow('aborted')
  expect(await readFile(file, 'utf8')).toBe('yes\n')
})
