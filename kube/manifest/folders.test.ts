import { expect, test } from 'vitest'
import { Late } from '../../engine/resource/late.ts'
import type { TemplateData } from '../../engine/resources/template.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { readFolder } from './folders.ts'

const settings = 'apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x}\n'

function read(files: Readonly<Record<string, string>>, data: TemplateData = {}) {
  return readFolder('a', data, writeFolder(files))
}

test('takes the files that earlier releases refused with manifest-name', () => {
  const { documents, ...rest } = read({ 'web.yml': settings, 'db/10-db.yaml': settings, '.DS_Store': '\0' })
  expect(documents.map(({ file }) => file)).toEqual(['a/db/10-db.yaml', 'a/web.yml'])
  expect(rest).toMatchObject({ numbered: false, mistakes: [] })
})

test('a folder is numbered if all its manifests are', () => {
  expect(read({ '10-a.yaml': settings, 'README.md': '# a', 'compose.yaml': 'services: {}' }).numbered).toBe(true)
})

test('only a template can empty a folder on purpose', () => {
  expect(read({}).isEmpty).toBe(true)
  expect(read({ '10-a.yaml': '' }).isEmpty).toBe(true)
  expect(read({ '10-a.yaml': `<% if (false) { %>${settings}<% } %>` }).isEmpty).toBe(false)
})

test('lists the mistakes of all files', () => {
  expect(read({ '10-a.yaml': 'apiVersion: v1\nkind: ConfigMap', '20-b.yaml': '<%= PRI %>' }).mistakes).toMatchObject([
    { code: 'manifest-invalid', place: expect.stringContaining('10-a.yaml:1:1') },
    { code: 'template-invalid', next: expect.stringContaining("<%= '<%' %>") },
  ])
})

test('refuses a missing folder, and one that needs rendering', () => {
  expect(readFolder('none', {}).mistakes).toMatchObject([{ code: 'manifest-folder' }])
  expect(read({ 'kustomization.yaml': '' }).mistakes).toMatchObject([{ next: expect.stringContaining('apps:') }])
})

test('a value that is not known yet delays the content of objects, but not their names', () => {
  let address: string | undefined
  const nfs = { address: new Late('address of nfs', () => address) }
  const [document] = read({ '10-a.yaml': `${settings}data: {a: "<%= it.nfs.address %>"}` }, { nfs }).documents
  expect(document?.object.metadata.name).toBe('x')
  expect(document?.render?.()).toMatchObject({ what: 'address of nfs' })
  address = '10.0.0.20'
  expect(document?.render?.()).toMatchObject({ data: { a: '10.0.0.20' } })
})
