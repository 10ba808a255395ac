// Finds the files of a release, with their sizes and checksums, without downloading them.
import { createHash } from 'node:crypto'
import { basename } from 'node:path'
import * as z from 'zod'
import { type HttpResponse, httpGet, httpStream } from '../../engine/connection/http-get.ts'
import { manifestTypes, RegistryError } from '../../kube/registry/client.ts'
import { authorize } from '../../kube/registry/inspect.ts'
import type { Release } from './catalog.ts'

export interface ReleaseFile {
  readonly url: string
  /** `sha256:HEX` or `sha512:HEX`. */
  readonly checksum: string
  /** 0 if the server does not say. */
  readonly bytes: number
  readonly authorization?: string | undefined
}

export interface LocatedRelease {
  /** The checksum of the one file, or the digest of the image. */
  readonly checksum: string
  /** For an image, its layers from the top down. */
  readonly files: readonly ReleaseFile[]
}

/** The server has answered, and would give the same answer again. */
export class UnusableRelease extends Error {}

/** Without a `pin`, takes the checksum that the makers publish. Throws an error whose message is the reason. */
export async function locateRelease(
  release: Release,
  pin: string | undefined,
  signal: AbortSignal,
): Promise<LocatedRelease> {
  const { url, format } = release
  if (format === 'image') return locateLayers(url, pin, signal)
  const [{ headers }, checksum] = await Promise.all([
    fetchHeaders(url, signal).then(requireFile),
    pin ?? fetchChecksum(release, signal),
  ])
  return { checksum, files: [{ url, checksum, bytes: Number(headers['content-length'] ?? 0) }] }
}

type Head = Omit<HttpResponse, 'body'>

/** Some proxies refuse HEAD, so a GET has the last word. */
async function fetchHeaders(url: string, signal: AbortSignal): Promise<Head> {
  const head = await httpGet(url, signal, { method: 'HEAD' })
  if (head.ok || head.status === 429) return head
  const { statusCode: status = 0, headers } = (await httpStream(url, signal)).destroy()
  return { status, ok: status === 200, headers }
}

function requireFile<Response extends Head>(response: Response): Response {
  if (!response.ok) throw new RegistryError('The release', { ...response, body: '' })
  if (response.headers['content-type']?.includes('html'))
    throw new Error("the response is a web page, perhaps the network's login")
  return response
}

/** The file has a bare checksum, or lines of sha256sum, which may be inside a PGP signature. */
async function fetchChecksum({ url, checksumUrl = '' }: Release, signal: AbortSignal): Promise<string> {
  const text = requireFile(await httpGet(checksumUrl, signal)).body.toString()
  for (const [, hex = '', file = url] of text.matchAll(/^([\da-f]{64}|[\da-f]{128})(?: +\*?(\S+))?\s*$/gm))
    if (basename(file) === basename(url)) return `sha${hex.length * 4}:${hex}`
  throw new UnusableRelease(`${basename(checksumUrl)} has no checksum of ${basename(url)}`)
}

const digest = z.string().regex(/^sha256:[\da-f]{64}$/)
const manifest = z.object({
  manifests: z
    .array(z.object({ digest, platform: z.object({ os: z.string(), architecture: z.string() }).optional() }))
    .default([]),
  layers: z.array(z.object({ digest, size: z.number() })).default([]),
})

async function locateLayers(url: string, pin: string | undefined, signal: AbortSignal): Promise<LocatedRelease> {
  const [, base = '', repository = '', tag = ''] = /^(.+?\/v2\/(.+))\/manifests\/(.+)$/.exec(url) ?? []
  const accept = manifestTypes.join(', ')
  const challenge = await httpGet(url, signal, { accept })
  if (challenge.status === 429) requireFile(challenge)
  const authorization =
    challenge.status === 401
      ? await authorize(challenge, repository, {}, (url, options) => httpGet(url, signal, options))
      : undefined

  async function readManifest(reference: string, expected: string | undefined) {
    const { body } = requireFile(await httpGet(`${base}/manifests/${reference}`, signal, { accept, authorization }))
    const checksum = `sha256:${createHash('sha256').update(body).digest('hex')}`
    if (expected && checksum !== expected)
      throw new UnusableRelease(`the image's digest is ${checksum}, not ${expected}`)
    return { checksum, ...manifest.safeParse(JSON.parse(body.toString())).data }
  }

  const index = await readManifest(pin ?? tag, pin)
  const ours = index.manifests?.find(({ platform }) => platform?.os === 'linux' && platform.architecture === 'amd64')
  const { layers = [] } = ours ? await readManifest(ours.digest, ours.digest) : index
  if (layers.length === 0) throw new UnusableRelease('the image has no layers for linux/amd64')
  const files = layers.map(({ digest, size }) => ({
    url: `${base}/blobs/${digest}`,
    checksum: digest,
    bytes: size,
    authorization,
  }))
  return { checksum: index.checksum, files: files.reverse() }
}
