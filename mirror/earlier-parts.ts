// The parts of earlier releases, in archives and caches. They are fallbacks: this release cannot build them.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { readJson } from '../engine/state/atomic.ts'
import { imageId, type LabVersions } from '../kube/lab-versions.ts'
import type { Contents } from './archive/format.ts'
import { type LabParts, thisRelease } from './lab-parts.ts'

/** Parts and images that were made for each other. */
export type PartSet = Pick<LabParts, 'release' | 'versions' | 'parts' | 'images'>

type Keys = Readonly<Record<string, string>>

/** Releases up to 0.6.0 recorded no parts. Since 0.3.0 they all had these keys; the tags are those of 0.6.0. */
const unrecorded: { readonly steps: Keys; readonly images: Keys } = JSON.parse(
  readFileSync(new URL('./unrecorded-parts.json', import.meta.url), 'utf8'),
)

const unrecordedVersions: LabVersions = {
  kubernetes: '1.36.3',
  containerd: '2.3.7',
  cniPlugins: '1.9.1',
  flannel: '0.28.4',
}
const unrecordedPins = ['1.36.8', '1.37.3']

export const unrecordedTraefik = 'docker.io/library/traefik:v3.7.1'

const partsOf = (steps: Keys): Keys =>
  Object.fromEntries(Object.entries(steps).map(([name, key]) => [name, `${name}/${key}`]))

/** One set for each version of Kubernetes, the default first. The steps of the others had the version in their names. */
function splitByVersion(steps: Keys, images: PartSet['images']): readonly [PartSet, ...PartSet[]] {
  const all = Object.entries(partsOf(steps))
  const suffixOf = (version: string) => `-${version.replaceAll('.', '-')}`
  const common = all.filter(([name]) => !unrecordedPins.some(version => name.endsWith(suffixOf(version))))
  const pinned = unrecordedPins.flatMap(kubernetes => {
    const suffix = suffixOf(kubernetes)
    const own = all.flatMap(([name, part]) => (name.endsWith(suffix) ? [[name.replace(suffix, ''), part]] : []))
    const parts = Object.fromEntries([...common, ...own])
    return own.length === 0 ? [] : { versions: { ...unrecordedVersions, kubernetes }, parts, images }
  })
  return [{ versions: unrecordedVersions, parts: Object.fromEntries(common), images }, ...pinned]
}

/** What a cache of those releases may contain. */
export const unrecordedSets = splitByVersion(
  unrecorded.steps,
  Object.fromEntries(Object.entries(unrecorded.images).map(([id, tag]) => [id, { tag }])),
)

/** None if the archive is of a later or unknown release, whose parts may need other roles. */
export function setsOfArchive({ steps, images, versions, release }: Contents): readonly PartSet[] {
  const tags = Object.fromEntries(images.map(({ name, tag }) => [imageId({ name, platform: 'linux/amd64' }), { tag }]))
  if (!versions || !release) return steps.apt === unrecorded.steps.apt ? splitByVersion(steps, tags) : []
  if (release.localeCompare(thisRelease, 'en', { numeric: true }) > 0) return []
  // Within one release, another tag means that the user has edited the image.
  return [{ release, versions, parts: partsOf(steps), images: release === thisRelease ? {} : tags }]
}

/** Has the contents of the last archive that `mirror --import` has added. */
export const importedFile = (cacheFolder: string): string => join(cacheFolder, 'mirror', 'imported.json')

export function readImportedSets(cacheFolder: string): readonly PartSet[] {
  const contents = readJson<Contents>(importedFile(cacheFolder))
  return contents ? setsOfArchive(contents) : []
}
