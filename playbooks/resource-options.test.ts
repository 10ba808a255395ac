import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { resources, Secret } from './lib/index.mjs'
import type { playbook } from './lib/playbook.mjs'

const reference = readFileSync(new URL('../docs/reference/resources.md', import.meta.url), 'utf8')

/** A value for each alternative that a documented type may have. */
const samples: readonly (readonly [type: RegExp, value: unknown])[] = [
  [/\bstring\b(?!\[)|^Content$|^'/, 'text'],
  [/\bnumber\b/, 1],
  [/\bboolean\b|^IsSecret$|^true$/, true],
  [/\bRegExp\b/, /text/],
  [/\bURL\b/, new URL('file:///text')],
  [/\bSecret\b|^Content$/, new Secret('text')],
  [/\[\]|^Refs$|^ResourceList$/, []],
  [/\{|Record<|OtherClients|Download/, {}],
]

/** The arguments that put `options` in the place of a table within a table. */
const nested: Readonly<Record<string, (options: object) => readonly unknown[]>> = {
  LineEdit: options => [{ edits: [{ line: '', ...options }] }],
  BlockEdit: options => [{ edits: [{ block: '', ...options }] }],
  IniEdit: options => [{ edits: [{ key: '', ...options }] }],
  ReplaceEdit: options => [{ edits: [{ replace: /text/, ...options }] }],
  RemoveEdit: options => [{ edits: [options] }],
  FirewallRule: options => [{ allow: [options] }],
  AptPackage: options => [[options]],
  Download: options => [[{ deb: options }]],
  HostsEntry: options => [[options]],
}

const tables = reference.split(/^## /m).flatMap(section => {
  const [, name = '', parameters = ''] = /^\w+\n`(\w+)\((.*)\)`/.exec(section) ?? []
  return [...section.matchAll(/^\| (\w+) \| type .*\n.*\n((?:\|.*\n?)+)/gm)].map(([, table = '', rows = '']) => {
    const position = parameters.split(/, (?=\w+\??:)/).findIndex(parameter => parameter.includes(table))
    const argumentsWith = nested[table] ?? ((options: object) => [...Array(position).fill([]), options])
    const options = [...rows.matchAll(/^\| `(\w+)\??`[^|]*\| `(.*?)` \|/gm)].map(([, option = '', type = '']) => ({
      option,
      values: samples.flatMap(([pattern, value]) => (pattern.test(type) ? [value] : [])),
    }))
    return { name, table, options, argumentsWith }
  })
})

/** Other errors are about the value itself, or about options that are missing. */
function findRefusal(name: string, args: readonly unknown[]): string | undefined {
  try {
    Reflect.get(resources, name)(...args)
  } catch (error) {
    return /^.*( has no option |: \w+ must be a [\w ]+, not | takes its options as ).*/.exec(String(error))?.[0]
  }
  return undefined
}

/** The compiler checks that defaults stand for their types at any depth, and that steps may be nested. */
export const typed: Parameters<typeof playbook>[2] = ({ defineRole, play, resources, Secret }) => {
  const role = defineRole({
    name: 'typed',
    summary: '',
    vars: { tls: { on: false }, packages: ['git'], password: new Secret(''), allow: [{ port: 22, protocol: 'tcp' }] },
    resources: ({ tls, packages, password, allow }) => [
      tls.on === true && packages.includes('vim') && resources.user({ name: 'app', password }),
      resources.firewall({ allow }),
    ],
  })
  return [[play('Typed', { on: 'all', roles: [role, defineRole({ name: 'bare', summary: '', resources: () => [] })] })]]
}

test('the reference is read, and a wrong option is noticed', () => {
  expect(tables.flatMap(({ options }) => options).length).toBe(reference.match(/^\| `/gm)?.length)
  expect(findRefusal('file', [{ colour: 'red' }])).toContain('has no option colour')
  expect(findRefusal('file', [{ mode: true }])).toContain('must be a string')
})

test.each(tables)('$name accepts every option of $table, in each type', ({ name, options, argumentsWith }) => {
  expect(options.filter(({ values }) => values.length === 0)).toEqual([])
  const calls = options.flatMap(({ option, values }) => values.map(value => argumentsWith({ [option]: value })))
  expect(calls.flatMap(args => findRefusal(name, args) ?? [])).toEqual([])
})
