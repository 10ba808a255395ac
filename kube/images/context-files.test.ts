import { truncateSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { type Files, writeFiles } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { buildContext, listInputs } from './context.ts'
import { assertWithinSizeLimit, hasSource, listContext } from './context-files.ts'

const folder = useEmptyFolder()
const build = { name: 'web', folder, dockerfile: join(folder, 'Dockerfile') }
const project = ['Dockerfile', 'app.py']

beforeEach(() => writeFiles(folder, { Dockerfile: 'FROM scratch\nCOPY . .\n', 'app.py': '' }))

function listWith(files: Files, sources?: readonly string[]): readonly string[] {
  writeFiles(folder, files)
  return listContext(build, sources)
}

const installed = { 'andamio-0.9.0.tgz': '', 'node_modules/andamio/cli.js': '', 'node_modules/.bin/andamio': '' }
const andamio = 'file:andamio-0.9.0.tgz'

test("andamio's archives, installation, inventory, state and backups are no part of a context", () => {
  vi.stubEnv('XDG_STATE_HOME', folder)
  const files = listWith({
    ...installed,
    'package.json': JSON.stringify({ dependencies: { andamio } }),
    'package-lock.json': '{}',
    'node_modules/zx/index.js': '',
    'andamio.yaml': '',
    'andamio-mirror-0.9.0.tar': '',
    'andamio-lab-diagnose.tar.gz': '',
    'andamio-main/package.json': '{ "name": "andamio" }',
    'andamio/lab/pki/ca.key': '',
    'lab.tar.age': '',
    'andamio-notes.md': '',
  })
  expect(files).toEqual(['Dockerfile', 'andamio-notes.md', 'app.py'])
})

test("an editor's files are left out, unless a source names them", () => {
  const files = { '.app.py.swp': '', 'app.py~': '', 'www/.DS_Store': '', 'old~/page': '', '4913': '' }
  expect(listWith(files)).toEqual(['4913', ...project, 'old~/page', 'www'])
  expect(listContext(build, ['app.py~'])).toContain('app.py~')
})

test("a project's own packages stay, with the archive that `npm install` in the image would miss", () => {
  const own = { 'package.json': JSON.stringify({ dependencies: { andamio, koa: '3' } }), 'node_modules/koa/a.js': '' }
  expect(listWith({ ...installed, ...own })).toEqual([
    'Dockerfile',
    'andamio-0.9.0.tgz',
    'app.py',
    'node_modules/.bin',
    'node_modules/koa/a.js',
    'package.json',
  ])
})

test('a COPY that names one of these files gets it', () => {
  expect(listWith(installed, ['./andamio-0.9.0.tgz'])).toEqual(['Dockerfile', 'andamio-0.9.0.tgz'])
})

test('an image gets another tag once .git is ignored, and --watch does not follow that folder', () => {
  writeFiles(folder, { '.git/config': '' })
  const { tag } = buildContext(build, 'linux/amd64')
  expect(listInputs(build).filter(path => path.includes('.git'))).toEqual([])
  writeFiles(folder, { '.dockerignore': '.git' })
  expect(buildContext(build, 'linux/amd64').tag).not.toBe(tag)
})

const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le')
const secrets = { '.env': '', 'año.pem': '' }

test.each([
  ['UTF-8 with a byte order mark', '\ufeff.env\r\naño.pem\r\n'],
  ['UTF-16', utf16('\ufeff.env\r\naño.pem\r\n')],
  ['big-endian UTF-16', utf16('\ufeff.env\r\naño.pem\r\n').swap16()],
])('an ignore file in %s works', (_, content) => {
  expect(listWith({ ...secrets, '.dockerignore': content })).toEqual(project)
})

test.each([
  ['UTF-16 after UTF-8', [Buffer.from('año.pem\r\n'), utf16('.env\r\n')]],
  ['UTF-8 after UTF-16', [utf16('\ufeffaño.pem\r\n'), Buffer.from('.env\n')]],
  ['UTF-16 without a mark', [utf16('.env\r\n')]],
])('an ignore file with %s is refused', (_, parts) => {
  expect(() => listWith({ ...secrets, '.dockerignore': Buffer.concat(parts) })).toThrow('UTF-16')
})

test.each([
  ['*.py', true],
  ['[a-c]pp.p?', true],
  ['[^a]pp.py', false],
  ['*env', true],
  ['a (copy)*', true],
  ['{app,web}*', false],
  ['!x*', false],
  ['s*/*.go', true],
])('the source %s exists: %s', (source, exists) => {
  writeFiles(folder, { '.env': '', 'a (copy).pdf': '', 'src/main.go': '' })
  expect(hasSource(folder, source)).toBe(exists)
})

test.each([
  ['NFC', 'NFD'],
  ['NFD', 'NFC'],
])('a pattern in %s ignores a name in %s', (ofPattern, ofName) => {
  const files = { '.dockerignore': 'contraseñas'.normalize(ofPattern), ['contraseñas'.normalize(ofName)]: '' }
  expect(listWith(files)).toEqual(project)
})

test('only the patterns of an ignore file must be UTF-8', () => {
  expect(listWith({ '.dockerignore': Buffer.from('# contraseñas\n.env\n', 'latin1'), '.env': '' })).toEqual(project)
})

test('an ignore file of more than 1 MiB is refused', () => {
  expect(() => listWith({ '.dockerignore': '\n'.repeat(2 ** 20 + 1) })).toThrow('larger than 1 MiB')
})

test('a context of more than 10 GiB is refused, with its largest file', () => {
  const files = listWith({ 'disk.img': '' })
  expect(() => assertWithinSizeLimit(folder, files)).not.toThrow()
  truncateSync(join(folder, 'disk.img'), 10 * 2 ** 30)
  const failure = { message: 'A build context has more than 10 GiB', cause: 'its largest file is disk.img' }
  expect(() => assertWithinSizeLimit(folder, files)).toThrow(
    expect.objectContaining({ failure: expect.objectContaining(failure) }),
  )
})
