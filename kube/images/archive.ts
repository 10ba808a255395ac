/** Reads the archives of `docker save`. All Docker versions, Podman and Jib write a manifest.json. */
import { createHash } from 'node:crypto'
import { mkdir } from 'node:fs/promises'
import { dirname, join, normalize } from 'node:path'
import { extract, list, type ReadEntry } from 'tar'
import * as z from 'zod'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { fromTarFile, UnsupportedCompression } from '../../engine/archive/read-tar.ts'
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

export const invalidArchive = (
  file: string,
  cause: string,
  next = 'Write it again: docker save --output FILE IMAGE',
): AndamioError =>
  usageError({
    code: 'image-archive',
    message: 'The image archive cannot be used',
    place: file,
    cause,
    next,
  })

/** Reads a whole archive, plain or compressed, and verifies its checksums. Throws `image-archive`. */
export const scanArchive = async (file: string): Promise<readonly ArchivedImage[]> =>
  listImages(file, await readMembers(file))

/** The files of an archive, by their paths. */
type Members = ReadonlyMap<string, Member>

/** Throws `image-archive`. */
export async function readMembers(file: string, signal?: AbortSignal): Promise<Members> {
  const members = new Map<string, Member>()
  const links = new Map<string, string>()
  const onEntry = async (entry: ReadEntry): Promise<void> => {
    const { type, path, linkpath = '' } = entry
    // Before Docker 25, a layer that occurs twice is a link.
    if (type === 'SymbolicLink') links.set(normalize(path), join(dirname(path), linkpath))
    else if (/File$/.test(type)) members.set(normalize(path), await readMember(entry))
  }
  await list({ ...fromTarFile(file, signal), strict: true, onEntry }).catch((error: Error) => {
    signal?.throwIfAborted()
    throw error instanceof UnsupportedCompression
      ? invalidArchive(file, error.message, 'Decompress it, and use the tar archive. gzip and zstd work too.')
      : invalidArchive(file, `it is truncated, or not a tar archive (${error.message})`)
  })
  for (const [path, target] of links) {
    const member = members.get(target)
    if (member) members.set(path, member)
  }
  return members
}

/** The images of manifest.json. Throws `image-archive`, also for a wrong checksum. */
export function listImages(file: string, members: Members): readonly ArchivedImage[] {
  const find = (path: string): Member => {
    const member = members.get(normalize(path))
    if (!member)
      throw invalidArchive(
        file,
        `it has no ${path}: it is truncated, or was not written by docker save (docker export writes no image)`,
      )
    return member
  }
  const parse = <T>(schema: z.ZodType<T>, path: string): T => {
    const { json = '' } = find(path)
    try {
      return schema.parse(JSON.parse(json))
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
  /** The content, if it is small and starts like JSON. The output of `docker export` has many other small files. */
  readonly json: string | undefined
}

async function readMember({ path, size, body }: ReadEntry): Promise<Member> {
  const hash = createHash('sha256')
  const head = Buffer.alloc(size <= maxJsonBytes ? size : 3)
  let filled = 0
  for await (const chunk of body) {
    hash.update(chunk)
    filled += Buffer.from(chunk.subarray(0, head.length - filled)).copy(head, filled)
  }
  const mediaType = plainLayer + (compressionByMagic[head.toString('hex', 0, 3)] ?? '')
  const json = /^\s*[[{]/.test(head.toString('utf8', 0, 64)) ? head.toString() : undefined
  return { json, part: { path: normalize(path), size, mediaType, digest: `sha256:${hash.digest('hex')}` } }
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

/** False for a missing file. */
export async function hasDigest(file: string, digest: string, signal?: AbortSignal): Promise<boolean> {
  const hash = await hashOfFile(file, 'sha256', 'hex', signal).catch(() => '')
  signal?.throwIfAborted()
  return `sha256:${hash}` === digest
}

/** Unpacks one image below `scratch`. */
export async function loadImage(
  { archive, config, layers }: Omit<SavedImage, 'name'>,
  scratch: string,
  signal?: AbortSignal,
): Promise<Image> {
  const parts = [config, ...layers]
  const cwd = join(scratch, 'archive')
  await mkdir(cwd)
  const filter = (name: string): boolean => parts.some(({ path }) => path === normalize(name))
  await extract({ ...fromTarFile(archive, signal), strict: true, cwd, filter })
  const blobs = parts.map(({ path, digest, size }) => ({ digest, bytes: size, file: join(cwd, path) }))
  for (const { file, digest } of blobs)
    if (!(await hasDigest(file, digest, signal))) throw invalidArchive(archive, 'it has changed during this run')
  const describe = ({ path: _, ...descriptor }: ArchiveBlob): Descriptor => descriptor
  const mediaType = 'application/vnd.oci.image.manifest.v1+json'
  const content = Buffer.from(
    JSON.stringify({ schemaVersion: 2, mediaType, config: describe(config), layers: layers.map(describe) }),
  )
  return { manifest: { mediaType, content, digest: sha256(content) }, blobs }
}
