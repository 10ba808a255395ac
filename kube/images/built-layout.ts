import { createReadStream } from 'node:fs'
import { copyFile, link, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createGunzip } from 'node:zlib'
import { AndamioError } from '../../engine/errors.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { blobFile } from '../registry/oci-layout.ts'

/** An OCI content descriptor. */
interface Descriptor {
  readonly mediaType: string
  readonly digest: string
  readonly size: number
}
type Manifest = { readonly config: Descriptor; readonly layers: readonly Descriptor[] }
interface Config {
  readonly history?: readonly { readonly created_by?: string }[]
  readonly rootfs: { readonly diff_ids: readonly string[] }
}

const readJson = async <T>(path: string) => JSON.parse(await readFile(path, 'utf8')) as T

/** Reads an OCI image layout with one image. */
async function readLayout(folder: string) {
  const { manifests } = await readJson<{ manifests: [Descriptor] }>(join(folder, 'index.json'))
  const manifest = await readJson<Manifest>(blobFile(folder, manifests[0].digest))
  return { entry: manifests[0], manifest, config: await readJson<Config>(blobFile(folder, manifest.config.digest)) }
}

/** A base image of the mirror is an OCI layout. A pulled one is not, because it would lose its `ONBUILD` and `SHELL`. */
export interface BaseFolder {
  readonly folder: string
  readonly transport: 'oci' | 'dir'
}

type SharedLayer = { readonly layer: Descriptor; readonly file: string }
type SharedLayers = ReadonlyMap<string, SharedLayer>

const gzipLayer = 'application/vnd.oci.image.layer.v1.tar+gzip'

/**
 * Compressed layers of the base images, by diff ID. buildah stores only the uncompressed layers, and would
 * compress them again for each image. It skips a layer whose blob file already exists in the output layout: an empty
 * file is enough, and `finalizeLayout` puts the compressed layer in its place.
 */
export async function readBaseLayers(bases: readonly BaseFolder[]): Promise<SharedLayers> {
  const shared = new Map<string, SharedLayer>()
  for (const { folder, transport } of bases) {
    const fileOf = ({ digest }: Descriptor) =>
      transport === 'oci' ? blobFile(folder, digest) : join(folder, digest.replace('sha256:', ''))
    const manifest =
      transport === 'oci'
        ? (await readLayout(folder)).manifest
        : await readJson<Manifest>(join(folder, 'manifest.json'))
    const { rootfs } = await readJson<Config>(fileOf(manifest.config))
    for (const [index, layer] of manifest.layers.entries())
      if (layer.mediaType.endsWith('gzip'))
        shared.set(rootfs.diff_ids[index] ?? '', { layer: { ...layer, mediaType: gzipLayer }, file: fileOf(layer) })
  }
  return shared
}

/** Lets buildah skip these layers when it writes to `folder`. */
export async function stubBaseLayers(folder: string, shared: SharedLayers): Promise<void> {
  await mkdir(join(folder, 'blobs/sha256'), { recursive: true })
  for (const diffId of shared.keys()) await writeFile(blobFile(folder, diffId), '')
}

/** Puts the layers of the base images into the layout, and removes our variables from the image's history. */
export async function finalizeLayout(folder: string, names: readonly string[], shared: SharedLayers): Promise<void> {
  const { entry, manifest, config } = await readLayout(folder)
  const history = config.history?.map(one => ({ ...one, created_by: withoutArgs(one.created_by ?? '', names) }))
  const layers = manifest.layers.map(layer => shared.get(layer.digest)?.layer ?? layer)
  for (const { digest } of manifest.layers) {
    const base = shared.get(digest)
    if (!base) continue
    const file = blobFile(folder, base.layer.digest)
    await rm(file, { force: true })
    await link(base.file, file).catch(() => copyFile(base.file, file))
  }
  for (const diffId of shared.keys()) await rm(blobFile(folder, diffId), { force: true })
  const replace = async (old: Descriptor, content: object): Promise<Descriptor> => {
    const text = JSON.stringify(content)
    const digest = sha256(text)
    await rm(blobFile(folder, old.digest))
    await writeFile(blobFile(folder, digest), text)
    return { ...old, digest, size: Buffer.byteLength(text) }
  }
  const cleaned = await replace(manifest.config, { ...config, history })
  const manifests = [await replace(entry, { ...manifest, config: cleaned, layers })]
  await writeFile(join(folder, 'index.json'), JSON.stringify({ schemaVersion: 2, manifests }))
}

/** `|2 OURS=/media/x THEIRS=1 /bin/sh -c make` -> `|1 THEIRS=1 /bin/sh -c make`. */
export function withoutArgs(command: string, names: readonly string[]): string {
  const isOurs = (word: string) => names.includes(word.split('=')[0] ?? '')
  if (command.startsWith('/bin/sh -c #(nop) ARG '))
    return command
      .split(' ')
      .filter(word => !isOurs(word))
      .join(' ')
  const [, count, rest = ''] = /^\|(\d+) ([\s\S]*)$/.exec(command) ?? []
  if (count === undefined) return command
  const words = rest.split(' ')
  const args = words.slice(0, Number(count))
  const kept = args.filter(word => !isOurs(word))
  return [...(kept.length > 0 ? [`|${kept.length}`] : []), ...kept, ...words.slice(args.length)].join(' ')
}

/** Throws `image-holds-secret` if a password of this machine's package sources is in a layer that is not `shared`. */
export async function assertNoSecrets(
  folder: string,
  secrets: readonly string[],
  file: string,
  shared: SharedLayers,
): Promise<void> {
  if (secrets.length === 0) return
  const { manifest } = await readLayout(folder)
  const baseDigests = [...shared.values()].map(({ layer }) => layer.digest)
  for (const { digest, mediaType } of [manifest.config, ...manifest.layers]) {
    if (baseDigests.includes(digest)) continue
    const content = createReadStream(blobFile(folder, digest))
    const plain = mediaType.endsWith('gzip') ? content.pipe(createGunzip()) : content
    if (await streamContains(plain, secrets)) throw secretInImageError(file)
  }
}

/** Whether a stream contains one of these texts, even if it is split between two chunks. */
export async function streamContains(stream: AsyncIterable<Buffer>, texts: readonly string[]): Promise<boolean> {
  const overlap = Math.max(...texts.map(text => Buffer.byteLength(text))) - 1
  let rest = Buffer.alloc(0)
  for await (const chunk of stream) {
    const part = Buffer.concat([rest, chunk])
    if (texts.some(text => part.includes(text))) return true
    rest = part.subarray(Math.max(0, part.length - overlap))
  }
  return false
}

const secretInImageError = (file: string): AndamioError =>
  new AndamioError({
    code: 'image-holds-secret',
    message: 'The image contains a password of this machine, and was not pushed',
    place: file,
    cause:
      'A RUN instruction has written the address of a proxy or package source, or a token for it, into a file of the image.',
    next: 'Find the instruction that saves settings or its environment (`npm config`, `pip config`, `env >file`), and remove that file in the same RUN.',
  })
