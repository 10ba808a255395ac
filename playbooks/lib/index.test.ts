import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import * as library from '../../lab/program/library.ts'
import * as vocabulary from '../../lab/program/vocabulary.ts'
import { ageSecrets, askSecret, defineRole, resources, Secret, secretFile } from './index.mjs'

test('the package exports the same as the sources', () => {
  expect({ ageSecrets, askSecret, defineRole, resources, Secret, secretFile }).toEqual({ ...library })
})

test('its types have every word, role and resource; if one is missing, run `npm run types`', () => {
  const types = readFileSync(new URL('./index.d.mts', import.meta.url), 'utf8')
  // The bundler numbers duplicate names: `file$1 as file`.
  const lists = [...types.matchAll(/^declare namespace \w+ {\s+export {([^}]*)}/gm)].map(([, names = '']) =>
    names.split(',').map(name => name.trim().replace(/^.* /, '')),
  )
  for (const names of [vocabulary, vocabulary.roles, vocabulary.resources].map(Object.keys))
    expect(lists.some(list => names.every(name => list.includes(name)))).toBe(true)
})
