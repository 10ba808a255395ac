// Up to 0.8.0, the tag of a user's image did not cover modes. A lab keeps such an image, and so its pods, until a file or
// a mode changes, or until `up --update`.
import { lstatSync } from 'node:fs'
import { defineFact } from '../../engine/play/roles/fact.ts'
import type { Build, BuildLog } from '../registry/builds.ts'
import { type ImageContext, listHashed } from './context.ts'

interface KnownBuilds extends Pick<BuildLog, 'current'> {
  readonly builds: readonly Omit<Build, 'digest'>[]
}

/** The lab's builds at the start of the run. It has no value in an update. */
export const buildLogFact = defineFact<KnownBuilds>('build log')

export const findRecord = ({ current = {} }: KnownBuilds, { name }: ImageContext) =>
  Object.hasOwn(current, name) ? current[name] : undefined

const findEarlierBuild = ({ builds }: KnownBuilds, image: ImageContext) =>
  builds.find(({ name, tag }) => name === image.name && tag === image.tagWithoutModes)

/** The tag of a user's image in a lab with this log. */
export function chooseTag(log: KnownBuilds, image: ImageContext): string {
  const recorded = findRecord(log, image)
  if (recorded) return recorded.sources === image.tag ? recorded.tag : image.tag
  return findEarlierBuild(log, image)?.tag ?? image.tag
}

/**
 * Whether the lab is about to keep an image that may have other modes than its sources. Those releases recorded no
 * modes. chmod sets the ctime, but so do a copy, chown and touch.
 */
export function hasUnknownModes(log: KnownBuilds, image: ImageContext): boolean {
  const earlier = findEarlierBuild(log, image)
  if (!earlier || findRecord(log, image)) return false
  const builtAt = Date.parse(earlier.time)
  return listHashed(image).some(path => Math.floor(lstatSync(path, { throwIfNoEntry: false })?.ctimeMs ?? 0) > builtAt)
}
