import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { peekText } from '../../engine/state/text-file.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import type { BuiltName } from '../../kube/images/built-names.ts'
import {
  type AppImage,
  buildContext,
  type ImageContext,
  imageContext,
  isFolder,
  readBuild,
  repositoryName,
} from '../../kube/images/context.ts'
import { normalizeImageName } from '../../kube/images/dockerfile.ts'
import { isLoadable, qualifyName } from '../../kube/images/loaded.ts'
import { type Container, keepsOwnNames, pin, withBuilds } from '../../kube/manifest/built-images.ts'
import { podTemplatePath } from '../../kube/manifest/references.ts'
import { type AnySystem, ownFolder, type UsedSystem } from './system.ts'

export type { Container }

export interface SystemImage {
  readonly system: string
  /** The image's name in the system's templates or objects. */
  readonly key: string
  readonly context: ImageContext
}

/**
 * The images of these systems and apps, or of the one called `only`. An image that several of them use is listed for
 * each. Different images have different names: on a collision, the name is prefixed with the system's name.
 */
export function systemImages(systems: readonly UsedSystem[], platform: string, only?: string): readonly SystemImage[] {
  // andamio's built-in images keep their names.
  const shipped = ['probe', ...systems.flatMap(({ system, use }) => (system.folder ? [] : (use.images ?? [])))]
  const sources = new Map<string, unknown>(shipped.map(path => [repositoryName(path), undefined]))
  const reserve = (system: string, name: string, source: unknown): string => {
    if (sources.has(name) && sources.get(name) !== source) return reserve(system, `${system}-${name}`, source)
    sources.set(name, source)
    return name
  }
  const folderImages = systems.flatMap(({ system, use }) =>
    (use.images ?? []).map(key => {
      const folder = ownFolder(system, 'images', key)
      const name = reserve(system.name, repositoryName(key), folder)
      return { system, key, name, read: () => imageContext(key, platform, folder) }
    }),
  )
  const buildImages = systems.flatMap(({ system, use }) =>
    Object.entries(use.builds ?? {}).map(([key, build]) => {
      const name = reserve(system.name, build.name, JSON.stringify(build))
      return { system, key, name, read: () => readAppImage(system, build, platform) }
    }),
  )
  return [...folderImages, ...buildImages]
    .filter(({ system }) => only === undefined || system.name === only)
    .map(({ system, key, name, read }) => ({
      system: system.name,
      key,
      context: { ...readOnce(system, `${platform} ${key}`, read), name },
    }))
}

const contexts = new WeakMap<AnySystem, Map<string, ImageContext>>()

/** Apps whose sources a command would change, if check mode had not skipped it. */
const pending = new WeakSet<AnySystem>()

/** After a command that changes a system's sources. If it was skipped, the tags of its builds become `unknown`. */
export function forgetImages(system: AnySystem, { isPending }: { readonly isPending: boolean }): void {
  contexts.delete(system)
  if (isPending) pending.add(system)
  else pending.delete(system)
}

function readAppImage(system: AnySystem, build: AppImage, platform: string): ImageContext {
  if ('archive' in build || !pending.has(system)) return buildContext(build, platform)
  return { ...build, platform, tag: 'unknown', bases: readBuild(build, platform).bases, files: [] }
}

/** Each run loads its systems anew. Within a run, the build and the manifests must agree on a tag while files change. */
function readOnce(system: AnySystem, key: string, read: () => ImageContext): ImageContext {
  const known = contexts.get(system) ?? new Map<string, ImageContext>()
  const context = known.get(key) ?? read()
  contexts.set(system, known.set(key, context))
  return context
}

/** A name that does not stand for this app's build. */
export interface NameConflict extends Pick<BuiltName, 'name' | 'app'> {
  /** The app that builds or pulls another image of this name; undefined for a loaded image. */
  readonly holder: string | undefined
}

export interface BuiltNames {
  readonly names: readonly BuiltName[]
  readonly conflicts: readonly NameConflict[]
}

/** A name stands for one image in the whole lab: a loaded one, else one that an app pulls, else the first app's build. */
export function assignBuiltNames(systems: readonly UsedSystem[], loaded: readonly string[]): BuiltNames {
  const uses = systems.flatMap(listNameUses)
  const names: BuiltName[] = []
  const conflicts: NameConflict[] = []
  for (const use of uses) {
    const { name, app, key, source } = use
    if (key === undefined) continue
    const others = uses.filter(other => other.name === name)
    const holder = others.find(other => other.key === undefined) ?? others[0]
    if (loaded.includes(name)) conflicts.push({ name, app, holder: undefined })
    else if (holder === use) names.push({ name, app, key, copiedFor: others.flatMap(one => one.copiedFor) })
    else if (holder?.source !== source) conflicts.push({ name, app, holder: holder?.app })
  }
  return { names, conflicts }
}

/** Each valid image name of an app, once. A build that no manifest uses has the name of its key. */
function listNameUses({ system, use: { documents = [], builds = {} } }: UsedSystem) {
  const keys = Object.keys(builds)
  const containers = documents.flatMap(({ object }) => imageUsesIn(object))
  const used = containers.map(({ image }) => [image, keyFor(image, keys)] as const)
  const unused = keys.filter(key => !used.some(([, other]) => other === key)).map(key => [key, key] as const)
  const neverPulled = documents.flatMap(({ object }) =>
    imageUsesIn(object)
      .filter(({ image, imagePullPolicy }) => imagePullPolicy === 'Never' && keyFor(image, keys))
      .map(({ image }) => ({ object, key: keyFor(image, keys) })),
  )
  const byName = new Map([...unused, ...used].map(([image, key]) => [qualifyName(image) ?? '', key]))
  return [...byName]
    .filter(([name]) => isLoadable(name))
    .map(([name, key]) => {
      const source = key && JSON.stringify({ ...builds[key], name: undefined })
      // A build that no manifest uses is probably run by hand in the same way as the others.
      const isUnused = unused.some(([other]) => other === key)
      const copiedFor = neverPulled.filter(use => isUnused || use.key === key).map(({ object }) => object)
      return { name, app: system.name, key, copiedFor, source }
    })
}

