import { chmodSync, symlinkSync, truncateSync } from 'node:fs'
import { join, relative } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { isRoot } from '../../../engine/process/identity.ts'
import { needs } from '../../../engine/testing/needs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { findSources } from './files.ts'
import { limits } from './parsed.ts'
import { readManifests } from './sources.ts'
import { configMap, summarize } from './testing/folder.ts'

const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le')

test('reads any file name and encoding, and subfolders, in the order of kubectl', async () => {
  const root = writeFolder({
    'Web App.yml': `\ufeff${configMap('bom')}`,
    'a/b.json': '{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"json"}}',
    'b.yaml': utf16(configMap('little')),
    'c.yaml': utf16(configMap('big')).swap16(),
    'empty.yaml': '# nothing\n',
    'named.txt': configMap('named'),
    '._b.yaml': '\0',
    '.git/a.yaml': configMap('hidden'),
  })
  symlinkSync(root, join(root, 'loop'))
  expect(summarize(await readManifests([root, join(root, 'named.txt')]))).toEqual([
    'bom',
    'json',
    'little',
    'big',
    'named',
  ])
})

test('skips the files of other tools, and says so', async () => {
  const root = writeFolder({
    'a.yaml': configMap('a'),
    'chart/Chart.yaml': 'apiVersion: v2',
    'ci.yml': 'on: push\njobs: {}',
    'compose.yaml': 'services:\n  web: { image: web }',
    'grafana.yaml': 'apiVersion: 1\ndatasources: []',
    'kind.yaml': 'apiVersion: kind.x-k8s.io/v1alpha4\nkind: Cluster',
    'tsconfig.json': '{ // comment\n}',
    'values.yaml': 'controller:\n  kind: DaemonSet\n  metadata: {}',
  })
  const reading = await readManifests([root])
  expect(summarize(reading)).toEqual(['a'])
  expect(reading.notes.map(({ message }) => message)).toEqual(
    ['Helm chart', 'CI workflow', 'Compose file', 'without', 'a tool', 'without', 'without'].map(text =>
      expect.stringContaining(text),
    ),
  )
})

test('collects the mistakes of all files, and skips no damaged manifest', async () => {
  const root = writeFolder({
    'a.yaml': 'apiVersion: apps/v1\n',
    'b.yaml': 'apiversion: v1\nKind: Pod\n',
    'c.yaml': Buffer.from(configMap('c'), 'utf16le'),
    'd.yaml': '',
    'f.json': '{"apiVersion": "v1", "ki',
  })
  truncateSync(join(root, 'd.yaml'), limits.fileBytes + 1)
  symlinkSync('nowhere', join(root, 'e.yaml'))
  expect(summarize(await readManifests([root]))).toEqual([
    'kind is missing',
    'apiVersion is missing',
    'The file is binary, or UTF-16 without a byte order mark',
    'The file is larger than 16 MiB',
    'e.yaml is a link to nowhere, which does not exist',
    'Missing closing "quote',
  ])
})

test('skips JSON data that has a kind, but no JSON manifest that lacks its apiVersion', async () => {
  const root = writeFolder({
    'a.json': JSON.stringify({ kind: 'books#volumes', items: [{ metadata: {} }] }, undefined, 2),
    'b.json': JSON.stringify({ kind: 'Pod', metadata: { name: 'b' } }),
  })
  const reading = await readManifests([root])
  expect(summarize(reading)).toEqual(['apiVersion is missing'])
  expect(reading.notes).toMatchObject([{ place: expect.stringContaining('a.json') }])
})

test.each([
  ['a value in Latin-1', Buffer.from('data: { title: año }\n', 'latin1'), ['file-encoding']],
  ['a comment in Latin-1', Buffer.from('data: { title: year } # año\n', 'latin1'), []],
  ['U+FFFD in UTF-8', Buffer.from('data: { title: \ufffd }\n'), []],
])('a manifest has %s', async (_, data, codes) => {
  const head = Buffer.from('apiVersion: v1\nkind: ConfigMap\nmetadata: { name: a }\n')
  const { mistakes, notes } = await readManifests([writeFolder({ 'a.yaml': Buffer.concat([head, data]) })])
  expect([mistakes.map(({ code }) => code), notes]).toEqual([codes, []])
})

test('warns of each manifest that is skipped for its name', async () => {
  const files = {
    'a.yaml': configMap('a'),
    'b.YAML': configMap('b'),
    'c.yaml.txt': configMap('c'),
    'd.yml.txt': 'a: 1',
  }
  const reading = await readManifests([writeFolder(files)])
  expect(summarize(reading)).toEqual(['a'])
  const warning = { severity: 'warning', message: expect.stringContaining('rename') }
  expect(reading.notes).toMatchObject(
    ['b.YAML', 'c.yaml.txt'].map(name => ({ ...warning, place: expect.stringContaining(name) })),
  )
})

test('an unreadable subfolder is left out of a search, and a mistake in a declared folder', async () => {
  const root = writeFolder({ 'k8s/a.yaml': configMap('a'), 'pgdata/PG_VERSION': '17' })
  chmodSync(root, 0o755)
  chmodSync(join(root, 'pgdata'), 0)
  onTestFinished(() => chmodSync(join(root, 'pgdata'), 0o700))
  // Root reads every folder.
  if (isRoot()) {
    process.seteuid?.(65534)
    onTestFinished(() => process.seteuid?.(0))
  }
  expect(findSources(root)).toEqual([{ type: 'plain', path: join(root, 'k8s') }])
  expect(summarize(await readManifests([root]))).toEqual(['pgdata cannot be read'])
})

test('an empty or missing folder is a mistake', async () => {
  const root = writeFolder()
  expect(summarize(await readManifests([root, join(root, 'k8s')]))).toEqual([
    'No Kubernetes object was found here',
    'k8s does not exist',
  ])
})

