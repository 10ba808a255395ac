// Up to 0.8.0, the tag of a user's image did not cover modes, and up to 0.9.0 it covered andamio's own files and the
// umask. A lab keeps such an image, and so its pods, until a file or a mode changes, or until `up --update`.
import { lstatSync } from 'node:fs'
import { basename, join } from 'node:path'
import { defineFact } from '../../engine/play/roles/fact.ts'
import type { Build, BuildLog } from '../registry/builds.ts'
import { buildContext, type ImageContext, listHashed } from './context.ts'
import { type ContextFolder, editorFile } from './context-files.ts'

interface KnownBuilds extends Pick<BuildLog, 'current'> {
  readonly builds: readonly Omit<Build, 'digest'>[]
}

/** The lab's builds at the start of the run. It has no value in an update. */
export const buildLogFact = defineFact<KnownBuilds>('build log')

export const findRecord = ({ current = {} }: KnownBuilds, { name }: ImageContext) =>
  Object.hasOwn(current, name) ? current[name] : undefined

const withOwnFiles = new WeakMap<ImageContext['files'], ImageContext>()

/** The image as those releases saw it. Hashing an installation is slow, so only a lab with their records needs this. */
function readWithOwnFiles(image: ImageContext): ImageContext {
  const build: ImageContext & ContextFolder = { ...image, withOwnFiles: true }
  const earlier = withOwnFiles.get(image.files) ?? buildContext(build, image.platform)
  withOwnFiles.set(image.files, earlier)
  return earlier
}

function findEarlierBuild({ builds }: KnownBuilds, image: ImageContext) {
  const own = builds.filter(({ name }) => name === image.name)
  if (own.some(({ tag }) => tag === image.tag)) return own.find(({ tag }) => tag === image.tagWithoutModes)
  return own.find(({ tag }) => tag === image.tagWithoutModes || tag === readWithOwnFiles(image).tagWithoutModes)
}

const hasChangedSince = (time: string, path: string): boolean =>
  Math.floor(lstatSync(path, { throwIfNoEntry: false })?.ctimeMs ?? 0) > Date.parse(time)

/** A new release in the project's folder replaces files that the earlier tag covers, so only their times can tell. */
function hasOnlyNewInstallation({ builds }: KnownBuilds, image: ImageContext, tag: string): boolean {
  const time = builds.find(build => build.name === image.name && build.tag === tag)?.time
  if (time === undefined) return false
  const sources = new Set(listHashed(image))
  const ignoreFiles = [`${image.dockerfile}.dockerignore`, join(image.folder, '.dockerignore')]
  const changed = [...listHashed(readWithOwnFiles(image)), image.dockerfile, ...ignoreFiles].filter(path =>
    hasChangedSince(time, path),
  )
  // The inventory has the options of the build.
  const isSource = (path: string): boolean =>
    sources.has(path) || [image.dockerfile, ...ignoreFiles].includes(path) || basename(path) === 'andamio.yaml'
  return changed.some(path => !editorFile.test(basename(path))) && !changed.some(isSource)
}

/** The tag of a user's image in a lab with this log. */
export function chooseTag(log: KnownBuilds, image: ImageContext): string {
  const recorded = findRecord(log, image)
  if (!recorded) return findEarlierBuild(log, image)?.tag ?? image.tag
  const { tag, sources, withoutOwnFiles } = recorded
  if (sources === image.tag || sources === image.tagWithUmask) return tag
  if (withoutOwnFiles) return image.tag
  return sources === readWithOwnFiles(image).tagWithUmask || hasOnlyNewInstallation(log, image, tag) ? tag : image.tag
}

/**
 * Whether the lab is about to keep an image that may have other modes than its sources. Those releases recorded no
 * modes. chmod sets the ctime, but so do a copy, chown and touch.
 */
export function hasUnknownModes(log: KnownBuilds, image: ImageContext): boolean {
  const earlier = findEarlierBuild(log, image)
  if (!earlier || findRecord(log, image)) return false
  return listHashed(image).some(path => hasChangedSince(earlier.time, path))
}
