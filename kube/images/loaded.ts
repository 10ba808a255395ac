// The images of `andamio image`: their names, and the record of them in the state folder.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import { AndamioError, usageError } from '../../engine/errors.ts'
import { writePrivateFile } from '../../engine/pki/authority.ts'
import { defineFact } from '../../engine/play/roles/fact.ts'
import { readJson } from '../../engine/state/atomic.ts'
import { labRegistry } from '../registry/identity.ts'
import { images as clusterImages } from '../versions.ts'
import { normalizeImageName } from './dockerfile.ts'

/** The name by which containerd knows a pod's image; undefined for an invalid one. */
export const qualifyName = (written: string): string | undefined =>
  normalizeImageName(written.replace(/^index\.docker\.io\//, 'docker.io/'))

/** `docker.io/library/hola:latest` -> `hola:latest`. */
export const shortenName = (name: string): string => name.replace(/^docker\.io\/(library\/)?/, '')

export const stripTag = (name: string): string => name.replace(/:[^:/]*$/, '')

export const loadedPrefix = 'loaded'

/** Where the lab's registry keeps a registry's name, or a repository of it. A path cannot have the colon of a port. */
export const toLoadedPath = (name: string): string => `${loadedPrefix}/${name.toLowerCase().replace(':', '_')}`

/** `docker.io/ana/web:v1` is the tag `v1` of `loaded/docker.io/ana/web`. */
export const locateInRegistry = (name: string): { readonly repository: string; readonly tag: string } => ({
  repository: toLoadedPath(stripTag(name)),
  tag: name.slice(name.lastIndexOf(':') + 1),
})

/** The reverse of `locateInRegistry`. */
export const nameInRegistry = (repository: string, tag: string): string =>
  `${repository.slice(loadedPrefix.length + 1).replace(/^([^/]*)_(\d+\/)/, '$1:$2')}:${tag}`

/** The grammar and limits of the OCI distribution specification. */
export function isLoadable(name: string): boolean {
  if (qualifyName(name) !== name || name.includes('@')) return false
  const { repository, tag } = locateInRegistry(name)
  const isPath = repository.split('/').every(part => /^[a-z0-9]+((\.|__?|-+)[a-z0-9]+)*$/.test(part))
  return isPath && tag.length <= 128 && `${labRegistry.name}/${repository}`.length <= 255
}

/** Returns the qualified name. Throws `image-name`. */
export function parseName(written: string): string {
  const name = qualifyName(written)
  if (name && isLoadable(name)) return name
  throw usageError({
    code: 'image-name',
    message: `${JSON.stringify(written)} is not a valid image name`,
    next: 'Use lower-case letters, digits, dots and dashes, an optional tag, and no digest: hola, ana/broker:v1',
  })
}

/** The cluster's images count with any tag, because an upgrade changes it. */
export const isLabImage = (name: string, addonImages: readonly string[]): boolean =>
  name.toLowerCase().startsWith(`${labRegistry.name}/`) ||
  Object.values(clusterImages).map(stripTag).includes(stripTag(name)) ||
  addonImages.includes(name)

/** Both fields become paths on the registry's host. The digest is that of the manifest. */
const version = z.object({ name: z.string().refine(isLoadable), digest: z.string().regex(/^sha256:[0-9a-f]{64}$/) })
export const loadedImage = version.extend({ bytes: z.number(), time: z.iso.datetime() })
const recordFile = z.object({
  format: z.literal(1),
  images: z.array(loadedImage).readonly(),
  /** Images that were replaced or removed, until no node has them any more. */
  obsolete: z.array(version).readonly(),
})

export type ImageVersion = z.infer<typeof version>
export type LoadedImage = z.infer<typeof loadedImage>
export type LoadedRecord = Omit<z.infer<typeof recordFile>, 'format'>

/** The qualified names of the loaded images. */
export const loadedImagesFact = defineFact<readonly string[]>('loaded images')

const fileIn = (stateFolder: string): string => join(stateFolder, 'loaded-images.json')

/** Throws `image-record`: if a damaged record counted as empty, pods would get public images of the same names. */
export function readLoaded(stateFolder: string): LoadedRecord {
  try {
    const { images = [], obsolete = [] } = readJson(fileIn(stateFolder), { schema: recordFile }) ?? {}
    return { images, obsolete }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw new AndamioError({
      code: 'image-record',
      message: 'The list of loaded images cannot be read',
      place: fileIn(stateFolder),
      cause: code ? message : 'it is damaged, or a later release wrote it',
      next: 'Use the release that wrote it. If it is damaged, delete it, and build or load your images again.',
    })
  }
}

/** For messages, which a damaged record must not prevent. */
export function listLoadedNames(stateFolder: string): readonly string[] {
  try {
    return readLoaded(stateFolder).images.map(({ name }) => name)
  } catch {
    return []
  }
}

/** A lab without loaded images has no record. */
export const writeLoaded = (stateFolder: string, record: LoadedRecord): Promise<void> =>
  record.images.length + record.obsolete.length === 0
    ? rm(fileIn(stateFolder), { force: true })
    : writePrivateFile(fileIn(stateFolder), `${JSON.stringify({ format: 1, ...record }, undefined, 2)}\n`)

/** The record with `added` in place of the images that have these names. */
export function replaceImages(
  { images, obsolete }: LoadedRecord,
  names: readonly string[],
  added: readonly LoadedImage[],
): LoadedRecord {
  const current = [...images.filter(({ name }) => !names.includes(name)), ...added]
  return {
    images: current.sort((one, other) => one.name.localeCompare(other.name)),
    obsolete: [...obsolete, ...images]
      .filter(old => !current.some(({ name, digest }) => name === old.name && digest === old.digest))
      .map(({ name, digest }) => ({ name, digest })),
  }
}
