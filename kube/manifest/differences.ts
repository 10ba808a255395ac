import { stringify } from 'yaml'
import type { Json } from '../../engine/report/events.ts'
import { secretDigest } from '../../engine/shell/secret.ts'
import type { AnyObject } from '../api/objects.ts'
import { keepsOwnNames, namedAtAnnotation, withBuilds } from './built-images.ts'
import { revisionAnnotation } from './desired.ts'
import { withField } from './normalize.ts'
import { hasSuppliedValues } from './ownership.ts'
import { withoutPasswords } from './passwords.ts'

/** An object as YAML for diffs, without the API server's own fields, and with keyed digests in place of secret values. */
export function textOf(object: AnyObject): string {
  const walk = (value: Json, path: string): Json => {
    if (value === null || typeof value !== 'object') return shownValue(object, path, value)
    if (Array.isArray(value)) return value.map((item: Json) => walk(item, `${path}[]`))
    const fields = Object.entries(value).map(
      ([name, part]) => [name, path === '' ? name : `${path}.${name}`, part] as const,
    )
    return Object.fromEntries(
      fields.flatMap(([name, at, part]) => (isServerField(at) ? [] : [[name, walk(part as Json, at)]])),
    )
  }
  return stringify(walk(toShown(object), ''), { lineWidth: 0, sortMapEntries: true })
}

/** A leaf of an object that changes; null stands for a missing one. */
export type Difference = { readonly attribute: string; readonly before: Json; readonly after: Json }

/** Fields that the API server maintains, and that differ between any two reads. */
const serverFields = new Set([
  'status',
  'metadata.managedFields',
  'metadata.resourceVersion',
  'metadata.generation',
  'metadata.uid',
  'metadata.creationTimestamp',
])

/** Every leaf that an apply would change, as `spec.template.spec.containers[web].image`. Secrets are keyed digests. */
export function differences(live: AnyObject, next: AnyObject): readonly Difference[] {
  const [before, after] = [leaves(live), leaves(next)]
  const display = (attribute: string, value: Json): Json =>
    shownValue(hasSuppliedValues(next) ? next : live, attribute, value)
  return [...new Set([...before.keys(), ...after.keys()])].flatMap(attribute => {
    const [oldValue, newValue] = [before.get(attribute) ?? null, after.get(attribute) ?? null]
    if (JSON.stringify(oldValue) === JSON.stringify(newValue)) return []
    return [{ attribute, before: display(attribute, oldValue), after: display(attribute, newValue) }]
  })
}

/** Where an edit changes the image's reference, the annotation of its build only repeats that. */
const toShown = (object: AnyObject): Json =>
  withoutPasswords(withoutRevision(keepsOwnNames(object) ? object : withBuilds(object, new Map())))

/** These annotations are noise in a diff: they only count or date changes, which the diff already shows. */
function withoutRevision(object: AnyObject): Json {
  const { [revisionAnnotation]: _, [namedAtAnnotation]: _time, ...others } = object.metadata.annotations ?? {}
  return withField(object as Json, ['metadata', 'annotations'], Object.keys(others).length > 0 ? others : undefined)
}

const isServerField = (path: string): boolean => serverFields.has(path)

/** Value of a leaf in reports: data of a Secret or an env file as a keyed digest, and so is kubectl's copy of any object. */
const shownValue = (object: AnyObject, path: string, value: Json): Json =>
  value !== null &&
  (path.endsWith('last-applied-configuration') ||
    ((object.kind === 'Secret' || hasSuppliedValues(object)) && /^(data|stringData)\./.test(path)))
    ? secretDigest(JSON.stringify(value))
    : value

function leaves(object: AnyObject): ReadonlyMap<string, Json> {
  const found = new Map<string, Json>()
  const walk = (value: Json, path: string): void => {
    if (isServerField(path)) return
    const parts = partsOf(value)
    if (!parts || parts.length === 0) found.set(path, value)
    else
      for (const [name, part] of parts)
        walk(part, name.startsWith('[') || path === '' ? path + name : `${path}.${name}`)
  }
  walk(toShown(object), '')
  return found
}

/** Fields of a mapping or items of a list; undefined for a leaf. Items are named by their `name` if they have one. */
function partsOf(value: Json): readonly (readonly [string, Json])[] | undefined {
  if (value === null || typeof value !== 'object') return undefined
  if (!Array.isArray(value)) return Object.entries(value)
  const names = (value as readonly Json[]).map(nameOf)
  const named = names.every(name => name !== undefined) && new Set(names).size === names.length
  return (value as readonly Json[]).map((item, index) => [`[${named ? names[index] : index}]`, item] as const)
}

function nameOf(item: Json): string | undefined {
  if (item === null || typeof item !== 'object' || Array.isArray(item)) return undefined
  const { name } = item as { readonly name?: Json }
  return typeof name === 'string' ? name : undefined
}
