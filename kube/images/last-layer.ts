// Most edits change only the content of files that the last `COPY` takes. The image is then the previous one with other
// bytes in its last layer, and needs no builder. Owners, modes and all other entries stay as the builder made them.
import { lstatSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { gunzip, gzip } from 'node:zlib'
import { Header, Pax } from 'tar'
import { sha256 } from '../../engine/resources/content.ts'
import { hashOf } from '../../engine/state/hash.ts'
import type { Blob, Image } from '../registry/oci-layout.ts'
import { findMirrorBaseImage, recipeOf } from './base-images.ts'
import { type ImageContext, isBundled, listHashed } from './context.ts'
import { CopyTargets } from './copy-targets.ts'
import type { ImageCache } from './image-cache.ts'
import { areBuildsUntrusted } from './store.ts'
import { convertScript } from './windows-scripts.ts'

export interface LastLayer {
  /** In the image cache: the newest image whose sources differ at most in the content of `files`. */
  readonly key: Pick<ImageContext, 'name' | 'tag'>
  /** Absolute paths on this machine, by those in the image. */
  readonly files: ReadonlyMap<string, string>
}

/** The layer is held in memory. */
const maxBytes = 128 * 2 ** 20

/** Undefined if the image must always go through a builder. */
export function findLastLayer(image: ImageContext): LastLayer | undefined {
  const { name, folder, dockerfile, platform, target, args, bases } = image
  if (image.saved || image.program || image.currentTag || isBundled(dockerfile) || areBuildsUntrusted())
    return undefined
  // No tag covers .git, so its changes would be missed.
  if (image.files.includes('.git')) return undefined
  const placed = [...new CopyTargets(image).listOfLastCopy()].map(([path, file]) => [path, join(folder, file)] as const)
  const files = new Map(placed.filter(([, file]) => lstatSync(file).isFile()))
  const editable = new Set(files.values())
  editable.delete(dockerfile)
  if (editable.size === 0) return undefined
  const states = [dockerfile, ...listHashed(image)].map(path => {
    const stats = lstatSync(path)
    return `${path} ${stats.mode} ${stats.isDirectory() || editable.has(path) ? '' : stats.ctimeMs}`
  })
  const recipes = bases.flatMap(({ reference }) => findMirrorBaseImage(reference) ?? []).flatMap(recipeOf)
  // A builder runs at least once a day, and so picks up a newer base image.
  const options = JSON.stringify([new Date().toDateString(), platform, target, args])
  return { key: { name, tag: `last-layer-${hashOf([options, ...recipes, ...states])}` }, files }
}

interface Manifest {
  readonly config: object
  readonly layers: readonly { readonly mediaType: string }[]
}

/** Writes its new parts to `folder`. Undefined if there is no previous image, or its last layer is not as expected. */
export async function replaceLastLayer(
  { key, files }: LastLayer,
  cache: ImageCache,
  folder: string,
): Promise<Image | undefined> {
  const previous = await cache.find(key)
  const [config, layer] = [previous?.blobs[0], previous?.blobs.at(-1)]
  if (!previous || !config || !layer || layer.bytes > maxBytes) return undefined
  if ([...files.values()].reduce((sum, file) => sum + lstatSync(file).size, 0) > maxBytes) return undefined
  const old = await promisify(gunzip)(await contentOf(layer), { maxOutputLength: maxBytes }).catch(() => undefined)
  const archive = old && (await replaceContents(old, files))
  if (!archive) return undefined
  async function save(name: string, content: Buffer): Promise<Blob> {
    await writeFile(join(folder, name), content)
    return { digest: sha256(content), bytes: content.length, file: join(folder, name) }
  }
  const settings = JSON.parse((await contentOf(config)).toString())
  settings.rootfs.diff_ids.splice(-1, 1, sha256(archive))
  const newConfig = await save('config.json', Buffer.from(JSON.stringify(settings)))
  const newLayer = await save('layer.tar.gz', await promisify(gzip)(archive, { level: 1 }))
  const manifest: Manifest = JSON.parse(previous.manifest.content.toString())
  const pointTo = (descriptor: object | undefined, { digest, bytes: size }: Blob) => ({ ...descriptor, digest, size })
  const layers = [...manifest.layers.slice(0, -1), pointTo(manifest.layers.at(-1), newLayer)]
  const content = Buffer.from(JSON.stringify({ ...manifest, config: pointTo(manifest.config, newConfig), layers }))
  return {
    manifest: { mediaType: previous.manifest.mediaType, content, digest: sha256(content) },
    blobs: [newConfig, ...previous.blobs.slice(1, -1), newLayer],
  }
}

const contentOf = async (blob: Blob): Promise<Buffer> => ('file' in blob ? readFile(blob.file) : blob.content)

const block = 512
const padding = (size: number): number => -size & (block - 1)

/** A tar archive with the current content of these files. Undefined unless it has each as a plain file. */
async function replaceContents(archive: Buffer, files: LastLayer['files']): Promise<Buffer | undefined> {
  const parts: Buffer[] = []
  let replaced = 0
  let extended: Pax | undefined
  for (let start = 0; start + block <= archive.length;) {
    const header = new Header(archive, start)
    const { size = 0, type } = header
    const [body, end] = [start + block, start + block + size + padding(size)]
    const path = join('/', extended?.path ?? header.path ?? '')
    const file = type === 'File' ? files.get(path) : undefined
    // A hard link would get the content of the file that it points to.
    if (type === 'Link' || extended?.size !== undefined) return undefined
    if (file) {
      const saved = await readFile(file)
      const content = convertScript(file, saved) ?? saved
      const head = Buffer.alloc(block)
      header.size = content.length
      header.encode(head)
      parts.push(head, content, Buffer.alloc(padding(content.length)))
      replaced++
    } else parts.push(archive.subarray(start, end))
    extended = type === 'ExtendedHeader' ? Pax.parseBytes(archive.subarray(body, body + size)) : undefined
    start = end
  }
  return replaced === files.size ? Buffer.concat(parts) : undefined
}
