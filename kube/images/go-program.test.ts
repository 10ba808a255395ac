import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { writeProgram } from '../../engine/testing/files.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { compileGo, goProgram } from './go-program.ts'
import type { GoToolchainSource } from './program.ts'
import { useFakePrograms } from './testing/fake-programs.ts'

const program = useFakePrograms()

/** Prints its version as `go version` of Go 1.26 does. */
const fakeGo = (version: string) =>
  `if [ "$1" = version ]; then echo go version go${version} linux/amd64; else echo ${version} >built-by; fi`

/** Returns the version that has compiled the program. */
async function build(installed: string, fetch: GoToolchainSource['fetch']): Promise<string> {
  program('go', fakeGo(installed))
  const folder = writeFolder({ 'go.mod': 'module hello\n' })
  const supply = { find: async () => undefined, canFetch: async () => true, fetch }
  await goProgram.build({ name: 'hello', folder, platform: 'linux/amd64' }, folder, supply)
  return readFileSync(join(folder, 'built-by'), 'utf8').trim()
}

test('a downloaded Go replaces one that is too old', async () => {
  const PATH = writeFolder()
  writeProgram(PATH, 'go', fakeGo('1.26.12'))
  expect(await build('1.26.3', async () => ({ PATH }))).toBe('1.26.12')
})

test('the time left follows from the packages that are not compiled yet', async () => {
  program('go', 'case $1 in list) printf "a\\nb\\nc\\nd\\n" ;; build) printf "a\\na warning\\nb\\nc\\n" >&2 ;; esac')
  const folder = writeFolder({ 'go.mod': 'module hello\n' })
  const details: unknown[] = []
  vi.spyOn(performance, 'now').mockImplementation(() => details.length * 180_000)
  await compileGo({ name: 'hello', folder, platform: 'linux/amd64' }, folder, undefined, event => {
    if (event.type === 'progress') details.push(event.detail)
  })
  expect(details.slice(1)).toEqual([
    'compiling 2 of 4 packages, about 3 min left',
    'compiling 3 of 4 packages, about 2 min left',
    'built',
  ])
})

test('after a failed download, the installed Go is tried if it can fetch a toolchain', async () => {
  const offline = () => Promise.reject(new Error('offline'))
  expect(await build('1.26.3', offline)).toBe('1.26.3')
  await expect(build('1.18.1', offline)).rejects.toThrow('offline')
})
