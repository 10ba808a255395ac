/**
 * A stand-in for Docker Hub that counts, limits and fails. Paths and statuses are those of the OCI distribution
 * specification, tokens those of distribution's token specification, and the limit that of Docker's page "Pull usage and
 * limits": only a GET of a manifest counts.
 */
import { randomBytes } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { gzipSync } from 'node:zlib'
import { tar } from '../../../engine/archive/tar.ts'
import { sha256 } from '../../../engine/resources/content.ts'

const mediaTypes = {
  index: 'application/vnd.oci.image.index.v1+json',
  manifest: 'application/vnd.oci.image.manifest.v1+json',
  config: 'application/vnd.oci.image.config.v1+json',
  layer: 'application/vnd.oci.image.layer.v1.tar+gzip',
}

export const hubLogin = { user: 'ana', password: 'a-token-of-the-hub' }

export class Hub {
  /** `METHOD PATH` of each request that has got past the login. */
  readonly requests: string[] = []
  pullsLeft = 100
  /** Changes what is sent of a layer. A shorter content breaks the connection. */
  damage: ((layer: Buffer) => Buffer) | undefined
  readonly #content = new Map<string, { readonly mediaType: string; readonly body: Buffer }>()
  /** Digests by `REPOSITORY:TAG`. */
  readonly #tags = new Map<string, string>()
  readonly #baseLayer: Buffer

  /** All images share a layer with this program, which is their entry point. */
  constructor(program: Buffer = randomBytes(1000)) {
    this.#baseLayer = tar([{ path: 'program', content: program, mode: 0o755 }])
  }

  /** Points `library/redis:8` to a new image for amd64 and arm64. The repositories of `private/` need the login. */
  push(name: string): { readonly digest: string; readonly layers: readonly string[] } {
    const [arm64, amd64] = [this.#addImage('arm64'), this.#addImage('amd64')]
    const manifests = [arm64.entry, amd64.entry]
    const { digest } = this.#add('index', { schemaVersion: 2, mediaType: mediaTypes.index, manifests })
    this.moveTag(name, digest)
    return { digest, layers: amd64.layers.map(layer => layer.digest) }
  }

  moveTag(name: string, digest: string): void {
    this.#tags.set(name, digest)
  }

  /** The digest of each layer that it has sent, as often as it has, in sorted order. */
  listSentLayers(): readonly string[] {
    const sent = this.requests.flatMap(request => /^GET \/storage\/(.+)/.exec(request)?.[1] ?? [])
    return sent.filter(digest => this.#content.get(digest)?.mediaType === mediaTypes.layer).sort()
  }

  readonly respond = ({ method, url = '', headers }: IncomingMessage, response: ServerResponse): unknown => {
    const { pathname } = new URL(url, 'https://hub')
    const refuse = (status: number, code: string, more = {}) =>
      response
        .writeHead(status, { 'content-type': 'application/json', ...more })
        .end(JSON.stringify({ errors: [{ code }] }))
    const [, repository = '', kind, version = ''] = /^\/v2\/(.+)\/(manifests|blobs)\/(.+)$/.exec(pathname) ?? []
    if (pathname === '/token') {
      const hasLogin = headers.authorization === `Basic ${btoa(`${hubLogin.user}:${hubLogin.password}`)}`
      return method === 'GET'
        ? response.end(JSON.stringify({ token: hasLogin ? 'member' : 'anonymous' }))
        : refuse(404, 'UNSUPPORTED')
    }
    if (!pathname.startsWith('/storage/')) {
      const challenge = `Bearer realm="https://${headers.host}/token",service="hub",scope="repository:${repository}:pull"`
      if (!headers.authorization?.startsWith('Bearer '))
        return refuse(401, 'UNAUTHORIZED', { 'www-authenticate': challenge })
      if (repository.startsWith('private/') && headers.authorization !== 'Bearer member')
        return refuse(401, 'UNAUTHORIZED', { 'www-authenticate': `${challenge},error="insufficient_scope"` })
    }
    this.requests.push(`${method} ${pathname}`)
    if (kind === 'blobs') return response.writeHead(307, { location: `/storage/${version}` }).end()
    const digest = kind ? (this.#tags.get(`${repository}:${version}`) ?? version) : pathname.slice('/storage/'.length)
    const found = this.#content.get(digest)
    if (!found) return refuse(404, 'MANIFEST_UNKNOWN')
    if (kind && method === 'GET' && this.pullsLeft === 0) return refuse(429, 'TOOMANYREQUESTS')
    if (method === 'GET' && found.mediaType === mediaTypes.manifest) this.pullsLeft--
    response.writeHead(200, {
      'content-type': found.mediaType,
      'content-length': found.body.length,
      'docker-content-digest': digest,
      'ratelimit-remaining': `${this.pullsLeft};w=21600`,
    })
    const body = (found.mediaType === mediaTypes.layer && this.damage?.(found.body)) || found.body
    return body.length < found.body.length ? response.write(body, () => response.destroy()) : response.end(body)
  }

  #addImage(architecture: string) {
    const archives = [this.#baseLayer, tar([{ path: 'data', content: randomBytes(50_000), mode: 0o644 }])]
    const layers = archives.map(archive => this.#add('layer', gzipSync(archive)))
    const platform = { os: 'linux', architecture }
    const rootfs = { type: 'layers', diff_ids: archives.map(archive => sha256(archive)) }
    const history = archives.map(() => ({ created_by: 'COPY' }))
    const config = this.#add('config', { ...platform, config: { Entrypoint: ['/program'] }, rootfs, history })
    const manifest = this.#add('manifest', { schemaVersion: 2, mediaType: mediaTypes.manifest, config, layers })
    return { entry: { ...manifest, platform }, layers }
  }

  #add(kind: keyof typeof mediaTypes, content: object) {
    const body = Buffer.isBuffer(content) ? content : Buffer.from(JSON.stringify(content))
    const [mediaType, digest] = [mediaTypes[kind], sha256(body)]
    this.#content.set(digest, { mediaType, body })
    return { mediaType, digest, size: body.length }
  }
}
