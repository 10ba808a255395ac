import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import type { Files } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { builders, withBuiltImage } from './build.ts'
import { BuildQueue } from './build-queue.ts'
import { buildContext } from './context.ts'
import { ImageCache } from './image-cache.ts'

suiteNeeds('root', 'buildah')

const sources = { Dockerfile: 'FROM scratch\nCOPY . /app\n', 'app.py': 'one' }

/** Builds each app from a folder of its own, and returns the names for which a builder has run. */
async function build(apps: Readonly<Record<string, Files>>): Promise<readonly string[]> {
  vi.stubEnv('XDG_CACHE_HOME', writeFolder())
  const environment = { cache: new ImageCache(writeFolder()), queue: new BuildQueue(() => 2) }
  const spies = builders.map(builder => vi.spyOn(builder, 'build'))
  const contexts = Object.entries(apps).map(([name, files]) => {
    const folder = writeFolder(files)
    return buildContext({ name, folder, dockerfile: join(folder, 'Dockerfile') }, 'linux/amd64')
  })
  await Promise.all(contexts.map(context => withBuiltImage(context, async () => undefined, environment)))
  expect(contexts.filter(context => !environment.cache.has(context))).toEqual([])
  return spies.flatMap(spy => spy.mock.calls.map(([{ name }]) => name))
}

test('equal sources are built once, under any name', { timeout: 60_000 }, async () => {
  const built = await build({ a: sources, b: sources, c: sources, other: { ...sources, 'app.py': 'two' } })
  expect(built.toSorted()).toEqual([expect.stringMatching(/^[abc]$/), 'other'])
})

test('images that copy .git are not equal, because their tags do not cover it', { timeout: 60_000 }, async () => {
  const built = await build({ a: { ...sources, '.git/HEAD': 'main' }, b: { ...sources, '.git/HEAD': 'fix' } })
  expect(built.toSorted()).toEqual(['a', 'b'])
})
