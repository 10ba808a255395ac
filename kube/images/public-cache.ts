// The public images that this machine has pulled, for all its labs and builds.
import { createHash } from 'node:crypto'
import { constants, createWriteStream, statSync } from 'node:fs'
import { copyFile, mkdir, readdir, readFile, rm, statfs, utimes } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import pRetry from 'p-retry'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { type HttpResponse, httpGet, httpStream } from '../../engine/connection/http-get.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { megabytes } from '../../engine/report/text.ts'
import { fillFileAtomically, readJsonIfIntact, writeFileAtomically } from '../../engine/state/atomic.ts'
import { hashOf } from '../../engine/state/hash.ts'
import type { PullSettings } from '../registry/inspect.ts'
import { blobFile } from '../registry/oci-layout.ts'
import {
  type BlobRef,
  type BlobStore,
  findPublicDigest,
  forEachMissing,
  type PublicImage,
  type Pull,
  partsOf,
  publicImage,
  pullImage,
  type RequestOptions,
  sizeOf,
} from '../registry/public-images.ts'

/** The disks of local hosts grow on the same file system, so the cache leaves them room. */
const defaultLimits = { bytes: 10e9, freeBytes: 3e9 }

/** Whether what this machine sends to the hosts stays off the network. */
export const hasHostsOnThisMachine = ({ provider, source }: Pick<LabHosts, 'provider' | 'source'>): boolean =>
  source === 'mirror' || !['ec2', 'static'].includes(provider)

/** A download fails when no data has arrived for this long. */
const idleSeconds = 30

/** `docker.io/library/redis:8@sha256:...` is pulled by its digest alone. */
export const withoutIdleTag = (name: string): string => name.replace(/:[^:/]+@/, '@')

/**
 * Blobs by digest, and a record for each name and platform. Every use verifies a blob and updates its mtime, and the least
 * recently used make room for new ones. Files appear whole, so runs share the cache without a lock.
 */
export class PublicImageCache implements BlobStore {
  readonly #folder: string
  readonly #signal: AbortSignal
  readonly #limits: typeof defaultLimits

  /** It is a subfolder of `parent`. */
  constructor(parent: string, signal: AbortSignal, limits: Partial<typeof defaultLimits> = {}) {
    this.#folder = join(parent, 'public-images')
    this.#signal = signal
    this.#limits = { ...defaultLimits, ...limits }
  }

