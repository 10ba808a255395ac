import { readdirSync, readFileSync } from 'node:fs'
import { Ajv } from 'ajv'
import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { generateSchema } from '../testing/inventory-schema.ts'

const schema = generateSchema()
const validate = new Ajv({ strict: false, validateFormats: false }).compile(schema)
const errorsIn = (text: string) => (validate(parse(text)) ? [] : validate.errors)
const folder = new URL('../../inventory/', import.meta.url)

test('the published schema is current (vitest -u writes it)', async () => {
  await expect(`${JSON.stringify(schema, undefined, 1)}\n`).toMatchFileSnapshot('../inventory/schema.json')
})

test.each(readdirSync(folder))('%s names the schema, and follows it', name => {
  const text = readFileSync(new URL(name, folder), 'utf8')
  expect(text).toContain('# yaml-language-server: $schema=../lab/inventory/schema.json\n')
  expect(errorsIn(text)).toEqual([])
})

const lab = 'lab: a\nprovider: docker\nhosts: { one: {} }\n'

test.each([
  'apps: { shop: ., web: { manifests: k8s, images: { web: . }, values: { a: [1] } } }',
  'roles: [./web, { role: ./db, on: one }]\nvars: { web: { port: 80 } }',
  'vars: { upstream: { proxy: { url: http://proxy.test:3128 } } }',
])('accepts %s', text => expect(errorsIn(lab + text)).toEqual([]))

test.each([
  'vars: { nfs-server: { typo: /srv } }',
  'groups: { all: { vars: { helm: { typo: true } } } }',
  'docker: { typo: podman }',
  'apps: { shop: { typo: . } }',
])('marks %s', text => expect(errorsIn(lab + text)).toMatchObject([{ params: { additionalProperty: 'typo' } }]))