test('refuses a folder with too many entries, also in subfolders', async () => {
  vi.spyOn(limits as { folderEntries: number }, 'folderEntries', 'get').mockReturnValue(3)
  const files = { 'a.yaml': configMap('a'), 'data/1': '' }
  expect(summarize(await readManifests([writeFolder(files)]))).toEqual(['a'])
  expect(summarize(await readManifests([writeFolder({ ...files, 'data/2': '' })]))).toEqual([
    'The folder has more than 3 entries',
  ])
})

const overlay = (name: string) => ({ [`${name}/kustomization.yaml`]: `namePrefix: ${name}-\nresources: [../base]` })
const base = { 'base/kustomization.yaml': 'resources: [a.yaml]', 'base/a.yaml': configMap('a') }

test('lists the overlays in place of choosing one', async () => {
  const { mistakes } = await readManifests([writeFolder({ ...base, ...overlay('dev'), ...overlay('prod') })])
  expect(mistakes).toMatchObject([{ next: expect.stringMatching(/\/dev, .*\/prod\./) }])
})

test('finds what a project can deploy', () => {
  const root = writeFolder({
    ...base,
    ...overlay('dev'),
    'c/Chart.yaml': '',
    'k8s/a.yaml': 'kind: Pod',
    'package.json': '{}',
  })
  expect(findSources(root).map(({ type, path }) => `${type} ${relative(root, path)}`)).toEqual([
    'chart c',
    'kustomization dev',
    'plain k8s',
  ])
})

describe.runIf(needs('kustomize'))('kustomize', () => {
  test('renders the only overlay of a folder, without its base', async () => {
    expect(summarize(await readManifests([writeFolder({ ...base, ...overlay('dev') })]))).toEqual(['dev-a'])
  })

  test('explains its own errors', async () => {
    const root = writeFolder({ 'kustomization.yaml': 'resources: [gone.yaml]' })
    expect(summarize(await readManifests([root]))).toEqual([
      expect.stringMatching(/^kustomize build failed.*gone.yaml/),
    ])
  })

  test.runIf(needs('helm'))('marks what a chart inside it generates', async () => {
    const root = writeFolder({
      'kustomization.yaml': 'helmCharts: [{ name: db, releaseName: db }]',
      'charts/db/Chart.yaml': 'apiVersion: v2\nname: db\nversion: 1.0.0',
      'charts/db/values.yaml': '{}',
      'charts/db/templates/a.yaml': `${configMap('a')}data: { id: "{{ uuidv4 }}" }`,
    })
    expect(await readManifests([root])).toMatchObject({
      mistakes: [],
      objects: [{ generated: [{ path: ['data', 'id'] }] }],
    })
  })
})

test.runIf(needs('kustomize'))('a kustomization reads a file above its folder only on request', async () => {
  const root = writeFolder({ 'a.yaml': configMap('a'), 'lab/kustomization.yaml': 'resources: [../a.yaml]' })
  const paths = [join(root, 'lab')]
  expect((await readManifests(paths)).mistakes[0]?.next).toContain('loadRestrictor: LoadRestrictionsNone')
  expect(summarize(await readManifests(paths, undefined, 'LoadRestrictionsNone'))).toEqual(['a'])
})

test('a large file without apiVersion is data at any size, and a large manifest is not', async () => {
  const rows = '- { kind: cat }\n'.repeat(2 ** 17)
  const root = writeFolder({
    'a.yaml': `${configMap('a')}\n#${'x'.repeat(2 ** 20)}`,
    'pets.yaml': `kind: pets\nmetadata: {}\nrows:\n${rows}`,
    'more.json': rows.repeat(9),
  })
  const { objects, mistakes, notes } = await readManifests([root])
  expect([objects.length, mistakes]).toEqual([1, []])
  expect(notes.map(({ message }) => message)).toEqual(Array(2).fill('Skipped: a file without Kubernetes objects'))
})

test('large JSON data with an apiVersion is skipped, and a large list of objects is not', async () => {
  const note = 'x'.repeat(2 ** 20)
  const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a' }, data: { note } }
  const root = writeFolder({
    'books.json': JSON.stringify({ apiVersion: '2.0', kind: 'books#volumes', items: [{ note }] }),
    'list.json': JSON.stringify({ apiVersion: 'v1', kind: 'List', items: [object] }),
    'swagger.json': JSON.stringify({ swagger: '2.0', definitions: { example: object } }),
  })
  const { objects, mistakes, notes } = await readManifests([root])
  expect([objects.length, mistakes]).toEqual([1, []])
  expect(notes.map(({ message }) => message)).toEqual(Array(2).fill('Skipped: a file without Kubernetes objects'))
})

test('JSON with the keys of an object but other values is data at any size, and a damaged object is not', async () => {
  const data = (length: number, more = {}) =>
    JSON.stringify({ ...more, kind: 'x#list', metadata: { count: 1 }, items: Array(length).fill({ name: 'a' }) })
  const damaged = (size: number) =>
    JSON.stringify({ data: { a: 'x'.repeat(size) }, kind: 'ConfigMap', metadata: {} }, null, 2)
  const root = writeFolder({
    'data-1.json': data(1),
    'data-2.json': data(50_000),
    'data-3.json': data(50_000, { apiVersion: 'v1' }),
    'large.json': damaged(100_000),
    'small.json': damaged(1),
  })
  const { mistakes, notes } = await readManifests([root])
  expect(notes.map(({ place }) => /data-\d/.test(place))).toEqual([true, true, true])
  expect(mistakes.map(({ message }) => message)).toEqual(Array(2).fill('apiVersion is missing'))
})
