import type { UploadEntry } from '../connection/connection.ts'
import { countFittingEntries } from '../connection/upload.ts'
import type { Json } from '../report/events.ts'
import type { Absent, AnyResource, Present } from './resource.ts'

/** How many resources to consider for one upload, so that long lists take linear time. */
export const lookAhead = 128

/** Returns the state of a resource that needs a change; undefined if it needs none or is unknown. */
type StateIfChanging = (resource: AnyResource) => Present<Json> | Absent | undefined

/** A file or directory to write, and its resource. */
export interface BundleEntry {
  readonly resource: AnyResource
  readonly entry: UploadEntry
}

/**
 * Returns the files and directories that can be written together with the first resource: those that follow it
 * directly and also need a change. Empty if the first resource is not a file or directory itself.
 */
export function uploadGroupOf(
  [first, ...later]: readonly AnyResource[],
  stateOf: StateIfChanging,
): readonly BundleEntry[] {
  const own = first && entryOf(first, stateOf)
  if (!own) return []
  const end = later.findIndex(
    ({ puts, attempt, around }) =>
      puts === undefined || attempt !== first.attempt || around?.at(-1) !== first.around?.at(-1),
  )
  const bundle = (end < 0 ? later : later.slice(0, end)).flatMap(resource => {
    const entry = entryOf(resource, stateOf)
    return entry ? [{ resource, entry }] : []
  })
  return bundle.slice(0, Math.max(0, countFittingEntries([own, ...bundle.map(({ entry }) => entry)]) - 1))
}

function entryOf(resource: AnyResource, stateOf: StateIfChanging): UploadEntry | undefined {
  const current = resource.puts && stateOf(resource)
  return current && resource.puts?.(current)
}
