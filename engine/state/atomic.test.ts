import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../testing/scratch.ts'
import { createFile, createFiles, fillFileAtomically, readJson, readJsonIfIntact } from './atomic.ts'

/** Runs a program that replaces a file with the text `old`, after a command of the shell. */
function replaceIn(program: string, before = ':') {
  const folder = writeFolder({ file: 'old' })
  const source = `import fs from 'node:fs'
    import { createFiles, fillFileAtomically, writeFileAtomically } from ${JSON.stringify(new URL('atomic.ts', import.meta.url))}
    process.chdir(${JSON.stringify(folder)})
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

test('new files that fit only in part leave no file and no folder', () => {
  const result = replaceIn(`createFiles([['a', 'x'], ['b/c/d', 'x'], ['b/e', 'x'.repeat(2 ** 21)]])`, 'ulimit -f 1024')
  expect(result).toMatchObject({ end: 1, stderr: expect.stringContaining('b/e cannot be written'), files: ['file'] })
})

test('a new file replaces none, and has the mode that the umask gives', () => {
  const folder = writeFolder({ file: 'old' })
  const [added, old] = [join(folder, 'added'), join(folder, 'file')]
  expect(() => createFiles([added, old].map(path => [path, 'new']))).toThrow(`${old} cannot be written`)
  expect([readdirSync(folder), readFileSync(old, 'utf8')]).toEqual([['file'], 'old'])
  createFile(added, 'new')
  expect(statSync(added).mode).toBe(statSync(old).mode)
  expect(() => createFile(join(folder, 'none/a'), '')).toThrow(/ENOENT.*none\/a'$/)
})

test('a killed transfer keeps the old file, and the next one removes its remains', async () => {
  const killed = replaceIn(`await fillFileAtomically('file', async partial => {
    fs.writeFileSync(partial, 'ne')
    process.kill(process.pid, 'SIGKILL')
  })`)
  expect(killed).toMatchObject({ end: 'SIGKILL', text: 'old', files: [expect.stringMatching(/partial$/), 'file'] })
  const running = `.andamio-${process.ppid}-0.partial`
  const folder = writeFolder(Object.fromEntries([...killed.files, running].map(name => [name, 'old'])))
  await fillFileAtomically(join(folder, 'file'), partial => writeFile(partial, 'new'))
  expect([readdirSync(folder), readFileSync(join(folder, 'file'), 'utf8')]).toEqual([[running, 'file'], 'new'])
})

test.each(['', '{"password":"hunter', '\0\0\0'])('the damaged record %j is named, and not quoted', text => {
  const file = join(writeFolder({ file: text }), 'file')
  expect(() => readJson(file)).toThrow(new RegExp(`^${RegExp.escape(file)} is damaged$`))
  expect([readJsonIfIntact(file), readJson(`${file}.missing`)]).toEqual([undefined, undefined])
})
