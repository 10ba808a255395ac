import { isDirectory, isLink, type UploadEntry } from '../connection/connection.ts'
import { countFittingEntries } from '../connection/upload.ts'
import { countTreeEntries } from '../connection/upload-tree.ts'
import type { Json } from '../report/events.ts'
import type { Absent, AnyResource, Present } from './resource.ts'

/** How many resources to consider for one upload outside a folder, so that long lists take linear time. */
export const lookAhead = 128

/** What a list knows about its resources. */
interface States {
  /** Returns the state of a resource that needs a change and may be written early. */
  toChange(resource: AnyResource): Present<Json> | Absent | undefined
  /** Whether it is known to need no change. */
  isInOrder(resource: AnyResource): boolean
}

/** A file, directory or link to write, and its resource. */
interface BundleEntry {
  readonly resource: AnyResource
  readonly entry: UploadEntry
}

/** Returns the index after the last part of the folder that the resource at `index` is part of, or else `index`. */
export function findFolderEnd(list: readonly AnyResource[], index: number): number {
  const folder = list[index]?.folder
  let end = index
  while (folder !== undefined && list[end]?.folder === folder) end++
  return end
}

/**
 * Returns what can be written together with the resource at `index`: the files and directories that follow it directly
 * and also need a change. For a part of a folder, that is the rest of the folder. Empty if the resource is not a file or
 * directory itself.
 */
export function uploadGroupOf(list: readonly AnyResource[], index: number, states: States): readonly BundleEntry[] {
  const own = entryOf(list[index] as AnyResource, states)
  if (!own || isLink(own)) return []
  const nearby = takeFitting(own, listChanging(list, index, index + lookAhead, states), countFittingEntries)
  // With `follow`, the top directory is written at its link's target. A tree with both paths would refuse that link.
  if (isDirectory(own) && own.path !== list[index]?.id) return nearby
  const tree = takeFitting(own, listChanging(list, index, findFolderEnd(list, index), states), countTreeEntries)
  return tree.length > nearby.length ? tree : nearby
}

function listChanging(list: readonly AnyResource[], index: number, end: number, states: States): BundleEntry[] {
  const first = list[index] as AnyResource
  const changing: BundleEntry[] = []
  for (const resource of list.slice(index + 1, end)) {
    if (resource.attempt !== first.attempt || resource.around?.at(-1) !== first.around?.at(-1)) break
    const entry = entryOf(resource, states)
    if (entry) changing.push({ resource, entry })
    else if (!canBePassed(resource, states)) break
  }
  return changing
}

/** A directory that is not in order may be a link, through which the files after it would be written. */
function canBePassed(resource: AnyResource, states: States): boolean {
  if (resource.folder !== undefined) return states.isInOrder(resource)
  return resource.puts !== undefined && (resource.kind !== 'directory' || states.isInOrder(resource))
}

const takeFitting = (
  own: UploadEntry,
  others: readonly BundleEntry[],
  count: (entries: readonly UploadEntry[]) => number,
): readonly BundleEntry[] => others.slice(0, Math.max(0, count([own, ...others.map(({ entry }) => entry)]) - 1))

function entryOf(resource: AnyResource, states: States): UploadEntry | undefined {
  const current = resource.puts && states.toChange(resource)
  return current && resource.puts?.(current)
}
