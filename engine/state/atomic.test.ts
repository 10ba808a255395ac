import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../testing/scratch.ts'

/** Runs a program that replaces a file with the text `old`, after a command of the shell. */
function replaceIn(program: string, before = ':') {
  const folder = writeFolder({ file: 'old' })
  const source = `import fs from 'node:fs'
    import { writeFileAtomically } from ${JSON.stringify(new URL('atomic.ts', import.meta.url))}
    const write = text => writeFileAtomically(${JSON.stringify(join(folder, 'file'))}, text)
    ${program}`
  const node = [process.execPath, '--input-type=module', '--eval', source]
  const { status, signal, stderr } = spawnSync('sh', ['-c', `${before}; exec "$@"`, 'sh', ...node], {
    encoding: 'utf8',
  })
  return { end: signal ?? status, stderr, files: readdirSync(folder), text: readFileSync(join(folder, 'file'), 'utf8') }
}

test('Ctrl-C during a write reaches the handler of the program, after the file is whole', () => {
  const result = replaceIn(`const alive = setInterval(() => undefined, 1000)
    process.once('SIGINT', () => { clearInterval(alive); process.exitCode = 130 })
    fs.fsyncSync = () => process.kill(process.pid, 'SIGINT')
    write('new')`)
  expect(result).toMatchObject({ end: 130, files: ['file'], text: 'new' })
})

test('Ctrl-C after a write ends a program without a handler', () => {
  const result = replaceIn(`write('new'); process.kill(process.pid, 'SIGINT'); setTimeout(() => undefined, 9000)`)
  expect(result).toMatchObject({ end: 'SIGINT', files: ['file'], text: 'new' })
})

test('a write that fits only in part fails, and keeps the old file', () => {
  const result = replaceIn(`write('x'.repeat(2 ** 21))`, 'ulimit -f 1024')
  expect(result).toMatchObject({ end: 1, stderr: expect.stringContaining('EFBIG'), files: ['file'], text: 'old' })
})
