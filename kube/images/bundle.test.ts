import { execFileSync } from 'node:child_process'
import { readFileSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beforeEach, expect, test } from 'vitest'
import { writeFiles } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { bundle, bundleInputs } from './bundle.ts'

const project = fileURLToPath(new URL('../..', import.meta.url))
const root = useEmptyFolder()
const entry = 'images/demo/server/main.ts'

beforeEach(() => {
  symlinkSync(join(project, 'node_modules'), join(root, 'node_modules'))
  write('images/demo/server/main.ts', [
    "import {\n  greeting,\n} from '../shared/greeting.ts'",
    "import type { Wish } from './wish.ts'",
    "import 'node:process'",
    "const { AbortError } = await import('p-retry')",
    "const wish: Wish = 'world'",
    'console.log(greeting.parse(wish), new AbortError(new Error("no")).name)',
  ])
  write('images/demo/shared/greeting.ts', ["export { greeting } from './schema.ts'"])
  write('images/demo/shared/schema.ts', ["import { z } from 'zod'", 'export const greeting = z.string()'])
  write('images/demo/server/wish.ts', ['export type Wish = string'])
  write('images/demo/server/main.test.ts', ["import './main.ts'"])
})

function write(file: string, lines: readonly string[]): void {
  writeFiles(root, { [file]: `${lines.join('\n')}\n` })
}

test('finds all imported sources, and packages in their installed versions', () => {
  const { files, pinned } = bundleInputs({ root, entry })
  expect(files).toEqual([
    'images/demo/server/main.ts',
    'images/demo/server/wish.ts',
    'images/demo/shared/greeting.ts',
    'images/demo/shared/schema.ts',
  ])
  expect(pinned).toEqual([
    'node26',
    'esbuild 0.28.2',
    expect.stringMatching(/^is-network-error \d+\.\d+\.\d+$/),
    expect.stringMatching(/^p-retry 9\.\d+\.\d+$/),
    expect.stringMatching(/^zod 4\.\d+\.\d+$/),
  ])
})

test.each(['broker', 'server'])('package.json pins all packages in the tag of the %s, so that archives fit', name => {
  const { dependencies } = JSON.parse(readFileSync(join(project, 'package.json'), 'utf8'))
  const { pinned } = bundleInputs({ root: project, entry: `images/file-manager/${name}/main.ts` })
  const exact = Object.entries(dependencies).map(pair => pair.join(' '))
  expect(pinned.filter(line => !exact.includes(line))).toEqual(['node26'])
})

test('the bundle runs without packages, and is reproducible', async () => {
  const [one, other] = [join(root, 'out/one.mjs'), join(root, 'out/other.mjs')]
  await bundle({ root, entry }, one)
  await bundle({ root, entry }, other)
  rmSync(join(root, 'node_modules'))
  expect(execFileSync(process.execPath, [one], { encoding: 'utf8' })).toBe('world AbortError\n')
  expect(readFileSync(one, 'utf8')).toBe(readFileSync(other, 'utf8'))
  expect(readFileSync(one, 'utf8')).not.toContain(root)
})

test('bundles where the project is an installed package, with its dependencies beside it', async () => {
  const name = 'beside'
  const modules = join(root, 'app/node_modules')
  writeFiles(modules, {
    'andamio/main.ts': `import { word } from '${name}'\nconsole.log(word)\n`,
    [`${name}/package.json`]: '{ "version": "1.0.0" }',
    [`${name}/index.js`]: "export const word = 'hello'\n",
  })
  await bundle({ root: join(modules, 'andamio'), entry: 'main.ts' }, join(root, 'out.mjs'))
  expect(execFileSync(process.execPath, [join(root, 'out.mjs')], { encoding: 'utf8' })).toBe('hello\n')
})

test('refuses a source that is not found through imports, because the tag would not depend on it', async () => {
  write('images/demo/shared/greeting.ts', ['export { greeting } from "./schema.ts"'])
  await expect(bundle({ root, entry }, join(root, 'out.mjs'))).rejects.toThrow(
    'contains zod, images/demo/shared/schema.ts, which the image tag does not cover',
  )
})

test('reports a bundling error with its place', async () => {
  write('images/demo/server/wish.ts', ['export const broken = ('])
  write('images/demo/server/main.ts', ["import './wish.ts'"])
  await expect(bundle({ root, entry }, join(root, 'out.mjs'))).rejects.toMatchObject({
    failure: { code: 'image-build-failed', cause: expect.stringContaining('wish.ts:2') },
  })
})
