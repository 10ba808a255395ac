import { chmodSync, lstatSync, type PathLike, type Stats } from 'node:fs'
import { chmod, mkdir, rename, rm, symlink, utimes, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { write, writeFiles } from '../../engine/testing/files.ts'
import { useEmptyFolder, writeFolder } from '../../engine/testing/scratch.ts'
import { buildContext, bundledExecutables, type ImageBuild, imageContext } from './context.ts'

// `{ spy: true }` would also replace the methods of all streams, for the files that this process runs later.
vi.mock('node:fs', async original => {
  const fs = await original<typeof import('node:fs')>()
  return { ...fs, lstatSync: vi.fn(fs.lstatSync) }
})

const folder = useEmptyFolder()
const read = () => imageContext('demo', 'linux/amd64', folder)
const tag = (platform = 'linux/amd64') => imageContext('demo', platform, folder).tag

beforeEach(() => writeFiles(folder, { Dockerfile: 'FROM scratch\n', 'src/main': 'one\n' }))

test("the tag does not depend on the sources' times and folder", async () => {
  const before = tag()
  expect(before).toMatch(/^[0-9a-f]{16}$/)
  await utimes(join(folder, 'Dockerfile'), 0, 0)
  expect(tag()).toBe(before)
  const elsewhere = join(writeFolder(), 'elsewhere')
  await rename(folder, elsewhere)
  expect(imageContext('demo', 'linux/amd64', elsewhere).tag).toBe(before)
})

test('contents, names, execute bits and the platform change the tag', async () => {
  const seen = [tag(), tag('linux/arm64')]
  await chmod(join(folder, 'src', 'main'), 0o755)
  seen.push(tag())
  await writeFile(join(folder, 'src', 'main'), 'two\n')
  seen.push(tag())
  await rename(join(folder, 'src', 'main'), join(folder, 'src', 'other'))
  seen.push(tag())
  await writeFile(join(folder, 'empty'), '')
  seen.push(tag())
  expect(new Set(seen).size).toBe(seen.length)
})

test('the tag changes if bytes move from one file to the next', async () => {
  await writeFile(join(folder, 'a'), 'xy')
  await writeFile(join(folder, 'b'), 'z')
  const before = tag()
  await writeFile(join(folder, 'a'), 'x')
  await writeFile(join(folder, 'b'), 'yz')
  expect(tag()).not.toBe(before)
})

test('a folder without a Dockerfile is refused', async () => {
  await rm(join(folder, 'Dockerfile'))
  expect(() => tag()).toThrow(expect.objectContaining({ failure: expect.objectContaining({ code: 'image-folder' }) }))
})

test('ignores tests of programs', async () => {
  await writeFile(join(folder, 'go.mod'), 'module demo\n')
  const before = tag()
  await writeFile(join(folder, 'main_test.go'), 'package main\n')
  expect(tag()).toBe(before)
})

test('the tag depends on packages that a Go program shares with others of its module', async () => {
  const [program, shared] = [join(folder, 'server'), join(folder, 'store')]
  for (const path of [program, shared]) await mkdir(path)
  await writeFile(join(folder, 'go.mod'), 'module demo\n')
  await writeFile(join(program, 'Dockerfile'), 'FROM scratch\n')
  await writeFile(join(program, 'main.go'), 'package main\n')
  await writeFile(join(shared, 'store.go'), 'package store\n')
  const before = imageContext('demo/server', 'linux/amd64', program).tag
  await writeFile(join(shared, 'store_test.go'), 'package store\n')
  expect(imageContext('demo/server', 'linux/amd64', program).tag).toBe(before)
  await writeFile(join(shared, 'store.go'), 'package store // changed\n')
  expect(imageContext('demo/server', 'linux/amd64', program).tag).not.toBe(before)
})

test('the tag depends on the version of a program of another project', async () => {
  const program = join(folder, 'speaker')
  await mkdir(program)
  await writeFile(join(program, 'Dockerfile'), 'FROM scratch\n')
  const tagAt = async (version: string) => {
    const text = `module demo\n\ntool (\n\texample.org/lb/speaker\n)\n\nrequire example.org/lb ${version}\n`
    await writeFile(join(folder, 'go.mod'), text)
    return imageContext('demo/speaker', 'linux/amd64', program).tag
  }
  expect(await tagAt('v1.0.0')).not.toBe(await tagAt('v1.0.1'))
})

test('lists files in the same order everywhere', async () => {
  for (const name of ['b', 'B', 'ä', 'a.b', 'a']) await writeFile(join(folder, name), '')
  expect(read().files).toEqual(['B', 'Dockerfile', 'a', 'a.b', 'b', 'src/main', 'ä'])
})

test('an image of a nested folder has a name that every registry accepts', () => {
  expect(imageContext('demo/server', 'linux/amd64', folder).name).toBe('demo-server')
  expect(imageContext('../Backend', 'linux/amd64', folder).name).toBe('backend')
})

test('a .dockerignore leaves files out, and links among them are no error', async () => {
  const names = ['a.log', 'kept.log', 'src/deep/b.log', 'src/deep/c.txt', 'node_modules/x/y.js', 'docs/a.md']
  for (const name of names) write(join(folder, name))
  await symlink('/etc/passwd', join(folder, 'node_modules', 'link'))
  const patterns = ['# comment', '**/*.log', '!kept.log', '/node_modules/', 'd?cs', 'Dockerfile', 'src/*/c.txt']
  await writeFile(join(folder, '.dockerignore'), patterns.join('\n'))
  expect(read().files).toEqual(['Dockerfile', 'kept.log', 'src/deep', 'src/main'])
  const before = tag()
  await writeFile(join(folder, 'a.log'), 'changed')
  expect(tag()).toBe(before)
})

test('with a base image, the Dockerfile builds the program unless it copies ours', async () => {
  await writeFile(join(folder, 'go.mod'), 'module example.org/demo\n')
  expect(read().program).toBeDefined()
  const dockerfile = (...lines: string[]) => writeFile(join(folder, 'Dockerfile'), lines.join('\n'))
  await dockerfile('FROM golang:1.26 AS build', 'COPY . .', 'FROM scratch', 'COPY --from=build demo /demo')
  expect(read().program).toBeUndefined()
  await dockerfile('FROM debian:12', 'COPY demo /demo')
  expect(read().program).toBeDefined()
})

test('the recipe of a base image changes the tag, and its place in the Dockerfile is known', async () => {
  await writeFile(join(folder, 'Dockerfile'), 'ARG V=24\nFROM node:$V-slim\n')
  const context = imageContext('demo', 'linux/amd64', folder)
  expect(context.bases).toEqual([{ reference: 'docker.io/library/node:24-slim', written: 'node:24-slim', line: 2 }])
})

const build = (more: Partial<ImageBuild> = {}) =>
  buildContext({ name: 'demo', folder, dockerfile: join(folder, 'docker/web'), ...more }, 'linux/amd64')

test('the tag that release c265968 gave is still known', () => {
  expect(read().tagWith?.()).toBe('16972cf20594effe')
})

test.each([
  ['src/main', 0o600, 0o644],
  ['src', 0o755, 0o777],
  ['src', 0o777, 0o1777],
  ['src', 0o775, 0o777],
  ['src', 0o750, 0o770],
  ['src/main', 0o664, 0o666],
])("the mode of %s changes the tag of a user's image", (path, before, after) => {
  writeFiles(folder, { 'docker/web': 'FROM scratch\nCOPY src /' })
  const tagsAt = (mode: number): readonly string[] => {
    chmodSync(join(folder, path), mode)
    return [tag(), build().tag]
  }
  const first = tagsAt(before)
  expect(new Set([...first, ...tagsAt(after)]).size).toBe(4)
  expect(tagsAt(before)).toEqual(first)
})

test("the umasks 022 and 002 give a user's image the same tag, which is the earlier one of 022", () => {
  writeFiles(folder, { 'docker/web': 'FROM scratch\nCOPY src /' })
  function buildWith(umask: number) {
    chmodSync(join(folder, 'src'), 0o777 & ~umask)
    chmodSync(join(folder, 'src/main'), 0o666 & ~umask)
    return build()
  }
  const [first, second] = [buildWith(0o022), buildWith(0o002)]
  expect([second.tag, first.tagWith?.(mode => mode & 0o7777)]).toEqual([first.tag, first.tag])
  expect(second.tagWith?.(mode => mode & 0o7777)).not.toBe(first.tag)
})

test.each<[string, (mode: number) => number]>([
  ['the umask 077', mode => mode & ~0o077],
  ['the umask 002', mode => mode | 0o020],
  ['0777 for every file', mode => mode | 0o777],
])('a checkout with %s has the same tags of bundled images', async (_, change) => {
  const real = await vi.importActual<typeof import('node:fs')>('node:fs')
  const images = join(imageContext('probe', 'linux/amd64').folder, '..')
  const files = real
    .readdirSync(images, { recursive: true, encoding: 'utf8' })
    .filter(file => !file.includes('node_modules') && real.lstatSync(join(images, file)).isFile())
  const executables = files.filter(file => real.lstatSync(join(images, file)).mode & 0o100)
  expect(executables.toSorted(), 'bundledExecutables in context.ts').toEqual(bundledExecutables)

  const readTags = () => ['fullstack/postgres', 'gitops', 'ingress'].map(path => imageContext(path, 'linux/amd64').tag)
  const tags = readTags()
  const lstatChanged = (path: PathLike): Stats => {
    const stats = real.lstatSync(path)
    return Object.assign(stats, { mode: change(stats.mode) })
  }
  vi.mocked(lstatSync).withImplementation(lstatChanged as typeof lstatSync, () => void expect(readTags()).toEqual(tags))
})

test('links are hashed by their text, and empty folders stay', async () => {
  await mkdir(join(folder, 'uploads'))
  await symlink('nowhere', join(folder, 'link'))
  expect(read().files).toEqual(['Dockerfile', 'link', 'src/main', 'uploads'])
  const before = tag()
  await rm(join(folder, 'link'))
  await symlink('.', join(folder, 'link'))
  expect(tag()).not.toBe(before)
})

test("the Dockerfile's own ignore file wins, with exceptions below ignored folders", async () => {
  writeFiles(folder, { '.dockerignore': 'src', 'c++/a': '', 'c++/kept/b': '', README: '' })
  writeFiles(folder, { 'Dockerfile.dockerignore': '\ufeffc++\r\n!c++/kept\r\nreadme\r\n*.dockerignore' })
  expect(read().files).toEqual(['Dockerfile', 'README', 'c++/kept/b', 'src/main'])
  writeFiles(folder, { 'Dockerfile.dockerignore': '[a' })
  expect(read).toThrow('invalid pattern')
})

test('a folder of sources with the name of the module is not a program to compile', async () => {
  writeFiles(folder, { 'go.mod': 'module api\n', 'api/main.go': '', Dockerfile: 'FROM golang:1.26\nCOPY api ./api' })
  expect(read().program).toBeUndefined()
})

test("an app's build has only what the stages of its target read", async () => {
  const stages = 'FROM scratch AS web\nCOPY ["./src/", "pack*.json", "/"]\nFROM scratch\nCOPY . /'
  writeFiles(folder, { 'docker/web': stages, 'package.json': '', 'src2/a': '', 'main.ts': '' })
  expect(build({ target: 'web' }).files).toEqual(['Dockerfile', 'package.json', 'src/main'])
  expect(build().files).toContain('main.ts')
  await symlink('src2/a', join(folder, 'pack.json'))
  expect(build({ target: 'web' }).files).toContain('src2/a')
})

test("Dockerfile, target and arguments change the tag of an app's image, and .git does not", async () => {
  writeFiles(folder, { 'docker/web': 'FROM scratch AS a\nCOPY . /', '.dockerignore': 'docker', '.git/HEAD': '' })
  const seen = [build(), build({ target: 'a' }), build({ args: { MODE: 'lab' } })].map(({ tag }) => tag)
  writeFiles(folder, { '.git/index': '' })
  expect(build().tag).toBe(seen[0])
  writeFiles(folder, { 'docker/web': 'FROM scratch AS a\nCOPY . /srv' })
  expect(new Set([...seen, build().tag]).size).toBe(4)
})
