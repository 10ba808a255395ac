// The public images that the lab's registry keeps for the nodes.
import { createReadStream, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import type { HttpResponse } from '../../engine/connection/http-get.ts'
import { defineFact } from '../../engine/play/roles/fact.ts'
import { megabytes } from '../../engine/report/text.ts'
import type { HostShell, RunOptions } from '../../engine/resource/host-shell.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { readJsonIfIntact, writeFileAtomically } from '../../engine/state/atomic.ts'
import {
  type BlobRef,
  type BlobStore,
  forEachMissing,
  type PublicImage,
  type Pull,
  partsOf,
  type RequestOptions,
  sizeOf,
} from '../registry/public-images.ts'
import { loadHostEnvironment } from '../upstream-access.ts'
import { isLoadable, loadedPrefix, locateInRegistry, toLoadedPath } from './loaded.ts'
import type { PublicImageCache } from './public-cache.ts'

const toPublic = (loadedPath: string): string => `public${loadedPath.slice(loadedPrefix.length)}`

/** Where the lab's registry keeps the public images of a registry. */
export const toPublicPath = (registry: string): string => toPublic(toLoadedPath(registry))

/** An image that is named by its digest gets a tag too, whose folder has the record. */
const toTagged = (name: string): string => name.replace('@sha256:', ':sha256-')

/** Whether the lab's registry can have an image of this name. */
export const isStorable = (name: string): boolean => isLoadable(toTagged(name))

function foldersOf(name: string): { readonly repository: string; readonly tag: string } {
  const { repository, tag } = locateInRegistry(toTagged(name))
  const folder = `repositories/${toPublic(repository)}`
  return { repository: folder, tag: `${folder}/_manifests/tags/${tag}` }
}

const recordOf = (name: string): string => `${foldersOf(name).tag}/record`

const hexOf = ({ digest }: BlobRef): string => digest.slice('sha256:'.length)

const scriptFor = (folder: string, call: string): string =>
  [sh`root=${folder}`, readFileSync(new URL('./public-in-registry.sh', import.meta.url), 'utf8'), call].join('\n')

/** By name. */
export type StoredImages = Readonly<Record<string, { readonly digest: string; readonly isIntact: boolean }>>

/** Reads only. It finds damage by sizes and times, and hashes only the layers of `suspects`. */
export const listStoredScript = (folder: string, suspects: readonly string[] = []): string =>
  scriptFor(folder, sh`list_images ${suspects}`)

export const parseStored = (output: string): StoredImages =>
  Object.fromEntries(
    [...output.matchAll(/^(\S+) (\S+) (intact|damaged)$/gm)].map(([, name, digest, state]) => [
      name,
      { digest, isIntact: state === 'intact' },
    ]),
  )

/** A kubelet evicts pods when 15 % of its disk are left, and the volumes of pods may be on the same disk. */
const reserveOf = (diskBytes: number): number => Math.min(0.2 * diskBytes, 10e9)

/** A node keeps an image compressed and unpacked. */
const copiesOnNode = 3

const timeoutSeconds = 3600

/** The files of the lab's registry. Its host makes the requests, with curl and through the inventory's proxy. */
export class RegistryStore implements BlobStore {
  readonly #on: HostShell
  readonly #folder: string
  readonly #copies: number

  constructor(on: HostShell, folder: string, { isNode }: { readonly isNode: boolean }) {
    this.#on = on
    this.#folder = folder
    this.#copies = 1 + (isNode ? copiesOnNode : 0)
  }

  async reserve(blobs: readonly BlobRef[]): Promise<readonly BlobRef[]> {
    const output = await this.#run(sh`list_missing ${blobs.map(hexOf)}`, { what: 'verify cached layers' })
    const [disk, free, ...hashes] = output.trim().split(/\s+/)
    const missing = blobs.filter(blob => hashes.includes(hexOf(blob)))
    const bytes = sizeOf(missing)
    if (bytes > 0 && Number(free) - bytes * this.#copies < reserveOf(Number(disk)))
      throw new Error(`the disk of ${this.#on.host} has no room for ${megabytes(bytes)}`)
    return missing
  }

  read(blob: BlobRef): Promise<string> {
    return this.#run(sh`cat "$(blob_file ${hexOf(blob)})"`, { what: 'read a manifest' })
  }

  async request(url: string, { accept, authorization, ca }: RequestOptions, saveAs?: BlobRef): Promise<HttpResponse> {
    const settings = [
      ['url', url],
      ['max-filesize', String(saveAs?.size ?? 2 ** 20)],
      ...(accept ? [['header', `Accept: ${accept}`]] : []),
      ...(authorization ? [['header', `Authorization: ${authorization}`]] : []),
    ]
    const stdin = settings.map(([option, value]) => `${option} = ${JSON.stringify(value)}\n`).join('')
    const call = sh`${raw(loadHostEnvironment)}
request ${ca ?? ''} ${saveAs ? hexOf(saveAs) : ''}`
    const output = await this.#run(call, { what: `download from ${new URL(url).host}`, stdin })
    const [head = '', ...body] = output.split('\n\n')
    const status = Number.parseInt(head, 10)
    const fields = [...head.matchAll(/^([\w-]+): (.*)$/gm)].map(([, name = '', value]) => [name.toLowerCase(), value])
    return { status, ok: status === 200, headers: Object.fromEntries(fields), body: Buffer.from(body.join('\n\n')) }
  }

  /** Uploads the parts that the host lacks. */
  async copy(image: PublicImage, from: PublicImageCache, onProgress?: Pull['onProgress']): Promise<void> {
    await forEachMissing(this, partsOf(image), onProgress, blob => {
      const stdin = () => createReadStream(from.fileOf(blob))
      return this.#run(sh`receive ${hexOf(blob)}`, { what: `upload of ${image.name}`, stdin })
    })
  }

  /** Lets the registry serve an image whose parts it has. */
  async link({ name, digest, manifests, blobs }: PublicImage): Promise<void> {
    const { repository, tag } = foldersOf(name)
    const links = [
      ...blobs.map(blob => `${repository}/_layers/sha256/${hexOf(blob)}/link ${blob.digest}`),
      ...manifests.map(blob => `${repository}/_manifests/revisions/sha256/${hexOf(blob)}/link ${blob.digest}`),
      `${tag}/current/link ${digest}`,
    ]
    const stdin = `${links.join('\n')}\n`
    await this.#run(sh`link_image ${recordOf(name)} ${`${name} ${digest}`}`, { what: `store ${name}`, stdin })
  }

  /** Also unlinks the earlier images of tags that have moved. The registry's collector then deletes their layers. */
  async unlink(names: readonly string[]): Promise<void> {
    await this.#run(sh`unlink_images ${names.map(recordOf)}`, { what: 'remove cached images' })
  }

  #run(call: string, options: RunOptions): Promise<string> {
    this.#on.signal.throwIfAborted()
    return this.#on.run(scriptFor(this.#folder, call), { ...options, timeoutSeconds })
  }
}

/** The registries of which the lab's registry has public images. The nodes ask it for these, and for no others. */
export const cachedRegistriesFact = defineFact<readonly string[]>('cached registries')

const fileIn = (stateFolder: string): string => join(stateFolder, 'cached-registries.json')

/** `up` writes a lost or damaged file again. Each name becomes a folder on the nodes. */
export const readCachedRegistries = (stateFolder: string): readonly string[] =>
  readJsonIfIntact(fileIn(stateFolder), z.array(z.string().regex(/^\w[\w.:-]*$/))) ?? []

export async function writeCachedRegistries(stateFolder: string, registries: readonly string[]): Promise<void> {
  if (registries.length === 0) await rm(fileIn(stateFolder), { force: true })
  else writeFileAtomically(fileIn(stateFolder), `${JSON.stringify(registries)}\n`)
}
