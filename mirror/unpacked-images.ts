// The cluster's container images as containerd stores them after a pull. A new disk gets those that its host will run.
import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { InventoryHost } from '../engine/inventory/lab.ts'
import { readJson } from '../engine/state/atomic.ts'
import { currentVersions, type LabVersions } from '../kube/lab-versions.ts'
import { componentVersionsOf, corednsImage, etcdImage, imagesOf, kubernetesImages } from '../kube/versions.ts'
import { apt, findRepository } from './apt.ts'
import { asRoot } from './debian.ts'
import { mediaType, parseImageReference } from './images/image.ts'
import { findPart } from './lab-links.ts'
import { selectedParts } from './lab-parts.ts'
import { registry } from './registry.ts'
import type { MirrorStep, StepWork } from './step.ts'

const script = fileURLToPath(new URL('./unpack-images.sh', import.meta.url))

/** Each includes those before it. */
const imageSets = ['cluster', 'control-plane'] as const
type ImageSet = (typeof imageSets)[number]

/** The sets have the names of the groups that get them. */
export const imageSetOf = ({ groups }: Pick<InventoryHost, 'groups'>): ImageSet | undefined =>
  imageSets.findLast(set => groups.includes(set))

function listImages(set: ImageSet, versions: LabVersions): readonly string[] {
  const { pause, flannel, flannelCniPlugin } = imagesOf('mirror', versions.flannel)
  const { proxy, ...controlPlane } = kubernetesImages(versions.kubernetes)
  const { etcd, coredns } = componentVersionsOf(versions.kubernetes)
  const ofNodes = [pause, flannel, flannelCniPlugin, proxy, corednsImage(coredns)]
  return set === 'cluster' ? ofNodes : [...ofNodes, ...Object.values(controlPlane), etcdImage(etcd)]
}

/** The images that a new disk from this step has in the lab, whether or not the step is built yet. */
export function predictImages(
  { cacheFolder, stateFolder }: Readonly<Record<'cacheFolder' | 'stateFolder', string>>,
  step: MirrorStep,
  set: ImageSet,
): readonly string[] {
  const { parts = {}, versions = currentVersions } = selectedParts(stateFolder) ?? {}
  const part = parts[step.name]
  const folder = part && findPart(cacheFolder, stateFolder, part)
  return folder ? (readJson<readonly string[]>(join(folder, `${set}.json`)) ?? []) : listImages(set, versions)
}

/** The debugfs commands that add a set to a disk. The parts of earlier releases have none. */
export const findImageCommands = (folder: string, set: ImageSet): string | undefined =>
  [join(folder, `${set}.debugfs`)].find(path => existsSync(path))

export const unpackInputs = async (): Promise<readonly string[]> => ['revision 1', await readFile(script, 'utf8')]

/**
 * Creates `SET.debugfs` with the `files` that it names, and `SET.json` with the names of the images. The step must need
 * `apt`, whose containerd does the work, and `registry`.
 */
export async function unpackImages(work: StepWork): Promise<void> {
  work.progress("unpacking the cluster's images")
  const { folder } = await findRepository(work.outputOf(apt), 'docker')
  const containerd = (await readdir(folder, { recursive: true })).find(path => path.endsWith('.deb')) ?? ''
  await work.run('dpkg-deb', ['--extract', join(folder, containerd), join(work.scratch, 'package')])
  const store = join(work.outputOf(registry), 'docker/registry/v2')
  for (const set of imageSets) {
    const references = await Promise.all(listImages(set, currentVersions).map(image => withStoredTag(store, image)))
    await linkLayout(join(work.scratch, set), store, references)
    await writeFile(join(work.out, `${set}.json`), JSON.stringify(references))
  }
  const [program = '', ...args] = [...asRoot(), 'sh', script, work.scratch, work.out, ...imageSets]
  await work.run(program, args)
}

const tagsFolder = (store: string, name: string): string => join(store, 'repositories', name, '_manifests/tags')

/** The store may be for another version of Kubernetes. Its earlier tags serve only an upgrade. */
async function withStoredTag(store: string, reference: string): Promise<string> {
  const { host, name } = parseImageReference(reference)
  const tags = await readdir(tagsFolder(store, name))
  return `${host}/${name}:${tags.sort((one, other) => one.localeCompare(other, 'en', { numeric: true })).at(-1)}`
}

interface Manifest {
  readonly config: { readonly digest: string }
  readonly layers: readonly { readonly digest: string }[]
}

/** Makes an OCI image layout whose blobs are links into the store. */
async function linkLayout(layout: string, store: string, references: readonly string[]): Promise<void> {
  const hexOf = (digest: string): string => digest.replace('sha256:', '')
  const blobOf = (digest: string): string =>
    join(store, 'blobs/sha256', hexOf(digest).slice(0, 2), hexOf(digest), 'data')
  const digests = new Set<string>()
  const manifests = []
  for (const reference of references) {
    const { name, tag } = parseImageReference(reference)
    const digest = await readFile(join(tagsFolder(store, name), tag, 'current/link'), 'utf8')
    const content = await readFile(blobOf(digest))
    const { config, layers }: Manifest = JSON.parse(content.toString())
    for (const blob of [{ digest }, config, ...layers]) digests.add(blob.digest)
    const annotations = { 'io.containerd.image.name': reference }
    manifests.push({ mediaType: mediaType.manifest, digest, size: content.length, annotations })
  }
  await rm(layout, { recursive: true, force: true })
  await mkdir(join(layout, 'blobs/sha256'), { recursive: true })
  for (const digest of digests) await symlink(blobOf(digest), join(layout, 'blobs/sha256', hexOf(digest)))
  await writeFile(join(layout, 'oci-layout'), JSON.stringify({ imageLayoutVersion: '1.0.0' }))
  await writeFile(join(layout, 'index.json'), JSON.stringify({ schemaVersion: 2, manifests }))
}
