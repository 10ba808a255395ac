/** Reads the archives of `docker save`. All Docker versions, Podman and Jib write a manifest.json. */
import { createHash } from 'node:crypto'
import { mkdir } from 'node:fs/promises'
import { dirname, join, normalize } from 'node:path'
import type { ReadEntry } from 'tar'
import * as z from 'zod'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { type AndamioError, usageError } from '../../engine/errors.ts'
import { sha256 } from '../../engine/resources/content.ts'
import type { Descriptor, Image } from '../registry/oci-layout.ts'

/** A configuration or a layer, with its path in the archive. */
type ArchiveBlob = Descriptor & { readonly path: string }

export interface ArchivedImage {
  readonly tags: readonly string[]
  readonly platform: string
  /** Its digest is the ID of the image. */
  readonly config: ArchiveBlob
  readonly layers: readonly ArchiveBlob[]
}

export interface SavedImage extends ArchivedImage {
  /** Name of the image in the lab's registry. */
  readonly name: string
  /** Absolute path. */
  readonly archive: string
}

const savedManifest = z
  .array(z.object({ Config: z.string(), RepoTags: z.array(z.string()).nullish(), Layers: z.array(z.string()) }))
  .min(1)
export const imageConfig = z.object({
  os: z.string(),
  architecture: z.string(),
  rootfs: z.object({ diff_ids: z.array(z.string()) }),
})

const plainLayer = 'application/vnd.oci.image.layer.v1.tar'
const compressionByMagic: Readonly<Record<string, string>> = { '1f8b08': '+gzip', '28b52f': '+zstd' }
const maxJsonBytes = 2 ** 20
export const tarOptions = { strict: true, maxReadSize: 256 * 1024 }

export const invalidArchive = (file: string, cause: string): AndamioError =>
  usageError({
    code: 'image-archive',
    message: 'The image archive cannot be used',
    place: file,
    cause,
    next: 'Write it again: docker save --output FILE IMAGE',
  })

/** Reads a whole archive, plain or gzipped, and verifies its checksums. Throws `image-archive`. */
export async function scanArchive(file: string): Promise<readonly ArchivedImage[]> {
  const { list } = await import('tar')
  const members = new Map<string, Member>()
  const links = new Map<string, string>()
  const onReadEntry = (entry: ReadEntry): void => {
    const { type, path, linkpath = '' } = entry
    // Before Docker 25, a layer that occurs twice is a link.
    if (type === 'SymbolicLink') links.set(normalize(path), join(dirname(path), linkpath))
    else if (/File$/.test(type)) readMember(entry, member => members.set(member.part.path, member))
  }
  await list({ ...tarOptions, file, onReadEntry }).catch((error: Error) => {
    throw invalidArchive(file, `it is truncated, or not a tar archive (${error.message})`)
  })
  const find = (path: string): Member => {
    const member = members.get(links.get(normalize(path)) ?? normalize(path))
    if (!member)
      throw invalidArchive(
        file,
        `it has no ${path}: it is truncated, or was not written by docker save (docker export writes no image)`,
      )
    return member
  }
  const parse = <T>(schema: z.ZodType<T>, path: string): T => {
    const { head } = find(path)
    try {
      return schema.parse(JSON.parse(head.toString()))
    } catch {
      throw invalidArchive(file, `its ${path} does not describe an image`)
    }
  }
  const verify = (path: string, diffId?: string): ArchiveBlob => {
    const { part } = find(path)
    const expected = diffId && part.mediaType === plainLayer ? diffId : /[0-9a-f]{64}(?=[^/]*$)/.exec(path)?.[0]
    if (expected && !part.digest.endsWith(expected)) throw invalidArchive(file, `its ${path} does not match its digest`)
    return part
  }
  return parse(savedManifest, 'manifest.json').map(({ Config, RepoTags, Layers }) => {
    const { os, architecture, rootfs } = parse(imageConfig, Config)
    return {
      tags: RepoTags ?? [],
      platform: `${os}/${architecture}`,
      config: { ...verify(Config), mediaType: 'application/vnd.oci.image.config.v1+json' },
      layers: Layers.map((path, index) => verify(path, rootfs.diff_ids[index])),
    }
  })
}

interface Member {
  /** Its media type is only valid if the file is a layer. */
  readonly part: ArchiveBlob
  /** All of a small file, and the first bytes of a large one. */
  readonly head: Buffer
}

function readMember(entry: ReadEntry, done: (member: Member) => void): void {
  const { path, size } = entry
  const hash = createHash('sha256')
  const head = Buffer.alloc(size <= maxJsonBytes ? size : 3)
  let filled = 0
  entry.on('end', () => {
    const mediaType = plainLayer + (compressionByMagic[head.toString('hex', 0, 3)] ?? '')
    done({ head, part: { path: normalize(path), size, mediaType, digest: `sha256:${hash.digest('hex')}` } })
  })
  entry.on('data', chunk => {
    hash.update(chunk)
    filled += chunk.copy(head, filled)
  })
}

/** Throws `image-platform` unless the image runs on nodes of this platform. */
export function assertImagePlatform(image: Pick<SavedImage, 'archive' | 'platform'>, platform: string): void {
  if (`${platform}/`.startsWith(`${image.platform}/`)) return
  throw usageError({
    code: 'image-platform',
    message: `The archive has an image for ${image.platform}, and the nodes need ${platform}`,
    place: image.archive,
    next: `Build or pull the image with --platform ${platform}, and save it again.`,
  })
}

/** Unpacks one image below `scratch`. */
export async function loadImage(
  { archive, config, layers }: Omit<SavedImage, 'name'>,
  scratch: string,
): Promise<Image> {
  const { extract } = await import('tar')
  const parts = [config, ...layers]
  const cwd = join(scratch, 'archive')
  await mkdir(cwd)
  await extract({
    ...tarOptions,
    file: archive,
    cwd,
    filter: name => parts.some(({ path }) => path === normalize(name)),
  })
  const blobs = parts.map(({ path, digest, size }) => ({ digest, bytes: size, file: join(cwd, path) }))
  for (const { file, digest } of blobs)
    if (`sha256:${await hashOfFile(file, 'sha256', 'hex').catch(() => '')}` !== digest)
      throw invalidArchive(archive, 'it has changed during this run')
  const describe = ({ path: _, ...descriptor }: ArchiveBlob): Descriptor => descriptor
  const mediaType = 'application/vnd.oci.image.manifest.v1+json'
  const content = Buffer.from(
    JSON.stringify({ schemaVersion: 2, mediaType, config: describe(config), layers: layers.map(describe) }),
  )
  return { manifest: { mediaType, content, digest: sha256(content) }, blobs }
}
