import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import { sha256 } from '../../engine/resources/content.ts'

/** `digest` is `sha256:<hex>`. */
export type Blob = { readonly digest: string; readonly bytes: number } & (
  | { readonly file: string }
  | { readonly content: Buffer }
)

/** One image, as a registry stores it. */
export interface Image {
  readonly manifest: { readonly mediaType: string; readonly content: Buffer; readonly digest: string }
  /** The configuration and the layers. */
  readonly blobs: readonly Blob[]
}

/** An image whose parts are all files. */
type StoredImage = Image & { readonly blobs: readonly { readonly file: string }[] }

const descriptor = z.object({
  mediaType: z.string(),
  digest: z.string().regex(/^sha256:[0-9a-f]{64}$/),
  size: z.number(),
  platform: z.object({ os: z.string(), architecture: z.string() }).optional(),
})
const index = z.object({
  manifests: z.array(descriptor.extend({ annotations: z.record(z.string(), z.string()).nullish() })).min(1),
})
const manifest = z.object({ config: descriptor, layers: z.array(descriptor) })
export type Descriptor = z.infer<typeof descriptor>

/**
 * Reads the image for `platform` from an OCI image layout, the folder format that docker, podman and buildah write.
 * Nested indexes, as from Docker's containerd store, are followed. `name` selects one of several images.
 */
export async function readImage(folder: string, platform: string, name?: string): Promise<Image> {
  const entries = (await readIndex(folder)).filter(entry => name === undefined || entry.name === name)
  let chosen = choose(entries, platform)
  while (chosen.mediaType.includes('index') || chosen.mediaType.includes('manifest.list')) {
    chosen = choose(index.parse(await readJson(blobFile(folder, chosen.digest))).manifests, platform)
  }
  return imageOf(folder, chosen)
}

/** The entries of a layout. A name may be a whole reference, only a tag, or empty. */
export async function readIndex(folder: string): Promise<readonly (Descriptor & { readonly name: string })[]> {
  return index.parse(await readJson(join(folder, 'index.json'))).manifests.map(({ annotations, ...entry }) => ({
    ...entry,
    name: annotations?.['io.containerd.image.name'] ?? annotations?.['org.opencontainers.image.ref.name'] ?? '',
  }))
}

/** The image with this manifest. */
export async function imageOf(folder: string, { mediaType, digest }: Descriptor): Promise<StoredImage> {
  const content = await readFile(blobFile(folder, digest))
  if (sha256(content) !== digest) throw new Error(`${blobFile(folder, digest)} does not match its digest`)
  const { config, layers } = manifest.parse(JSON.parse(content.toString()))
  const blobs = [config, ...layers].map(({ digest, size }) => ({ digest, bytes: size, file: blobFile(folder, digest) }))
  return { manifest: { mediaType, content, digest }, blobs }
}

/** If no manifest names a platform, there is only one image, built for the requested platform. */
function choose(manifests: readonly Descriptor[], platform: string): Descriptor {
  const named = manifests.find(({ platform: of }) => of && `${of.os}/${of.architecture}` === platform)
  const chosen = named ?? manifests.find(({ platform: of }) => !of)
  if (!chosen) throw new Error(`the image was not built for ${platform}`)
  return chosen
}

/** Path of a blob in the layout. */
export const blobFile = (folder: string, digest: string): string => join(folder, 'blobs', 'sha256', digest.slice(7))

const readJson = async (file: string): Promise<unknown> => JSON.parse(await readFile(file, 'utf8'))
