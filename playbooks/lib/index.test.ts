import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import * as library from '../../lab/program/library.ts'
import * as vocabulary from '../../lab/program/vocabulary.ts'
import {
  ageSecrets,
  askSecret,
  defineRole,
  type FileOptions,
  labPlays,
  type Resource,
  resources,
  Secret,
  secretFile,
} from './index.mjs'

const types = readFileSync(new URL('./index.d.mts', import.meta.url), 'utf8')

test('the package exports the same as the sources', () => {
  expect({ ageSecrets, askSecret, defineRole, labPlays, resources, Secret, secretFile }).toEqual({ ...library })
})

test('its types have every word, role and resource; if one is missing, run `npm run types`', () => {
  const lists = [...types.matchAll(/^declare namespace \w+ {\s+export {([^}]*)}/gm)].map(([, names = '']) =>
    names.split(',').map(name => name.trim().replace(/^.* /, '')),
  )
  for (const names of [vocabulary, vocabulary.resources].map(Object.keys))
    expect(lists.some(list => names.every(name => list.includes(name)))).toBe(true)
  expect(Object.keys(vocabulary.roles).filter(name => !types.includes(`${name}: `))).toEqual([])
})

test('its types have no generated names, and no `any`', () => {
  expect(types.match(/\w+(\$\d|_exports)/g)).toBeNull()
  expect(types.replace(/\/\*.*?\*\/|\/\/[^\n]*/gs, '').match(/.*(?<!')\bany\b.*/g)).toBeNull()
})

// The compiler checks the rest.
const motd: FileOptions = { path: '/etc/motd', content: '' }

// @ts-expect-error: a probe is an object
export const withoutProbe: Resource = { ...resources.file(motd), probe: 42 }

export const withEmptyDefaults = defineRole({
  name: 'empty',
  vars: { names: [], allow: [] },
  resources: ({ names, allow }) => [
    names.includes('ana') && names.map(name => resources.user({ name: name.trim() })),
    resources.firewall({ allow }),
  ],
})
