import { createHash } from 'node:crypto'
import { createReadStream, createWriteStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import { sha256 } from '../../engine/resources/content.ts'
import type { Blob, Image } from '../registry/oci-layout.ts'

/** Media types of uncompressed layers, with those of their compressed form. */
const gzipMediaTypes: Readonly<Record<string, string>> = {
  'application/vnd.oci.image.layer.v1.tar': 'application/vnd.oci.image.layer.v1.tar+gzip',
  'application/vnd.docker.image.rootfs.diff.tar': 'application/vnd.docker.image.rootfs.diff.tar.gzip',
}

interface Descriptor {
  readonly mediaType: string
  readonly digest: string
  readonly size: number
}

/**
 * Returns the same image with every layer compressed: Docker's classic store saves plain archives, which are three
 * times as large to pull. New files go into `folder`. The contents of the layers and the image's configuration do not
 * change.
 */
export async function compressLayers(image: Image, folder: string, signal?: AbortSignal): Promise<Image> {
  const manifest = JSON.parse(image.manifest.content.toString()) as { readonly layers: readonly Descriptor[] }
  const blobs = new Map(image.blobs.map(blob => [blob.digest, blob]))
  const compressedByDigest = new Map<string, Blob & { readonly file: string }>()
  const layers: Descriptor[] = []
  for (const layer of manifest.layers) {
    const mediaType = gzipMediaTypes[layer.mediaType]
    const blob = blobs.get(layer.digest)
    if (mediaType === undefined || !blob || !('file' in blob)) {
      layers.push(layer)
      continue
    }
    // The same layer may occur twice.
    const compressed =
      compressedByDigest.get(layer.digest) ??
      (await gzip(blob.file, join(folder, `layer-${layers.length}.tar.gz`), signal))
    compressedByDigest.set(layer.digest, compressed)
    layers.push({ ...layer, mediaType, digest: compressed.digest, size: compressed.bytes })
  }
  if (layers.every((layer, index) => layer === manifest.layers[index])) return image
  const content = Buffer.from(JSON.stringify({ ...manifest, layers }))
  const digest = sha256(content)
  return {
    manifest: { ...image.manifest, content, digest },
    blobs: [...blobs].map(([originalDigest, blob]) => compressedByDigest.get(originalDigest) ?? blob),
  }
}

async function gzip(from: string, file: string, signal?: AbortSignal): Promise<Blob & { readonly file: string }> {
  const hash = createHash('sha256')
  await pipeline(
    createReadStream(from),
    createGzip(),
    async function* (parts: AsyncIterable<Buffer>) {
      for await (const part of parts) {
        hash.update(part)
        yield part
      }
    },
    createWriteStream(file),
    { signal },
  )
  return { digest: `sha256:${hash.digest('hex')}`, bytes: (await stat(file)).size, file }
}
