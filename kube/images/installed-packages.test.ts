import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { installedPackages } from './bundle.ts'

const folder = useEmptyFolder()
/** Folder of the program. Its packages may be in a folder above it, if the program is an installed package itself. */
const root = join(folder, 'node_modules/program')

beforeEach(() => {
  mkdirSync(root, { recursive: true })
  install('a', '1.0.0', ['b', 'c'])
  install('a/node_modules/b', '2.0.0', ['c'])
  install('b', '1.0.0')
  install('c', '1.5.0', ['a'])
  install('@x/y', '3.0.0')
})

function install(path: string, version: string, dependencies: readonly string[] = []): void {
  const at = join(folder, 'node_modules', path)
  mkdirSync(at, { recursive: true })
  const ranges = Object.fromEntries(dependencies.map(name => [name, '*']))
  writeFileSync(join(at, 'package.json'), JSON.stringify({ version, dependencies: ranges }))
}
const pinned = (...names: string[]) => installedPackages(root, names).map(({ pinned }) => pinned)

test('returns a package with all its dependencies, in the versions that Node would load', () => {
  expect(pinned('a')).toEqual(['a 1.0.0', 'b 2.0.0', 'c 1.5.0'])
  expect(pinned('b', '@x/y')).toEqual(['@x/y 3.0.0', 'b 1.0.0'])
})

test("prefers the program's own packages, and looks for the dependencies of a linked package at its real path", () => {
  install('program/node_modules/b', '4.0.0')
  install('.store/d/node_modules/d', '5.0.0', ['e'])
  install('.store/d/node_modules/e', '6.0.0')
  symlinkSync('.store/d/node_modules/d', join(folder, 'node_modules/d'))
  expect(pinned('b', 'd')).toEqual(['b 4.0.0', 'd 5.0.0', 'e 6.0.0'])
})

test('reports a package that is not installed', () => {
  expect(() => pinned('nowhere')).toThrow('the package nowhere is not installed')
})
