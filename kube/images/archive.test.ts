import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { type ArchivedImage, type SavedImage, scanArchive } from './archive.ts'
import { withBuiltImage } from './build.ts'
import { buildContext } from './context.ts'
import { layer, saveImages } from './testing/saved.ts'

async function scan(content: Buffer): Promise<SavedImage> {
  const folder = writeFolder()
  const archive = join(folder, 'image.tar')
  writeFileSync(archive, content)
  return { name: 'web', archive, ...((await scanArchive(archive))[0] as ArchivedImage) }
}

const whole = saveImages(['web:1'])

test.each([
  ['plain', whole],
  ['gzipped', gzipSync(whole)],
  ['with gzipped layers', saveImages(['web:1'], 'amd64', gzipSync(layer))],
])('an archive gives its image without a builder: %s', async (_, content) => {
  const context = buildContext(await scan(content), 'linux/amd64')
  expect.assertions(3)
  await withBuiltImage(context, async ({ manifest, blobs: [, blob] }) => {
    const { config, layers } = JSON.parse(manifest.content.toString())
    expect(config.digest).toContain(`sha256:${context.tag}`)
    expect(layers).toEqual([
      { mediaType: 'application/vnd.oci.image.layer.v1.tar+gzip', digest: blob?.digest, size: blob?.bytes },
    ])
    expect(blob && 'file' in blob && gunzipSync(readFileSync(blob.file))).toEqual(layer)
  })
})

test.each([
  ['empty', Buffer.alloc(0), /truncated/],
  ['cut inside a layer', whole.subarray(0, 1000), /truncated/],
  ['cut between two files', whole.subarray(0, 512 + layer.length), /truncated/],
  ['gzipped and cut', gzipSync(whole).subarray(0, 200), /truncated/],
  ['of zeros, like a disk image', gzipSync(Buffer.alloc(2 ** 20)), /not a tar archive/],
  // The magic bytes are from section 2.1.1.1 of the .xz file format.
  ['packed with xz', Buffer.from('fd377a585a000004', 'hex'), /^it is compressed with xz$/],
  ['of docker export', layer, /not written by docker save/],
  ['with a damaged layer', Buffer.from(whole).fill(1, 1100, 1101), /does not match its digest/],
])('an archive is refused: %s', async (_, content, cause) => {
  await expect(scan(content)).rejects.toMatchObject({
    failure: { code: 'image-archive', cause: expect.stringMatching(cause) },
  })
})

test('a gzipped disk image of 3 GiB is refused without reading it to its end', { timeout: 10_000 }, async () => {
  // A gzip file may consist of several members (RFC 1952, section 2.2).
  const member = gzipSync(Buffer.alloc(2 ** 24))
  const content = Buffer.concat(Array.from({ length: 192 }, () => member))
  await expect(scan(content)).rejects.toMatchObject({ failure: { code: 'image-archive' } })
})

test('an archive that is replaced during the run does not get the old tag', async () => {
  const image = await scan(whole)
  writeFileSync(image.archive, saveImages(['web:2']))
  const loading = withBuiltImage(buildContext(image, 'linux/amd64'), async () => undefined)
  await expect(loading).rejects.toMatchObject({ failure: { cause: 'it has changed during this run' } })
})