  fileOf({ digest }: BlobRef): string {
    return blobFile(this.#folder, digest)
  }

  /** The image that the name last resolved to. Undefined if a part is missing. */
  find(name: string, platform: string): PublicImage | undefined {
    const image = readJsonIfIntact(this.#recordOf(name, platform), publicImage)
    const isThere = (blob: BlobRef) => statSync(this.fileOf(blob), { throwIfNoEntry: false })?.size === blob.size
    return image && partsOf(image).every(isThere) ? image : undefined
  }

  /** The digest that the registry has for a public image. If the registry is away, that of the cached copy. */
  async resolve(name: string, platform: string, settings: PullSettings): Promise<string | undefined> {
    const cached = this.find(name, platform)?.digest
    if (cached && name.includes('@')) return cached
    return findPublicDigest(name, settings, this.#signal).catch(error => {
      if (!cached || this.#signal.aborted) throw error
      return cached
    })
  }

  /** Like `pullImage`, and remembers the name. */
  async pull(pull: Pull): Promise<PublicImage | undefined> {
    const image = await pullImage(pull, this)
    if (image) this.#remember(image)
    return image
  }

  /** Resolves and pulls. Undefined unless it is a public image for the platform. */
  async fetch(name: string, platform: string, settings: PullSettings): Promise<PublicImage | undefined> {
    const digest = await this.resolve(name, platform, settings)
    return digest === undefined ? undefined : this.pull({ name, platform, digest, settings })
  }

  /** Copies an image of another cache. */
  async add(image: PublicImage, from: PublicImageCache): Promise<void> {
    await forEachMissing(this, partsOf(image), undefined, blob =>
      fillFileAtomically(this.fileOf(blob), file => copyFile(from.fileOf(blob), file, constants.COPYFILE_FICLONE)),
    )
    this.#remember(image)
  }

  async reserve(blobs: readonly BlobRef[]): Promise<readonly BlobRef[]> {
    const missing: BlobRef[] = []
    for (const blob of blobs) if (!(await this.#use(blob))) missing.push(blob)
    if (missing.length > 0) await this.#makeRoom(sizeOf(missing), blobs)
    return missing
  }

  read(blob: BlobRef): Promise<string> {
    return readFile(this.fileOf(blob), 'utf8')
  }

  async request(url: string, options: RequestOptions, saveAs?: BlobRef): Promise<HttpResponse> {
    if (!saveAs) return httpGet(url, this.#signal, { ...options, isOptional: true })
    return pRetry(() => this.#download(url, options, saveAs), {
      retries: 2,
      minTimeout: 200,
      signal: this.#signal,
      shouldRetry: ({ error }) => error instanceof BrokenDownload,
    })
  }

  async #download(url: string, options: RequestOptions, blob: BlobRef): Promise<HttpResponse> {
    const response = await httpStream(url, this.#signal, { ...options, isOptional: true })
    const { statusCode: status = 0, headers } = response
    const head = { status, ok: status < 300, headers, body: Buffer.alloc(0) }
    if (!head.ok) {
      response.destroy()
      return head
    }
    response.setTimeout(idleSeconds * 1000, () => response.destroy(new Error(`no data for ${idleSeconds} s`)))
    await fillFileAtomically(this.fileOf(blob), file => pipeline(verify(response, blob), createWriteStream(file)))
    return head
  }

  #recordOf(name: string, platform: string): string {
    return join(this.#folder, 'names', `${hashOf([withoutIdleTag(name), platform])}.json`)
  }

  #remember(image: PublicImage): void {
    writeFileAtomically(this.#recordOf(image.name, image.platform), JSON.stringify(image))
  }

  /** Whether the blob is intact. A damaged one is deleted. */
  async #use(blob: BlobRef): Promise<boolean> {
    const file = this.fileOf(blob)
    const hash = await hashOfFile(file, 'sha256', 'hex').catch(() => undefined)
    const isIntact = `sha256:${hash}` === blob.digest
    await (isIntact ? utimes(file, new Date(), new Date()) : rm(file, { force: true }))
    return isIntact
  }

  async #makeRoom(bytes: number, kept: readonly BlobRef[]): Promise<void> {
    const folder = join(this.#folder, 'blobs', 'sha256')
    await mkdir(folder, { recursive: true, mode: 0o700 })
    const paths = (await readdir(folder)).filter(name => !name.startsWith('.')).map(name => join(folder, name))
    const files = paths.flatMap(path => {
      const stats = statSync(path, { throwIfNoEntry: false })
      return stats ? { path, size: stats.size, usedAt: stats.mtimeMs } : []
    })
    const sum = (some: typeof files): number => some.reduce((total, { size }) => total + size, 0)
    const { bavail, bsize } = await statfs(folder)
    let room = Math.min(this.#limits.bytes - sum(files), bavail * bsize - this.#limits.freeBytes)
    const others = files.filter(({ path }) => !kept.some(blob => this.fileOf(blob) === path))
    if (room + sum(others) < bytes) throw new Error(`${this.#folder} has no room for ${megabytes(bytes)}`)
    for (const { path, size } of others.sort((one, other) => one.usedAt - other.usedAt)) {
      if (room >= bytes) return
      await rm(path, { force: true })
      room += size
    }
  }
}

class BrokenDownload extends Error {}

async function* verify(body: AsyncIterable<Buffer>, { digest, size }: BlobRef): AsyncGenerator<Buffer> {
  const hash = createHash('sha256')
  let received = 0
  try {
    for await (const chunk of body) {
      received += chunk.length
      if (received > size) break
      hash.update(chunk)
      yield chunk
    }
  } catch (error) {
    throw new BrokenDownload(`the download of ${digest} broke off: ${(error as Error).message}`)
  }
  if (`sha256:${hash.digest('hex')}` !== digest) throw new BrokenDownload(`${digest} arrived with other content`)
}