/** How the manifests of one system get the references of built images. `named` can be pulled under their own names. */
export function imagesOfSystem(
  systems: readonly UsedSystem[],
  name: string | undefined,
  platform: string,
  referenceOf: (context: ImageContext) => string,
  named: readonly BuiltName[] = [],
) {
  const own = systems.find(({ system }) => system.name === name)
  const references = new Map<string, string>()
  /** `it.image(key)` in templates: the system's own image, else another system's, else a built-in image. */
  function image(key: string): string {
    const known = references.get(key)
    if (known !== undefined) return known
    const owner = own?.use.builds?.[key] ? own : [own, ...systems].find(used => used?.use.images?.includes(key))
    const found = owner && systemImages(systems, platform, owner.system.name).find(image => image.key === key)
    const reference = referenceOf(found?.context ?? imageContext(key, platform))
    references.set(key, reference)
    return reference
  }
  const keys = own ? [...Object.keys(own.use.builds ?? {}), ...listUntemplatedImages(own)] : []
  const usesIn = own?.use.builds ? imageUsesIn : containersIn
  const isNamed = (written: string): boolean => named.some(one => one.app === name && one.name === qualifyName(written))
  /** Returns the object with the built images: see kube/manifest/built-images.ts. */
  function replace(object: AnyObject): AnyObject {
    if (!usesIn(object).some(container => keyFor(container.image, keys))) return object
    const copy = structuredClone(object)
    const builds = new Map<string, string>()
    for (const container of usesIn(copy)) {
      const key = keyFor(container.image, keys)
      if (key === undefined) continue
      if (isNamed(container.image) && podTemplatePath(copy)) builds.set(container.image, image(key))
      if (!builds.has(container.image) || !keepsOwnNames(copy)) pin(container, image(key))
    }
    return withBuilds(copy, builds)
  }
  return { image, replace }
}

/** The images of a user's system, unless it uses `it.image`: then a plain `redis:7` means the public image. */
function listUntemplatedImages({ system, use: { images = [], manifests = [] } }: UsedSystem): readonly string[] {
  if (!system.folder || images.length === 0) return []
  const usesTemplates = manifests
    .flatMap(name => ownFolder(system, 'manifests', name) ?? [])
    .filter(isFolder)
    .flatMap(folder => readdirSync(folder, { recursive: true, withFileTypes: true }))
    .filter(entry => /\.(ya?ml|json)$/.test(entry.name) && !entry.isDirectory())
    .some(entry => peekText(join(entry.parentPath, entry.name)).includes('it.image'))
  return usesTemplates ? [] : images
}

/** Containers at any depth, as kustomize finds them, so that those in custom resources count. */
export function containersIn(value: unknown): readonly Container[] {
  const containers: Container[] = []
  function search(parent: Readonly<Record<string, unknown>>): void {
    for (const field in parent) {
      const inner = parent[field]
      if ((field === 'containers' || field === 'initContainers') && Array.isArray(inner))
        containers.push(...inner.filter(container => typeof container?.image === 'string'))
      else if (inner !== null && typeof inner === 'object') search(inner as typeof parent)
    }
  }
  search({ value })
  return containers
}

/** Containers, and fields such as `spec.image` of a custom resource, from which its operator makes a container. */
export function imageUsesIn(object: AnyObject): readonly Container[] {
  const isCustom = /\..*(?<!\.k8s\.io)\//.test(object.apiVersion)
  return isCustom ? [...new Set([...containersIn(object), ...imageFieldsIn(object.spec)])] : containersIn(object)
}

function imageFieldsIn(value: unknown): readonly Container[] {
  if (value === null || typeof value !== 'object') return []
  // Without a tag or a digest, the operator may append one from another field.
  const { image } = value as { readonly image?: unknown }
  const isReference = typeof image === 'string' && /:[^/]+$/.test(image) && normalizeImageName(image) !== undefined
  return [...(isReference ? [value as Container] : []), ...Object.values(value).flatMap(imageFieldsIn)]
}

const withoutHub = (image: string): string => image.replace(/^(index\.)?docker\.io\//, '').replace(/^library\//, '')

/** `docker.io/ana/web:1.0` -> `ana/web`. Placeholders such as `${REGISTRY}/web:<tag>` are allowed. */
export const repositoryOf = (image: string): string => withoutHub(image).replace(/[:@][^/]*$/, '')

/** Finds the key that matches an image: a key with the same tag wins over a key without a tag. */
export const keyFor = (image: string, keys: readonly string[]): string | undefined =>
  keys.find(key => [withoutHub(image), `${withoutHub(image)}:latest`].includes(withoutHub(key))) ??
  keys.find(key => withoutHub(key) === repositoryOf(image))

/** The build that replaces an image; undefined if the image is pulled. */
export const buildFor = (image: string, builds: Readonly<Record<string, AppImage>>): AppImage | undefined =>
  builds[keyFor(image, Object.keys(builds)) ?? '']
