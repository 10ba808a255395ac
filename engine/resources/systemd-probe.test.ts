import { execFileSync } from 'node:child_process'
import { symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { suiteNeeds } from '../testing/needs.ts'
import { useSharedFolder } from '../testing/scratch.ts'
import { changeTimesScript, checksumScript, hashInputsScript } from './systemd-probe.ts'

suiteNeeds('linux')

const folder = useSharedFolder()
const at = (name: string) => join(folder, name)
const shell = (script: string) => execFileSync('sh', ['-euc', script], { encoding: 'utf8', timeout: 30_000 })

test('only regular files are hashed: reading a pipe would block', () => {
  writeFileSync(at("a 'file'"), 'now\n')
  symlinkSync(at("a 'file'"), at('link'))
  execFileSync('mkfifo', [at('pipe')])
  symlinkSync(at('pipe'), at('to the pipe'))
  const paths = ['pipe', "a 'file'", 'to the pipe', 'gone', '.', 'link'].map(at)
  const lines = shell(checksumScript(paths)).trim().split('\n')
  expect(lines.map(line => line.slice(66))).toEqual([at("a 'file'"), at('link')])
  expect(new Set(lines.map(line => line.slice(0, 64))).size).toBe(1)
  const longList = [...paths, ...Array.from({ length: 100 }, () => at('gone'))]
  expect(shell(checksumScript(longList))).toBe(`${lines.join('\n')}\n`)
  expect(shell(checksumScript([at('pipe')]))).toBe('')
  expect(shell(`${hashInputsScript([at('link'), at('pipe')])}\necho "<$sums>"`)).toBe(`<${lines[1]}>\n`)
})

test.each(Object.entries({ checksumScript, changeTimesScript }))('%s prints the same through xargs', (name, script) => {
  const paths = Array.from({ length: 101 }, (_, index) => at(`${name} ${index}`))
  for (const path of paths) writeFileSync(path, path)
  const [whole, ...halves] = [paths, paths.slice(0, 50), paths.slice(50)].map(part => shell(script(part)))
  expect(whole?.trim().split('\n')).toHaveLength(101)
  expect(whole).toBe(halves.join(''))
})
