import { execFile } from 'node:child_process'
import { existsSync, lstatSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeEach, expect, test, vi } from 'vitest'
import { parse } from 'yaml'
import { needs } from '../engine/testing/needs.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { MergedContext } from './kubeconfig-merge.ts'

const configOf = (name: string, port = 1) => `# of ${name}
apiVersion: v1
kind: Config
clusters:
- cluster:
    server: https://127.0.0.1:${port}
  name: ${name}
contexts:
- context:
    cluster: ${name}
    user: ${name}
  name: ${name}
current-context: ${name}
users:
- name: ${name}
  user:
    token: token-of-${name}
`

const folder = useEmptyFolder()
const path = (name: string) => join(folder, name)
const read = (name: string) => readFileSync(path(name), 'utf8')

beforeEach(() => {
  vi.stubEnv('HOME', folder)
  vi.stubEnv('KUBECONFIG', path('config'))
})

function labIn(state: string, port = 2): MergedContext {
  mkdirSync(path(state), { recursive: true })
  writeFileSync(path(`${state}/kubeconfig`), configOf('lab', port))
  return new MergedContext('lab', path(state))
}

test('creates ~/.kube/config, for its owner only', async () => {
  vi.stubEnv('KUBECONFIG', '')
  await labIn('state').add()
  expect(parse(read('.kube/config'))).toMatchObject({ kind: 'Config', 'current-context': 'andamio-lab' })
  expect(lstatSync(path('.kube/config')).mode & 0o777).toBe(0o600)
})

test('writes through a link into the first existing file, and leaves its other entries as they were', async () => {
  for (const name of ['work', 'other']) writeFileSync(path(name), configOf(name))
  symlinkSync('work', path('link'))
  vi.stubEnv('KUBECONFIG', `${path('missing')}::${path('link')}:${path('other')}`)
  expect(await labIn('state').add()).toEqual({ file: path('link'), name: 'andamio-lab', previous: 'work' })
  await labIn('state').add()
  expect(parse(read('work')).contexts).toHaveLength(2)
  await labIn('state').remove(path('link'))
  expect(read('work')).toBe(configOf('work').replace('current-context: work', 'current-context: andamio-lab'))
  expect([read('other'), existsSync(path('missing'))]).toEqual([configOf('other'), false])
})

test.each(['', '# empty\n', 'clusters: null\nusers: []\n', '{"kind":"Config"}'])('adds to %j', async text => {
  writeFileSync(path('config'), text)
  await labIn('state').add()
  expect(labIn('state').stateIn(path('config'))).toBe('current')
})

test.each([
  ['broken YAML', 'users: [token-of-work: : {', 'kubeconfig-unusable'],
  ['another kind of file', 'kind: Pod', 'kubeconfig-unusable'],
  ["a lab's own file", '# Written by andamio for the lab "lab"\nkind: Config', 'kubeconfig-unusable'],
  ['a foreign context of the same name', configOf('andamio-lab'), 'kubeconfig-not-ours'],
])('refuses %s, without quoting it', async (_, text, code) => {
  writeFileSync(path('config'), text)
  const { failure } = await labIn('state')
    .add()
    .catch(error => error)
  expect(failure.code).toBe(code)
  expect(JSON.stringify(failure)).not.toContain('token')
  expect(read('config')).toBe(text)
})

test.runIf(needs('kubectl')).each([
  ['a final ---', `${configOf('work')}---\n`, 'utf8'],
  ['a second document', `${configOf('work')}---\n${configOf('ignored')}`, 'utf8'],
  ['repeated keys, as after cat', configOf('ignored') + configOf('work'), 'utf8'],
  ['UTF-16', `\ufeff${configOf('work').replaceAll('\n', '\r\n')}`, 'utf16le'],
  ['a merge key', configOf('work').replace('- name: work', '- <<: { name: work }'), 'utf8'],
] as const)('merges into a file with %s, as kubectl reads it, and keeps the rest', async (_, text, encoding) => {
  const kubectl = async (args: string) => (await promisify(execFile)('kubectl', ['config', ...args.split(' ')])).stdout
  writeFileSync(path('config'), text, encoding)
  expect(await labIn('state').add()).toMatchObject({ previous: 'work' })
  expect(await kubectl('get-contexts -o name')).toBe('andamio-lab\nwork\n')
  expect(await kubectl('view --minify')).toContain('127.0.0.1:2')
  await labIn('state').remove(path('config'))
  const expected = text.replace('\ufeff', '').replaceAll('\r', '')
  expect(read('config')).toBe(expected.replace('current-context: work', 'current-context: andamio-lab'))
})

test("respects kubectl's lock", async () => {
  writeFileSync(path('config.lock'), '')
  await expect(labIn('state').add()).rejects.toMatchObject({
    failure: { next: expect.stringContaining('config.lock') },
  })
  expect([existsSync(path('config')), existsSync(path('config.lock'))]).toEqual([false, true])
})

test.runIf(needs('kubectl'))('two labs of one name stay apart, and changes by kubectl are kept', async () => {
  const kubectl = async (args: string) => (await promisify(execFile)('kubectl', ['config', ...args.split(' ')])).stdout
  await labIn('first').add()
  await expect(labIn('second').add()).rejects.toThrow('belongs to another cluster')
  await kubectl('rename-context andamio-lab mine')
  await kubectl('set-context mine --namespace shop')
  await labIn('second').add()
  await labIn('first', 3).update(path('config'))
  expect(await kubectl('view --minify --context mine')).toMatch(/127\.0\.0\.1:3.*namespace: shop/s)
  await labIn('first').remove(path('config'))
  expect(await kubectl('get-contexts -o name')).toBe('andamio-lab\n')
  expect(await kubectl('view --minify')).toContain('127.0.0.1:2')
})

test.runIf(needs('kubectl'))("after the removal, kubectl does not go to the next file's cluster", async () => {
  for (const name of ['config', 'production']) writeFileSync(path(name), configOf(name))
  vi.stubEnv('KUBECONFIG', `${path('config')}:${path('production')}`)
  await labIn('state').add()
  await labIn('state').remove(path('config'))
  await expect(promisify(execFile)('kubectl', ['config', 'view', '--minify'])).rejects.toThrow('andamio-lab')
})
