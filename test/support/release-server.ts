// A stand-in for the makers' servers, on loopback and under their names. It serves programs that were compiled here, in
// the layouts of mirror/releases/catalog.ts. Like the real servers, it redirects downloads; ghcr.io and quay.io ask for a
// token, and registry.k8s.io also redirects manifests.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  copyFileSync,
  createReadStream,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
} from 'node:fs'
import type { RequestListener } from 'node:http'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { createCaCertificate, createServerCertificate } from '../../engine/pki/x509.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { write } from '../../engine/testing/files.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { mediaType } from '../../mirror/images/image.ts'
import { nameOf, pinsFile, type ReleasedPrograms, readPins } from '../../mirror/releases/catalog.ts'
import type { MirrorStep } from '../../mirror/step.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { buildOptions } from '../../mirror/testing/fixtures.ts'

const address = '127.96.0.1'
const names = ['dl.k8s.io', 'github.com', 'ghcr.io', 'quay.io', 'registry.k8s.io', 'files.test']

export type Fault = (...exchange: Parameters<RequestListener>) => boolean

/** Needs root. A command behind the prefix `within` reaches this server, and has its pins in place of the shipped ones. */
export async function startReleaseServer() {
  const folder = mkdtempSync(join(tmpdir(), 'andamio-releases-'))
  // An ordinary user reads the CA's certificate.
  chmodSync(folder, 0o755)
  const [files, texts] = [new Map<string, string>(), new Map<string, string>()]
  const pins = { ...readPins() }
  let fault: Fault | undefined

  const respond: RequestListener = (request, response) => {
    const { url: path = '', method, headers } = request
    const { host = '', authorization } = headers
    const url = `https://${host}${path}`
    if (fault?.(request, response)) return
    const challenge = { 'www-authenticate': `Bearer realm="https://${host}/token",service="${host}"` }
    if (path.startsWith('/token?')) response.end(JSON.stringify({ token: host }))
    else if (['ghcr.io', 'quay.io'].includes(host) && authorization !== `Bearer ${host}`)
      response.writeHead(401, challenge).end()
    // A signed URL of S3 admits no second kind of authorization.
    else if (host === 'files.test' && authorization) response.writeHead(400).end()
    else if (texts.has(url)) response.end(texts.get(url))
    else if (files.has(url)) response.writeHead(302, { location: `https://files.test/${files.get(url)}` }).end()
    else if (headers.host === 'files.test') {
      const file = join(folder, basename(path))
      response.writeHead(200, { 'content-length': statSync(file).size })
      if (method === 'HEAD') response.end()
      else createReadStream(file).pipe(response)
    } else response.writeHead(404).end()
  }

  /** A release that has a shipped pin gets one of this server, and no checksum file. */
  async function publish(release: ReleasedPrograms, pathOf: (program: string) => string): Promise<void> {
    const { product, version, format, url, checksumUrl = '', programs } = release
    const [file, tree] = [join(folder, `${product}-${version}`), join(folder, 'tree')]
    mkdirSync(join(tree, release.folder ?? ''), { recursive: true })
    for (const name of programs)
      copyFileSync(pathOf(name), format === 'program' ? file : join(tree, release.folder ?? '', name))
    if (format !== 'program') execFileSync('tar', ['-cI', 'gzip -1', '-f', file, '-C', tree, '.'])
    rmSync(tree, { recursive: true })
    const hex = await hashOfFile(file, 'sha256', 'hex')
    if (format !== 'image') files.set(url, basename(file))
    const checksum = format === 'image' ? publishImage(url, readFileSync(file)) : `sha256:${hex}`
    if (pins[nameOf(release)]) pins[nameOf(release)] = { checksum, from: 'the stand-in' }
    else texts.set(checksumUrl, `${hex}  ${basename(url)}\n`)
    write(join(folder, 'pins'), JSON.stringify(pins))
  }

  /**
   * As BuildKit pushes Flannel's Dockerfile: an index with attestations, and above the program's layer an empty one and
   * another. Returns the digest of the index.
   */
  function publishImage(url: string, programLayer: Buffer): string {
    function add(kind: 'blobs' | 'manifests', type: string, content: Buffer | string, reference = sha256(content)) {
      const [at, digest] = [url.replace(/manifests\/.*/, `${kind}/${reference}`), sha256(content)]
      write(join(folder, digest), content)
      if (kind === 'manifests' && !url.includes('registry.k8s.io')) texts.set(at, content.toString())
      else files.set(at, digest)
      return { mediaType: type, digest, size: content.length }
    }
    function addManifest(os: string, architecture: string, type: string, contents: readonly (Buffer | string)[]) {
      const config = add('blobs', mediaType.config, JSON.stringify({ os, architecture }))
      const layers = contents.map(content => add('blobs', type, content))
      const manifest = JSON.stringify({ schemaVersion: 2, mediaType: mediaType.manifest, config, layers })
      return { ...add('manifests', mediaType.manifest, manifest), platform: { os, architecture } }
    }
    const layerWith = (name: string) => execFileSync('tar', ['-czC', folder, name])
    const [base, empty, top] = [layerWith('ca'), gzipSync(Buffer.alloc(1024)), layerWith('hosts')]
    const images = [
      addManifest('linux', 'arm64', mediaType.layer, [base]),
      addManifest('linux', 'amd64', mediaType.layer, [base, programLayer, empty, top]),
    ]
    const attestations = images.map(({ digest }) => ({
      ...addManifest('unknown', 'unknown', 'application/vnd.in-toto+json', ['{}']),
      annotations: { 'vnd.docker.reference.type': 'attestation-manifest', 'vnd.docker.reference.digest': digest },
    }))
    const type = 'application/vnd.oci.image.index.v1+json'
    const index = JSON.stringify({ schemaVersion: 2, mediaType: type, manifests: [...images, ...attestations] })
    add('manifests', type, index, basename(url))
    return add('manifests', type, index).digest
  }

  /** Compiles those that this machine's cache lacks. */
  async function publishSteps(steps: readonly MirrorStep[]): Promise<void> {
    for (const step of steps) {
      if (!step.release) continue
      await buildMirror(buildOptions(cacheFolder()), [step])
      const compiled = await folderOf(cacheFolder(), step)
      await publish(step.release, name => join(compiled, name))
    }
  }

  const ca = await createCaCertificate('Stand-in', 1)
  const { certificate: cert, key } = await createServerCertificate(ca, names, 1)
  const server = createServer({ cert, key }, respond).listen(443, address)
  await once(server, 'listening')
  write(join(folder, 'ca'), `${ca.certificate}\n${readFileSync(process.env.NODE_EXTRA_CA_CERTS ?? '/dev/null')}`)
  write(join(folder, 'hosts'), `${address} ${names.join(' ')}\n${readFileSync('/etc/hosts')}`)
  write(join(folder, 'pins'), JSON.stringify(pins))
  const enter = sh`mount --bind ${folder}/hosts /etc/hosts; mount --bind ${folder}/pins ${fileURLToPath(pinsFile)}; exec "$@"`
  const direct = [...names, process.env.no_proxy].join()
  const variables = ['ANDAMIO_DOWNLOADS=on', `NODE_EXTRA_CA_CERTS=${folder}/ca`, `no_proxy=${direct}`]
  return {
    publish,
    publishSteps,
    /** `next` gets each request first, and returns true if it has dealt with it. */
    setFault(next?: Fault): void {
      fault = next
    },
    pin: (release: ReleasedPrograms): void => void Object.assign(pins, { [nameOf(release)]: {} }),
    within: ['unshare', '--mount', 'sh', '-euc', enter, 'sh', 'env', ...variables],
    /** To be set again after a prefix that clears the environment. */
    variables,
    stop(): void {
      server.close().closeAllConnections()
      rmSync(folder, { recursive: true })
    },
  }
}
