// The modes in an image that the real buildah builds.
import { chmodSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { list } from 'tar'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { cacheFolder } from '../../engine/state/folders.ts'
import { writeFiles, writeProgram } from '../../engine/testing/files.ts'
import { needs } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { copyContext, withBuiltImage } from './build.ts'
import { buildContext } from './context.ts'
import { ImageCache } from './image-cache.ts'
import { removeStore } from './store.ts'

const folder = useEmptyFolder()
const scratch = useEmptyFolder()
const read = () => buildContext({ name: 'web', folder, dockerfile: join(folder, 'Dockerfile') }, 'linux/amd64')

const modes = { 'site/index.html': 0o600, 'site/run': 0o750, 'site/uploads': 0o777, 'site/vendor': 0o555 }

beforeEach(() => {
  vi.stubEnv('XDG_CACHE_HOME', scratch)
  writeFiles(folder, {
    Dockerfile: 'FROM scratch\nCOPY . /',
    ...{ 'site/index.html': '', 'site/run': '', 'site/uploads/.keep': '', 'site/vendor/a': '' },
  })
  for (const [path, mode] of Object.entries(modes)) chmodSync(join(folder, path), mode)
})
afterEach(() => chmodSync(join(folder, 'site/vendor'), 0o755))

test('the copy of a context has its modes, and can be removed without buildah', async () => {
  const copy = join(scratch, 'copy')
  await copyContext(read(), copy)
  expect(Object.keys(modes).map(path => statSync(join(copy, path)).mode & 0o7777)).toEqual(Object.values(modes))
  writeProgram(scratch, 'buildah', 'exit 127')
  vi.stubEnv('PATH', `${scratch}:${process.env.PATH}`)
  await removeStore(copy)
  expect(readdirSync(scratch)).toEqual(['buildah'])
})

test('the copy of a context has no trace of the umask 002', async () => {
  chmodSync(join(folder, 'site'), 0o775)
  chmodSync(join(folder, 'site/index.html'), 0o664)
  await copyContext(read(), scratch)
  expect(['site', 'site/index.html'].map(path => statSync(join(scratch, path)).mode & 0o7777)).toEqual([0o755, 0o644])
  chmodSync(join(scratch, 'site/vendor'), 0o755)
})

async function buildModes(): Promise<Record<string, number | undefined>> {
  const found: Record<string, number | undefined> = {}
  await withBuiltImage(
    read(),
    async ({ blobs: [, layer] }) => {
      const file = layer && 'file' in layer ? layer.file : ''
      await list({ file, onEntry: ({ path, mode }) => void Object.assign(found, { [path.replace(/\/$/, '')]: mode }) })
    },
    { cache: new ImageCache(join(scratch, 'images')) },
  )
  return found
}

test.runIf(needs('root', 'buildah'))('a build after chmod delivers the new mode', { timeout: 120_000 }, async () => {
  expect(await buildModes()).toMatchObject(modes)
  chmodSync(join(folder, 'site/index.html'), 0o644)
  expect(await buildModes()).toMatchObject({ ...modes, 'site/index.html': 0o644 })
  expect(readdirSync(join(cacheFolder(), 'builds'))).toEqual([])
})
