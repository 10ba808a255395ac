/**
 * The fields that kubectl has applied from an earlier state of a file. Server-side apply keeps a field as long as any
 * manager owns it, so one that was deleted from the file would stay for good.
 */
import { isDeepStrictEqual } from 'node:util'
import type { AnyObject, FieldSet, ManagedFields } from '../api/objects.ts'
import { restartAnnotation } from './normalize.ts'
import { type FieldSetPath, fieldSetPath, isOurApply, managersOf, selects } from './ownership.ts'
import { fieldAt, isMapping } from './read/parsed.ts'

/** What was set with `edit`, `patch`, `label` or `set` comes from no file, and stays. */
const isFromFile = ({ manager, subresource }: ManagedFields): boolean =>
  !subresource && /^kubectl(-(client-side-apply|create|replace))?$/.test(manager)

/** A file may have these although the desired object lacks them. The mappings also hold kubectl's own annotation. */
const keptPaths: readonly FieldSetPath[] = [
  fieldSetPath('spec', 'replicas'),
  fieldSetPath('metadata', 'annotations'),
  fieldSetPath('metadata', 'annotations', restartAnnotation),
]

export function readLastApplied({ metadata }: AnyObject): unknown {
  try {
    return JSON.parse(metadata.annotations?.['kubectl.kubernetes.io/last-applied-configuration'] ?? '{}')
  } catch {
    return {}
  }
}

function partOf(value: unknown, step: string): unknown {
  if (Array.isArray(value)) return value.find(item => selects(step, item))
  return fieldAt(value, [step.slice(2)]) ?? undefined
}

const valueAt = (root: unknown, path: FieldSetPath): unknown => path.reduce(partOf, root)

/** The fields of kubectl that were in a file, as its last apply or ours shows, and that `desired` lacks. */
export function findAbandonedFields(live: AnyObject, desired: AnyObject): readonly FieldSetPath[] {
  const entries = (live.metadata.managedFields ?? []).filter(isFromFile)
  const lastApplied = entries.length > 0 && readLastApplied(live)
  function search(fields: FieldSet, parent: FieldSetPath): readonly FieldSetPath[] {
    return Object.entries(fields).flatMap(([step, inner]) => {
      const path = [...parent, step]
      const managers = managersOf(live, path)
      const wasInFile = valueAt(lastApplied, path) !== undefined || managers.some(isOurApply)
      if (step === '.' || !wasInFile || valueAt(live, path) === undefined) return []
      const stays =
        valueAt(desired, path) !== undefined ||
        keptPaths.some(kept => isDeepStrictEqual(kept, path)) ||
        managers.some(entry => !isOurApply(entry) && !isFromFile(entry))
      return stays ? search(inner, path) : [path]
    })
  }
  return entries.flatMap(({ fieldsV1 = {} }) => search(fieldsV1, []))
}

/** A copy of a value, or of a `FieldSet`, without what the path leads to. */
function omit<T>(root: T, [step = '', ...rest]: FieldSetPath, keyOf: (step: string) => string): T {
  const keep = (part: unknown): readonly unknown[] => (rest.length > 0 ? [omit(part, rest, keyOf)] : [])
  if (Array.isArray(root)) return root.flatMap(item => (selects(step, item) ? keep(item) : [item])) as T
  if (!isMapping(root)) return root
  const entries = Object.entries(root).flatMap(([key, part]) =>
    key === keyOf(step) ? keep(part).map(kept => [key, kept]) : [[key, part]],
  )
  return Object.fromEntries(entries)
}

export const withoutFields = (object: AnyObject, paths: readonly FieldSetPath[]): AnyObject =>
  paths.reduce((rest, path) => omit(rest, path, step => step.slice(2)), object)

/** The entries of `managedFields`, in which kubectl no longer owns these fields. */
export const releaseFields = (
  entries: readonly ManagedFields[],
  paths: readonly FieldSetPath[],
): readonly ManagedFields[] =>
  entries.map(entry =>
    isFromFile(entry)
      ? { ...entry, fieldsV1: paths.reduce((rest, path) => omit(rest, path, step => step), entry.fieldsV1 ?? {}) }
      : entry,
  )
