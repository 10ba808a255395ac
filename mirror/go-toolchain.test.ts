import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { AndamioError } from '../engine/errors.ts'
import { writeProgram } from '../engine/testing/files.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import type { DebianSuite } from './debian-archive.ts'
import { debianGo, fetchGo, findGo, isNewEnough, minGoVersion, unpackGo } from './go-toolchain.ts'
import { kernel } from './kernel.ts'
import { everyStep } from './steps.ts'
import { buildOptions } from './testing/fixtures.ts'

suiteNeeds('linux', 'dpkg-deb')

const [cache, bin, packages] = [useEmptyFolder(), useEmptyFolder(), useEmptyFolder()]
const install = (version: string) => writeProgram(bin, 'go', `[ "$GOTOOLCHAIN" = local ] && echo ${version}`)

beforeEach(() => {
  vi.stubEnv('PATH', [bin, process.env.PATH].join(delimiter))
  writeProgram(bin, 'go', 'exit 127')
})

/** Has the names and the layout of golang-1.26-go 1.26.12-1~bpo13+1; its `go` only prints the version. */
function suiteWith(...versions: readonly string[]): DebianSuite {
  const minorOf = (version: string) => version.replace(/\.\d+$/, '')
  const names = versions.map(version => `golang-${minorOf(version)}-go`)
  return {
    name: 'sample',
    search: async pattern => names.filter(name => new RegExp(pattern).test(name)),
    async fetch([name = '']) {
      const version = versions[names.indexOf(name)] as string
      const tree = join(packages, version)
      const programs = join(tree, `usr/lib/go-${minorOf(version)}/bin`)
      for (const folder of [programs, join(tree, 'DEBIAN')]) mkdirSync(folder, { recursive: true, mode: 0o755 })
      writeProgram(programs, 'go', `echo go${version}`)
      writeFileSync(join(tree, 'DEBIAN/control'), `Package: ${name}\nVersion: ${version}\nArchitecture: all\n`)
      execFileSync('dpkg-deb', ['--build', tree, `${tree}.deb`], { stdio: 'ignore' })
      return [`${tree}.deb`]
    },
  }
}

/** Suites that are not given cannot be read. */
function fetchFrom(suites: Readonly<Record<string, DebianSuite>>) {
  const unreadable = new AndamioError({ code: 'mirror-step-failed', message: 'apt-get update failed' })
  const open = async (_: unknown, name: string) => suites[name] ?? Promise.reject(unreadable)
  return fetchGo(buildOptions(cache), { ...debianGo, build: work => unpackGo(work, open) })
}

const versionWith = (env: NodeJS.ProcessEnv) => execFileSync('go', { env, encoding: 'utf8' }).trim()

test('compares the patch version too', () => {
  const accepted = ['go1.27.5', 'go1.27.12', 'go1.27.5 X:nodwarf5', 'go1.28rc1', 'go2.0']
  expect([...accepted, 'go1.26.12', 'go1.27.4', 'go1.27rc2', 'go1.9.9', 'devel', ''].filter(isNewEnough)).toEqual(
    accepted,
  )
})

test('no module of the mirror or of an image asks for a newer Go', () => {
  const modules = ['go', '../images'].flatMap(folder =>
    readdirSync(join(import.meta.dirname, folder), { recursive: true, encoding: 'utf8' })
      .filter(path => path.endsWith('go.mod'))
      .map(path => readFileSync(join(import.meta.dirname, folder, path), 'utf8')),
  )
  const asked = modules.map(text => /^go (\S+)/m.exec(text)?.[1] ?? '')
  expect(asked.sort((one, other) => one.localeCompare(other, 'en', { numeric: true })).at(-1)).toBe(minGoVersion)
})

test('only Go programs and the base image golang use Go, and no key depends on it', () => {
  const names = everyStep.filter(step => step.usesGo).map(({ name }) => name)
  expect(names).toEqual(everyStep.map(({ name }) => name).filter(name => /^(go|base-golang)-/.test(name)))
  expect(names).not.toContain(kernel.name)
  expect(everyStep.flatMap(step => step.needs)).not.toContain(debianGo)
})

test('takes the installed Go if it is new enough, and else the one in the cache', async () => {
  install('go1.26.3')
  expect(await findGo(cache)).toBeUndefined()
  const fetched = await fetchFrom({ 'stable-backports': suiteWith('1.28.1', '1.26.9', '1.27.12') })
  expect(versionWith(fetched)).toBe('go1.27.12')
  expect(await findGo(cache)).toEqual(fetched)
  install('go1.27.5')
  expect(await findGo(cache)).toEqual({})
})

test('skips a suite that cannot be read, and one whose Go is too old', async () => {
  expect(versionWith(await fetchFrom({ testing: suiteWith('1.26.7'), sid: suiteWith('1.27.6') }))).toBe('go1.27.6')
})

test('a failed download names the version that is needed, and the one that is installed', async () => {
  const failure = { code: 'go-missing', message: expect.stringContaining(minGoVersion), cause: 'apt-get update failed' }
  await expect(fetchFrom({})).rejects.toMatchObject({ failure })
  install('go1.26.3')
  await expect(fetchFrom({})).rejects.toMatchObject({
    failure: { code: 'go-too-old', message: expect.stringContaining('has go1.26.3') },
  })
})
