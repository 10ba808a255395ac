import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, expectTypeOf, test } from 'vitest'
import { type Eventual, Late } from '../resource/late.ts'
import { redact } from '../shell/redact.ts'
import { Secret } from '../shell/secret.ts'
import { writeFolder } from '../testing/scratch.ts'
import { render, template, text } from './template.ts'

test('variables are printed unescaped, and lines keep their ends', () => {
  const text = 'a: <%= a %>\n<% for (const one of list) { -%>\n- <%= one %>\n<% } -%>\nend\n'
  expect(render(text, { a: `<&"'>`, list: ['x', 'y'] })).toBe(`a: <&"'>\n- x\n- y\nend\n`)
})

test.each(['<%= missing %>', '<%= it.missing %>', '<%= a.missing %>', '<%= a.b.c %>'])('%s is an error', text => {
  expect(() => render(text, { a: {} }, 'x.conf')).toThrow('cannot be rendered')
})

test('an object is not printed as [object Object], nor a list with commas', () => {
  for (const value of [{}, [1, 2]]) expect(() => render('<%= value %>', { value })).toThrow('fields or items')
})

test('late values anywhere in the data make the text late, and are named once', () => {
  let known: string | undefined
  const address = new Late('address of cp', () => known)
  const text = render('<% for (const host of hosts) { %><%= host.address %> <% } %>', {
    hosts: [{ address }, { address }],
  })
  if (!(text instanceof Late)) expect.fail()
  expect([text.what, text.value]).toEqual(['address of cp', undefined])
  known = '10.0.0.1'
  expect(text.value).toBe('10.0.0.1 10.0.0.1 ')
})

test('a secret in the data, also a late one, makes the text a secret', () => {
  const text = render('token <%= token %>', { token: new Secret('abc') })
  expect(`${text}`).toBe('***')
  expect(text instanceof Secret && text.reveal()).toBe('token abc')
  const late = render('<%= token %>', { token: new Late('token', () => new Secret('abc')) })
  expect(late instanceof Late && late.value).toBeInstanceOf(Secret)
})

test.each([
  ['port 25', false],
  ['<% if (relay.password) { %>auth yes<% } %>', false],
  ['<%= btoa(relay.password) %>', true],
  ['<%= relay.password[0] %>', true],
  ['<%= relay.password.length %>', true],
  ["<%= relay.password.split(':')[1].trim() %>", true],
  ['<%= JSON.stringify(it) %>', true],
])('%s depends on its secret: %s', (source, isSecret) => {
  expect(render(source, { relay: { password: new Secret('xy:hunter2') } }) instanceof Secret).toBe(isSecret)
})

test('text has the type of its parts', () => {
  expectTypeOf(text`${1} ${'a'}`).toEqualTypeOf<string>()
  expectTypeOf(text`${new Late('a', () => 'a')}`).toEqualTypeOf<Eventual<string>>()
  expectTypeOf(text`${1} ${new Secret('a')}`).toEqualTypeOf<Eventual<string | Secret>>()
})

test('of a text with a secret, only the secret is masked in later output', () => {
  const text = render('kind: PersistentVolume\ntoken: <%= token %>\n', { token: new Secret('of-one-template') })
  if (text instanceof Secret) text.reveal()
  expect(redact('kind: PersistentVolume, token: of-one-template')).toBe('kind: PersistentVolume, token: ***')
})

test('a file is rendered, and named in errors', () => {
  const folder = writeFolder()
  const path = join(folder, 'some.conf')
  writeFileSync(path, 'port <%= port %>\n')
  expect(template(pathToFileURL(path), { port: 22 })).toBe('port 22\n')
  expect(() => template(path, {})).toThrow(
    expect.objectContaining({ failure: expect.objectContaining({ place: path }) }),
  )
})
