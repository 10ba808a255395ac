import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'

const root = join(import.meta.dirname, '..')
const textOf = (...folders: readonly string[]): string =>
  folders
    .flatMap(folder =>
      readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map(it => join(folder, it)),
    )
    .filter(file => /\.m?[jt]s$/.test(file) && !/\.test\.ts$|\/samples\//.test(file))
    .map(file => readFileSync(join(root, file), 'utf8'))
    .join('\n')
const all = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, found]) => found as string)
const product = textOf('course', 'engine', 'kube', 'lab', 'playbooks', 'providers', 'roles', 'systems')

test('every systemd unit in a message is one that a role runs', () => {
  const units = new Set(all(textOf('roles'), /systemdUnit\(\{\s*name: '([^']+)'/g))
  const named = all(product, /journalctl (?:-[^u]\S* )*-u ([\w@.-]+)/g)
  expect(named.length).toBeGreaterThan(3)
  expect(named.filter(unit => !units.has(unit))).toEqual([])
})

test('every inventory in a message exists', () => {
  const there = readdirSync(join(root, 'inventory')).map(file => file.replace(/\.yaml$/, ''))
  const named = all(product, /--inventory (?!\S*\.yaml)([a-z]\w*(?:(?:, | or )[a-z]\w*(?=[,.]| or ))*)/g)
  expect(named.length).toBeGreaterThan(1)
  expect(named.flatMap(list => list.split(/, | or /)).filter(name => !there.includes(name))).toEqual([])
})
