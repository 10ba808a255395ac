// The names that an app's manifests give to its built images. The lab's registry keeps them beside the loaded images, so
// nodes find them in the same way. A second tag of the same image says which build a name stands for.

import { defineFact } from '../../engine/play/roles/fact.ts'
import { type Answer, present, type Resource } from '../../engine/resource/resource.ts'
import { sh } from '../../engine/shell/sh.ts'
import type { AnyObject } from '../api/objects.ts'
import type { BuildRef } from '../registry/builds.ts'
import { type LabRegistryWriter, registry } from '../registry/target.ts'
import { type ImageVersion, locateInRegistry, nameInRegistry, shortenName, stripTag } from './loaded.ts'
import { type Links, linksScript, parseLinks, repositoriesIn, withOwnId } from './loaded-in-registry.ts'

export interface BuiltName {
  /** Qualified: `docker.io/library/web:latest`. */
  readonly name: string
  readonly app: string
  /** Of the app's builds. */
  readonly key: string
  /** The objects that run it with the pull policy Never. Each node on which they can run needs a copy. */
  readonly copiedFor: readonly AnyObject[]
}

export type NamedBuild = Pick<BuiltName, 'name'> & { readonly build: BuildRef }

/** The names that this run has pointed to their current builds, for every node. `since` is an ISO time. */
export const builtNamesFact = defineFact<readonly (BuiltName & { readonly since: string | undefined })[]>('built names')

/** From `listEarlierNames`. */
export const earlierNamesFact = defineFact<readonly string[]>('earlier built names')

const markerPrefix = '_andamio-build-'

interface Tag {
  readonly repository: string
  readonly tag: string
  readonly digest: string
}

const listTags = (links: Links): readonly Tag[] =>
  Object.entries(links).flatMap(([path, digest]) => {
    const [, repository, tag] = /^(.+)\/_manifests\/tags\/([^/]+)$/.exec(path) ?? []
    return repository && tag ? { repository, tag, digest } : []
  })

const isMarker = ({ tag }: Tag): boolean => tag.startsWith(markerPrefix)

const isSameImage = (one: Tag, other: Tag): boolean =>
  one.repository === other.repository && one.digest === other.digest

const tagFolder = ({ repository, tag }: Omit<Tag, 'digest'>): string => `${repository}/_manifests/tags/${tag}`

/** The names that stand for any build. */
export function listNamed(links: Links): readonly ImageVersion[] {
  const tags = listTags(links)
  return tags
    .filter(tag => !isMarker(tag) && tags.some(other => isMarker(other) && isSameImage(tag, other)))
    .map(({ repository, tag, digest }) => ({ name: nameInRegistry(repository, tag), digest }))
}

/**
 * Tags that the manifests no longer use, of repositories that are still built. They keep their builds, because `rollout
 * undo` and `set image` go back to them. `used` has every name in the manifests.
 */
export const listEarlierNames = (links: Links, built: readonly string[], used: readonly string[]): readonly string[] =>
  listNamed(links)
    .map(({ name }) => name)
    .filter(name => ![...built, ...used].includes(name) && built.map(stripTag).includes(stripTag(name)))

/** The digest of a name, if it stands for this build. */
export function findDigest(links: Links, { name, build }: NamedBuild): string | undefined {
  const { repository, tag } = locateInRegistry(name)
  const digest = links[tagFolder({ repository, tag })]
  return digest === links[tagFolder({ repository, tag: markerPrefix + build.tag })] ? digest : undefined
}

/** The folders of the dropped names, and of the builds that no other name stands for. */
export function listUnnamed(links: Links, dropped: readonly string[]): readonly string[] {
  const tags = listTags(links)
  const droppedFolders = dropped.map(name => tagFolder(locateInRegistry(name))).filter(path => path in links)
  const kept = tags.filter(tag => !isMarker(tag) && !droppedFolders.includes(tagFolder(tag)))
  const markers = tags.filter(tag => isMarker(tag) && !kept.some(other => isSameImage(tag, other)))
  const manifests = markers.map(one => `${one.repository}/_manifests/revisions/${one.digest.replace(':', '/')}`)
  // The markers come last: they show what an interrupted removal has left.
  return [...droppedFolders, ...new Set(manifests), ...markers.map(tagFolder)]
}

/** No layer is copied: the name's repository gets links to those of the build. */
async function nameBuild(writer: LabRegistryWriter, { name, build }: NamedBuild): Promise<void> {
  const { repository, tag } = locateInRegistry(name)
  const { image, layers } = await withOwnId(writer, build.name, build.tag, name)
  await Promise.all(layers.map(({ digest }) => writer.mountBlob(repository, digest, build.name)))
  await writer.push(repository, markerPrefix + build.tag, image)
  await writer.push(repository, tag, { ...image, blobs: [] })
}

interface NamesInRegistry {
  readonly folder: string
  /** Their builds must have been pushed. */
  readonly wanted: readonly NamedBuild[]
  readonly dropped: readonly string[]
  /** Gets the result of each probe, which has the digests that the nodes need. */
  readonly onRead?: (links: Links) => void
}

/** The removal of old builds deletes the layers that a name has released. */
export function namesInRegistry({ folder, wanted, dropped, onRead }: NamesInRegistry): Resource<Links> {
  const linksOf = (current: Answer<Links>): Links => (current.is === 'present' ? current.state : {})
  const listOutdated = (links: Links) => wanted.filter(one => findDigest(links, one) === undefined)
  return {
    kind: 'built-names',
    id: dropped.length > 0 ? 'that no app has any more' : 'in the registry',
    probe: {
      of: 'host',
      keys: [],
      script: () => linksScript(folder),
      parse(output) {
        const links = parseLinks(output)
        onRead?.(links)
        return present(links)
      },
    },
    diff(current) {
      const links = linksOf(current)
      const outdated = listOutdated(links)
      if (outdated.length > 0)
        return outdated.map(({ name, build }) => ({ attribute: shortenName(name), before: null, after: build.tag }))
      const attribute = dropped.map(shortenName).join(', ') || 'earlier builds'
      return listUnnamed(links, dropped).length > 0 ? [{ attribute, before: 'present', after: 'absent' }] : []
    },
    async apply(on, current) {
      const outdated = listOutdated(linksOf(current))
      for (const one of outdated) await nameBuild(await on.on(registry), one)
      const links = parseLinks(await on.run(linksScript(folder), { what: 'list the names of images' }))
      const unnamed = listUnnamed(links, dropped)
      if (unnamed.length > 0)
        await on.run(sh`cd ${repositoriesIn(folder)}; rm -rf ${unnamed}`, { what: 'release earlier builds' })
    },
  }
}
