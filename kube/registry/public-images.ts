// Pulls an image that anyone may pull into a store, on this machine or on a host. Only the HEAD that resolves a tag names
// the tag; everything else is requested and verified by its digest.
import * as z from 'zod'
import { withTimeout } from '../../engine/connection/failures.ts'
import { type HttpOptions, type HttpResponse, httpGet } from '../../engine/connection/http-get.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { manifestTypes, RegistryError } from './client.ts'
import { authorize, mayAskRegistries, type PullSettings, parseReference, repositoryUrl, textOf } from './inspect.ts'

/** A digest becomes a path. */
const digest = z.string().regex(/^sha256:[0-9a-f]{64}$/)
const descriptor = z.object({ digest, size: z.number().nonnegative() })
export type BlobRef = z.infer<typeof descriptor>

/** One platform's image, with the digests that its registry has. */
export const publicImage = z.object({
  /** Fully qualified, with a tag or a digest. */
  name: z.string(),
  platform: z.string(),
  /** What the name resolves to. */
  digest,
  /** The index, if there is one, and last the platform's manifest. */
  manifests: z.array(descriptor).min(1),
  /** The configuration and the layers. */
  blobs: z.array(descriptor),
})
export type PublicImage = z.infer<typeof publicImage>

export const partsOf = ({ manifests, blobs }: PublicImage): readonly BlobRef[] => [...manifests, ...blobs]

export const sizeOf = (blobs: readonly BlobRef[]): number => blobs.reduce((sum, { size }) => sum + size, 0)

export type RequestOptions = Pick<HttpOptions, 'method' | 'accept' | 'authorization' | 'ca'>

/** Blobs by digest, on a machine that makes the requests for them. */
export interface BlobStore {
  /** Returns those that are missing or damaged. Throws if there is no room for them. */
  reserve(blobs: readonly BlobRef[]): Promise<readonly BlobRef[]>
  read(blob: BlobRef): Promise<string>
  /** With `saveAs`, stores the body of a successful response. Throws if that has another digest, or is larger. */
  request(url: string, options: RequestOptions, saveAs?: BlobRef): Promise<HttpResponse>
}

type Send = BlobStore['request']
const accept = manifestTypes.join(', ')

/** One repository at a registry or its mirror. */
class Repository {
  readonly #url: URL
  readonly #settings: PullSettings
  readonly #send: Send
  #authorization: string | undefined

  constructor(name: string, settings: PullSettings, send: Send) {
    this.#url = new URL(repositoryUrl(name, settings))
    this.#settings = settings
    this.#send = send
  }

  /** Throws `RegistryError` for an error's status. */
  async request(path: string, options: RequestOptions, saveAs?: BlobRef): Promise<HttpResponse> {
    const { href, origin, pathname } = this.#url
    const send = () =>
      this.#send(`${href}/${path}`, { ...options, authorization: this.#authorization, ca: this.#settings.ca }, saveAs)
    let response = await send()
    // A token may also have expired during the last layer.
    if (response.status === 401) {
      this.#authorization = await authorize(response, pathname.slice('/v2/'.length), this.#settings, this.#send)
      response = await send()
    }
    textOf(response, origin)
    return response
  }

  /** Undefined if the repository has no such image, or hides it. */
  async resolve(version: string): Promise<string | undefined> {
    const path = `manifests/${version}`
    try {
      const header = (await this.request(path, { method: 'HEAD', accept })).headers['docker-content-digest']
      return digest.safeParse(header).data ?? sha256((await this.request(path, { accept })).body)
    } catch (error) {
      if (error instanceof RegistryError && [401, 403, 404].includes(error.status)) return undefined
      throw error
    }
  }
}

const resolveSeconds = 10

/**
 * The digest of an image, if anyone may pull it; else undefined. Docker Hub does not count this as a
 * pull. Throws if the registry does not answer, or is at its rate limit.
 */
