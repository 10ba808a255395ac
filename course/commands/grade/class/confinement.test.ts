import { readdirSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { createSync } from 'tar'
import { expect, test } from 'vitest'
import type { Files } from '../../../../engine/testing/files.ts'
import { writeFolder } from '../../../../engine/testing/scratch.ts'
import { confineApps, confineSources } from './confinement.ts'

const service = (fields: string) => `services: { web: { ${fields} } }`
const compose = (text: string): Files => ({ 'compose.yaml': text })
const kustomization = (text: string): Files => ({ 'k8s/kustomization.yaml': text })

test.each<[Files, string]>([
  [compose(service('env_file: ../teacher.env')), 'compose.yaml names ../teacher.env'],
  [compose(service('env_file: [{ path: ~/.env }]')), '~/.env'],
  [compose(service('env_file: $UP/.env')), '$UP/.env'],
  [compose(service('label_file: /teacher')), '/teacher'],
  [compose(service('build: ..')), 'names ..'],
  [compose(service('build: { context: a, dockerfile: ../../b }')), '../../b'],
  [compose(service('extends: { file: ../ana/compose.yaml, service: web }')), '../ana'],
  [compose(`x-a: &a { env_file: ../a }\n${service('<<: *a')}`), '../a'],
  [compose('services: { a/b: { build: { dockerfile: /teacher } } }'), '/teacher'],
  [compose('secrets: { a: { file: ../a } }'), '../a'],
  [compose('include: [{ path: a/b.yaml, project_directory: . }]'), 'uses include.project_directory'],
  [compose('include: [{ path: [a.yaml, b/c.yaml] }]'), 'nests or merges'],
  [{ ...compose('include: [a/part]'), 'a/part': service('env_file: ../../a') }, 'a/part names ../../a'],
  [{ ...compose('include: [a/part]'), 'a/part': 'include: [../b]' }, 'nests or merges'],
  [compose(service('env_file: !!binary Li4vYQ==')), 'has the tag'],
  [compose('# a\u2028include: [../a]'), 'unusual line breaks'],
])('leaves out %j', (files, why) => {
  const root = writeFolder(files)
  expect(confineSources(root)).toEqual([expect.stringContaining(why)])
  expect(readdirSync(root)).not.toContain('compose.yaml')
})

test.each<[Files, string]>([
  [kustomization('resources: [../../ana]'), '../../ana'],
  [kustomization('Components: [../../ana]'), '../../ana'],
  [kustomization('resources: ["git@example.invalid:teacher/solution"]'), 'teacher/solution'],
  [kustomization('configMapGenerator: [{ name: a, files: ["a=http://example.invalid/a"] }]'), 'example.invalid'],
  [kustomization('helmGlobals: { chartHome: /teacher }'), 'uses helmGlobals'],
  [kustomization('resources: [a]\nresources: [b]'), 'not valid YAML'],
  [kustomization('resources: [a]\n<<: { resources: [../../ana] }'), 'merge key'],
  [{ '.a/Chart.yaml': 'dependencies: [{ name: a, repository: "file://../../ana" }]' }, '../../ana'],
  [{ 'values.schema.json': '{ "$ref": "file:///teacher.json" }' }, 'teacher.json'],
  [{ 'values.schema.json': '{ "$ref": "home/teacher.json" }' }, 'teacher.json'],
  [{ 'values.schema.json': '{ "$schema": "file:///teacher.json" }' }, 'teacher.json'],
  [{ 'charts/a.tgz': 'no archive' }, 'cannot be unpacked'],
])('refuses %j', (files, why) => {
  expect(() => confineSources(writeFolder(files))).toThrow(why)
})

test('looks into packed subcharts', () => {
  const pack = (files: Files) => Buffer.concat([...createSync({ cwd: writeFolder(files), gzip: true }, ['a'])])
  const nest = (schema: object) => {
    const inner = pack({ 'a/Chart.yaml': '', 'a/values.schema.json': JSON.stringify(schema) })
    return writeFolder({ 'charts/a.tgz': pack({ 'a/charts/b.tgz': inner }) })
  }
  expect(() => confineSources(nest({ $ref: 'file:///teacher.json' }))).toThrow('b.tgz/a/values.schema.json names')
  const twice = writeFolder({ 'charts/a.tgz': gzipSync(pack({ 'a/Chart.yaml': '' })) })
  expect(() => confineSources(twice)).toThrow('cannot be unpacked')
  expect(confineSources(nest({ $id: 'https://example.invalid/a', $ref: 'b.json' }))).toEqual([])
  expect(confineSources(nest({ $schema: 'http://json-schema.org/schema#', $ref: '#/a' }))).toEqual([])
})

test('a submission keeps its values, but not its release and namespace', () => {
  const app = { release: 'shop', namespace: 'store', valuesFiles: './ana/dev.yaml' }
  expect(confineApps({ app }, '/work', '/work/ana')).toEqual({ app: { valuesFiles: '/work/ana/dev.yaml' } })
})

test('accepts a Dockerfile beside its context', () => {
  const root = writeFolder(compose(service('build: { context: ./web, dockerfile: ../docker/Dockerfile }')))
  expect(confineSources(root)).toEqual([])
})

test('accepts paths inside, and values that are no paths', () => {
  const root = writeFolder({
    'deploy/compose.yaml': `include: [compose.yaml]\n${service('build: .., env_file: ../.env, ports: !reset [], volumes: ["/etc/localtime:/etc/localtime"]')}`,
    ...kustomization('resources: [../base]\npatches: [{ patch: "[{ op: remove, path: /spec }]" }]'),
    'web/Chart.yaml': 'dependencies: [{ repository: "file://../db" }, { repository: "https://example.invalid" }]',
  })
  expect(confineSources(root)).toEqual([])
})

test.each<[object, string]>([
  [{ manifests: ['./ana/k8s', './ben'] }, 'it reads /work/ben'],
  [{ images: { web: '..' } }, 'it reads /,'],
  [{ images: { web: { context: './ana', dockerfile: '../a' } } }, 'it reads /work/a,'],
  [{ configMaps: { a: { files: { key: './a' } } } }, 'it reads /work/a,'],
  [{ secrets: { a: { files: './ana/secrets.age#a' } } }, 'with your key'],
  [{ loadRestrictor: 'LoadRestrictionsNone' }, 'cannot be confined'],
])('refuses the entry %j', (app, why) => {
  expect(() => confineApps({ app }, '/work', '/work/ana')).toThrow(why)
})
