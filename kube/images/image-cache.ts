import { existsSync, readdirSync } from 'node:fs'
import { copyFile, mkdir, readdir, readFile, rm, stat, utimes, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fillFileAtomically, writeFileAtomically } from '../../engine/state/atomic.ts'
import { blobFile, type Descriptor, type Image, imageOf } from '../registry/oci-layout.ts'
import type { ImageContext } from './context.ts'

type ImageKey = Pick<ImageContext, 'name' | 'tag'>

/** Unused images are deleted after this time. */
const retentionDays = 30

/**
 * Images that were built on this machine, so that the next lab gets them without a build. A tag covers everything that
 * affects its image, so an image of this name and tag is never outdated. Layers that images share are stored once.
 *
 * Every use updates the mtime of an image's files. So a file with an old mtime belongs to no image in use, and can be
 * deleted without checking references, even while another run adds images.
 */
export class ImageCache {
  readonly #folder: string

  constructor(folder: string) {
    this.#folder = folder
  }

  has(image: ImageKey): boolean {
    return existsSync(this.#entry(image))
  }

  listTags(name: string): readonly string[] {
    return this.#list().flatMap(image => (image.name === name ? image.tag : []))
  }

  /** An image with this tag, of any name. */
  async findByTag(tag: string): Promise<Image | undefined> {
    for (const image of this.#list().filter(one => one.tag === tag)) {
      const found = await this.find(image)
      if (found) return found
    }
    return undefined
  }

  /** Undefined if the image is missing or incomplete, as after a power failure. */
  async find(image: ImageKey): Promise<Image | undefined> {
    try {
      const found = await imageOf(this.#folder, JSON.parse(await readFile(this.#entry(image), 'utf8')) as Descriptor)
      for (const { file, bytes } of found.blobs) if ((await stat(file)).size !== bytes) return undefined
      await this.#touchImage(image, found)
      return found
    } catch {
      return undefined
    }
  }

  async save(image: ImageKey, { manifest, blobs }: Image): Promise<void> {
    const { mediaType, digest, content } = manifest
    await mkdir(dirname(blobFile(this.#folder, digest)), { recursive: true, mode: 0o700 })
    for (const blob of blobs) {
      const path = blobFile(this.#folder, blob.digest)
      if (await this.#touchBlob(path, blob.bytes)) continue
      await fillFileAtomically(path, file =>
        'file' in blob ? copyFile(blob.file, file) : writeFile(file, blob.content),
      )
    }
    writeFileAtomically(blobFile(this.#folder, digest), content)
    const descriptor: Descriptor = { mediaType, digest, size: content.length }
    writeFileAtomically(this.#entry(image), JSON.stringify(descriptor))
    await this.#removeUnused()
  }

  #list(): readonly ImageKey[] {
    return (existsSync(this.#folder) ? readdirSync(this.#folder) : []).flatMap(file => {
      const [, name, tag] = /^(.+)-(\w+)\.json$/.exec(file) ?? []
      return name && tag ? { name, tag } : []
    })
  }

  #entry({ name, tag }: ImageKey): string {
    return join(this.#folder, `${name}-${tag}.json`)
  }

  /** Marks a blob as used. Returns false if it is missing or incomplete. */
  async #touchBlob(file: string, bytes: number): Promise<boolean> {
    try {
      await utimes(file, new Date(), new Date())
      return (await stat(file)).size === bytes
    } catch {
      return false
    }
  }

  async #touchImage(image: ImageKey, { manifest, blobs }: Image): Promise<void> {
    const files = [manifest, ...blobs].map(({ digest }) => blobFile(this.#folder, digest))
    const now = new Date()
    for (const file of [...files, this.#entry(image)]) await utimes(file, now, now)
  }

  async #removeUnused(): Promise<void> {
    const limit = Date.now() - retentionDays * 24 * 3600 * 1000
    const entries = await readdir(this.#folder, { recursive: true, withFileTypes: true })
    for (const entry of entries.filter(entry => entry.isFile())) {
      const file = join(entry.parentPath, entry.name)
      if ((await stat(file)).mtimeMs < limit) await rm(file, { force: true })
    }
  }
}