export async function findPublicDigest(
  name: string,
  settings: PullSettings,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (!mayAskRegistries()) throw new Error('ANDAMIO_NO_REGISTRY_CHECK is set, which forbids requests to registries')
  const { tag, digest, registry, repository } = parseReference(name)
  function resolveAt(server: PullSettings, version = digest ?? tag ?? ''): Promise<string | undefined> {
    const limit = withTimeout(signal, resolveSeconds * 1000)
    const send: Send = (url, options) => httpGet(url, limit, { ...options, isOptional: true })
    return new Repository(name, server, send).resolve(version)
  }
  // Docker Hub's official images are all public, and a login has a rate limit of its own.
  const isOfficial = registry === 'docker.io' && repository.startsWith('library/')
  if (!settings.mirror) return resolveAt(isOfficial ? settings : { ca: settings.ca })
  const mirrored = await resolveAt(settings).catch(() => undefined)
  if (!mirrored || settings.login) return resolveAt({}, mirrored)
  // A mirror may have a login of its own, so the registry decides, unless this network does not reach it.
  return isOfficial ? mirrored : resolveAt({}, mirrored).catch(() => mirrored)
}

const platformFields = z.object({ os: z.string(), architecture: z.string(), variant: z.string().optional() })
const manifestFields = z.union([
  z.object({ manifests: z.array(descriptor.extend({ platform: platformFields.optional() })) }),
  z.object({ config: descriptor, layers: z.array(descriptor) }),
])

/** As containerd assumes them. */
const defaultVariants: Readonly<Record<string, string>> = { amd64: 'v1', arm64: 'v8', arm: 'v7' }

function isPlatform(wanted: string, found: z.infer<typeof platformFields> | undefined): boolean {
  const [os, architecture = '', variant] = wanted.split('/')
  const assumed = defaultVariants[architecture]
  return (
    found !== undefined &&
    found.os === os &&
    found.architecture === architecture &&
    (found.variant ?? assumed) === (variant ?? assumed)
  )
}

/** The limit of the OCI distribution specification. */
const maxManifestBytes = 4 * 2 ** 20

export interface Pull extends Pick<PublicImage, 'name' | 'platform' | 'digest'> {
  readonly settings: PullSettings
  readonly onProgress?: ((detail: string) => void) | undefined
}

/**
 * Downloads what the store lacks, from the mirror or else from the registry. Undefined if the image is not for the
 * platform.
 */
export async function pullImage(pull: Pull, store: BlobStore): Promise<PublicImage | undefined> {
  const { name, platform, digest, settings, onProgress } = pull
  const send: Send = (...args) => store.request(...args)
  const servers = (settings.mirror ? [settings, {}] : [settings]).map(server => new Repository(name, server, send))

  async function download(kind: 'manifests' | 'blobs', blob: BlobRef): Promise<void> {
    try {
      await servers[0]?.request(`${kind}/${blob.digest}`, kind === 'manifests' ? { accept } : {}, blob)
    } catch (error) {
      if (servers.length === 1) throw error
      servers.shift()
      await download(kind, blob)
    }
  }
  async function read(kind: 'manifests' | 'blobs', blob: BlobRef): Promise<string> {
    // Their few bytes need no room, and the size of the first is not known.
    if ((await store.reserve([{ ...blob, size: 0 }])).length > 0) await download(kind, blob)
    return store.read(blob)
  }

  const manifests: BlobRef[] = []
  let next: BlobRef | undefined = { digest, size: maxManifestBytes }
  while (next) {
    const text: string = await read('manifests', next)
    manifests.push({ digest: next.digest, size: Buffer.byteLength(text) })
    const manifest = manifestFields.parse(JSON.parse(text))
    if ('manifests' in manifest) {
      next = manifest.manifests.find(entry => isPlatform(platform, entry.platform))
      continue
    }
    const { architecture } = platformFields.parse(JSON.parse(await read('blobs', manifest.config)))
    if (architecture !== platform.split('/')[1]) return undefined
    const blobs = [...new Map([manifest.config, ...manifest.layers].map(blob => [blob.digest, blob])).values()]
    await forEachMissing(store, blobs, onProgress, blob => download('blobs', blob))
    return { name, platform, digest, manifests, blobs }
  }
  return undefined
}

/** Calls `add` for each blob that the store lacks, one at a time. */
export async function forEachMissing(
  store: Pick<BlobStore, 'reserve'>,
  blobs: readonly BlobRef[],
  onProgress: Pull['onProgress'],
  add: (blob: BlobRef) => Promise<unknown>,
): Promise<void> {
  const missing = await store.reserve(blobs)
  const toMegabytes = (part: readonly BlobRef[]): number => Math.round(sizeOf(part) / 1e6)
  for (const [index, blob] of missing.entries()) {
    onProgress?.(`${toMegabytes(missing.slice(0, index))} of ${toMegabytes(missing)} MB`)
    await add(blob)
  }
}
