// Up to 0.8.0, the tag of a user's image did not cover modes. A lab keeps such an image, and so its pods, until a file or
// a mode changes, or until `up --update`.
import { lstatSync } from 'node:fs'
import { defineFact } from '../../engine/play/roles/fact.ts'
import type { BuildLog } from '../registry/builds.ts'
import { type ImageContext, listHashed } from './context.ts'

/** The lab's builds at the start of the run. It has no value in an update. */
export const buildLogFact = defineFact<BuildLog>('build log')

/** The tag of a user's image in a lab with this log. */
export function chooseTag({ builds, current = {} }: BuildLog, image: ImageContext): string {
  const recorded = Object.hasOwn(current, image.name) ? current[image.name] : undefined
  if (recorded) return recorded.sources === image.tag ? recorded.tag : image.tag
  const earlier = builds.find(({ name, tag }) => name === image.name && tag === image.tagWithoutModes)
  return earlier && !hasModeChanged(image, Date.parse(earlier.time)) ? earlier.tag : image.tag
}

/** Those releases recorded no modes. But chmod sets a file's ctime, and leaves its mtime. */
const hasModeChanged = (image: ImageContext, builtAt: number): boolean =>
  listHashed(image).some(path => {
    const stats = lstatSync(path, { throwIfNoEntry: false })
    return stats !== undefined && Math.floor(stats.mtimeMs) <= builtAt && Math.floor(stats.ctimeMs) > builtAt
  })
