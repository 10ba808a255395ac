import { readdir, readFile, rm, truncate, utimes, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { sha256 } from '../../engine/resources/content.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { blobFile, type Image } from '../registry/oci-layout.ts'
import { ImageCache } from './image-cache.ts'

const folder = useEmptyFolder()
let cache: ImageCache
beforeEach(() => {
  cache = new ImageCache(folder)
})

const type = 'application/vnd.oci.image'

/** An image with these texts as its layers; the first layer is a file, as after a build. */
async function imageWith(...layers: readonly string[]): Promise<Image> {
  const built = join(folder, 'built')
  await writeFile(built, layers[0] ?? '')
  const descriptor = (text: string, mediaType: string) => ({ mediaType, digest: sha256(text), size: text.length })
  const [config, ...rest] = ['{}', ...layers].map(text => descriptor(text, `${type}.layer.v1.tar+gzip`))
  const content = Buffer.from(JSON.stringify({ config, layers: rest }))
  const blobs = ['{}', ...layers].map((text, index) => ({
    digest: sha256(text),
    bytes: text.length,
    ...(index === 1 ? { file: built } : { content: Buffer.from(text) }),
  }))
  return { manifest: { mediaType: `${type}.manifest.v1+json`, content, digest: sha256(content) }, blobs }
}

const fileOf = (text: string) => blobFile(folder, sha256(text))

test('an image is found by its name and tag, with the same content', async () => {
  const image = await imageWith('base', 'own')
  await cache.save({ name: 'api', tag: '1' }, image)
  const found = await cache.find({ name: 'api', tag: '1' })
  expect(found?.manifest).toEqual(image.manifest)
  const texts = await Promise.all((found?.blobs ?? []).map(blob => 'file' in blob && readFile(blob.file, 'utf8')))
  expect(texts).toEqual(['{}', 'base', 'own'])
  expect(await cache.find({ name: 'api', tag: '2' })).toBeUndefined()
})

test('images share their layers', async () => {
  await cache.save({ name: 'api', tag: '1' }, await imageWith('base', 'api'))
  await cache.save({ name: 'worker', tag: '1' }, await imageWith('base', 'worker'))
  // Two manifests, one configuration, three layers.
  expect(await readdir(join(folder, 'blobs/sha256'))).toHaveLength(6)
})

test('an image that is not whole is built again', async () => {
  await cache.save({ name: 'api', tag: '1' }, await imageWith('base', 'own'))
  await truncate(fileOf('own'), 1)
  expect(await cache.find({ name: 'api', tag: '1' })).toBeUndefined()
  await rm(fileOf('own'))
  expect(await cache.find({ name: 'api', tag: '1' })).toBeUndefined()
})

test('unused images are deleted, without the layers that others use', async () => {
  await cache.save({ name: 'old', tag: '1' }, await imageWith('base', 'old'))
  await cache.save({ name: 'used', tag: '1' }, await imageWith('base', 'used'))
  const long = new Date(Date.now() - 40 * 24 * 3600 * 1000)
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true }))
    await utimes(join(entry.parentPath, entry.name), long, long)
  await cache.find({ name: 'used', tag: '1' })
  await cache.save({ name: 'new', tag: '1' }, await imageWith('new'))
  expect(await cache.find({ name: 'old', tag: '1' })).toBeUndefined()
  expect(await cache.find({ name: 'used', tag: '1' })).toBeDefined()
  await expect(readFile(fileOf('old'))).rejects.toThrow('ENOENT')
})
