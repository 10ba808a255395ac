// Asks a registry whether it has an image for a platform, without pulling it.
import { isIP } from 'node:net'
import * as z from 'zod'
import { withTimeout } from '../../engine/connection/failures.ts'
import { type HttpOptions, type HttpResponse, httpGet } from '../../engine/connection/http-get.ts'
import { basicAuthorization, type Login, parseChallenge, parseToken } from './authorization.ts'
import { manifestTypes, RegistryError } from './client.ts'

/** How hosts pull the images of one registry name. */
export interface PullSettings {
  /** `https://cache.example.edu`, or with a path: `https://harbor.example.edu/v2/hub`. */
  readonly mirror?: string | undefined
  /** `login` and `ca` apply to the mirror if one is set, otherwise to the registry. */
  readonly login?: Login | undefined
  readonly ca?: string | undefined
}

export interface ImageAvailability {
  /** `amd64`, `arm64`; empty if the registry does not have the image. */
  readonly architectures: readonly string[]
  /** What remains of Docker Hub's rate limit for this address or login. */
  readonly pullsLeft?: number
}

/** Docker Hub's API has another host name than its images. */
export const registryUrl = (name: string): string => `https://${name === 'docker.io' ? 'registry-1.docker.io' : name}`

export const mayAskRegistries = (): boolean => !process.env.ANDAMIO_NO_REGISTRY_CHECK

/** Registry names that may resolve to another server on this machine than on a node. */
export const isInternalRegistry = (registry: string): boolean =>
  isIP(registry.replace(/:\d+$/, '')) !== 0 ||
  /^([^.]+|.*\.(internal|local|localhost|svc|lan|test))(:\d+)?$/.test(registry)

/** `reference` is fully qualified. */
export function parseReference(reference: string) {
  const [, registry = '', repository = '', tag, digest] =
    /^([^/]+)\/([^:@]+)(?::([^@]+))?(?:@(.+))?$/.exec(reference) ?? []
  return { registry, repository, tag, digest }
}

/** Where the image's repository is asked: at the mirror, if there is one. */
export function repositoryUrl(reference: string, { mirror }: PullSettings): string {
  const { registry, repository } = parseReference(reference)
  const { origin, pathname } = new URL(mirror ?? registryUrl(registry))
  return `${origin}${pathname === '/' ? '/v2' : pathname}/${repository}`
}

const platform = z.object({ os: z.string(), architecture: z.string() })
const manifest = z.union([
  z.object({ manifests: z.array(z.object({ platform })) }),
  z.object({ config: z.object({ digest: z.string() }) }),
])

/** `reference` is fully qualified. Throws `RegistryError` for a rate limit or a refused login. */
export async function inspectImage(
  reference: string,
  architecture: string,
  settings: PullSettings,
  signal: AbortSignal,
): Promise<ImageAvailability> {
  const { registry, repository, tag, digest } = parseReference(reference)
  const base = repositoryUrl(reference, settings)
  const { origin } = new URL(base)
  const isOfficial = reference.startsWith('docker.io/library/')
  // Docker Hub counts a GET as a pull. Its official images exist for amd64.
  const isCertain = isOfficial && architecture === 'amd64'
  const method = isCertain || (registry === 'docker.io' && !settings.mirror) ? 'HEAD' : 'GET'
  let authorization: string | undefined
  const get = (path: string): Promise<HttpResponse> =>
    httpGet(`${base}/${path}`, signal, { method, accept: manifestTypes.join(', '), authorization, ca: settings.ca })

  const path = `manifests/${digest ?? tag}`
  let response = await get(path)
  if (response.status === 401) {
    authorization = await authorize(response, base.slice(`${origin}/v2/`.length), settings, (url, options) =>
      httpGet(url, signal, options),
    )
    response = await get(path)
    // Docker Hub treats an unknown repository as a private one, but no official image is private.
    const isHidden = response.headers['www-authenticate']?.includes('insufficient_scope')
    if (isHidden && isOfficial && !settings.mirror) return { architectures: [] }
  }
  // A web filter may answer 404 too, but with an HTML page.
  if (response.status === 404 && !response.headers['content-type']?.includes('html')) return { architectures: [] }
  const text = textOf(response, origin)
  const pullsLeft = Number.parseInt(String(response.headers['ratelimit-remaining']), 10)
  const limit = Number.isNaN(pullsLeft) ? {} : { pullsLeft }
  if (method === 'HEAD') {
    const listed = isCertain || digest ? [] : await listHubArchitectures(repository, tag, signal)
    return { architectures: listed.length > 0 ? listed : [architecture], ...limit }
  }
  const found = manifest.safeParse(JSON.parse(text)).data
  if (!found) throw new Error(`the manifest of ${reference} names no platform`)
  const platforms =
    'manifests' in found
      ? found.manifests.map(entry => entry.platform)
      : [platform.parse(JSON.parse(textOf(await get(`blobs/${found.config.digest}`), origin)))]
  return { architectures: architecturesOf(platforms), ...limit }
}

const architecturesOf = (platforms: readonly z.infer<typeof platform>[]): readonly string[] => [
  ...new Set(platforms.filter(({ os }) => os === 'linux').map(({ architecture }) => architecture)),
]

/** Asks the API of Docker Hub's website, which costs no pull. Empty for a private image, and without an answer. */
async function listHubArchitectures(
  repository: string,
  tag: string | undefined,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const url = `https://hub.docker.com/v2/namespaces/${repository.replace('/', '/repositories/')}/tags/${tag}`
  try {
    const { body } = await httpGet(url, withTimeout(signal, 3000))
    return architecturesOf(z.object({ images: z.array(platform) }).parse(JSON.parse(body.toString())).images)
  } catch {
    return []
  }
}

/** Answers the challenge of a 401, and returns the Authorization header for pulls. */
export async function authorize(
  { headers }: HttpResponse,
  repository: string,
  { login, ca }: PullSettings,
  get: (url: string, options: HttpOptions) => Promise<HttpResponse>,
): Promise<string | undefined> {
  const challenge = parseChallenge(headers['www-authenticate'] ?? '')
  const authorization = login && basicAuthorization(login)
  if (challenge?.scheme !== 'bearer') return authorization
  const url = new URL(challenge.realm)
  if (challenge.service !== undefined) url.searchParams.set('service', challenge.service)
  url.searchParams.set('scope', `repository:${repository}:pull`)
  const response = await get(url.href, { authorization, ca })
  return `Bearer ${parseToken(textOf(response, url.origin), url).text}`
}

/**
 * A 403 that blocks this IP address. A 403 for a private image has a JSON body; registry.k8s.io has no private images.
 */
export class AddressRefused extends Error {}

/** Throws unless the response is a registry's, and a success. */
export function textOf({ ok, status, headers, body }: HttpResponse, server: string): string {
  const isPage = headers['content-type']?.includes('html')
  const isJson = headers['content-type']?.includes('json')
  if (status === 403 && (!isJson || server === registryUrl('registry.k8s.io'))) throw new AddressRefused(server)
  if (!ok) throw new RegistryError(server, { status, headers, body: '' })
  if (isPage) throw new Error('the response is a web page')
  return body.toString()
}
