import { stringify } from 'yaml'
import type { Failure, Json } from '../../engine/report/events.ts'
import { Late } from '../../engine/resource/late.ts'
import { type Answer, absent, present, type Ref, type Resource } from '../../engine/resource/resource.ts'
import { secretDigest } from '../../engine/shell/secret.ts'
import { cluster } from '../api/cluster.ts'
import { ApiRefusal, isUnknownKind, namesTakenPort } from '../api/errors.ts'
import { type AnyObject, type ObjectRef, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { labelOf, ofSameLab, owned, ownerLabel } from './prune.ts'

/** An object's current state, with the result of a server-side apply. */
export type Applied = {
  /** Value of the owner label; null if it has none. */
  readonly owner: string | null
  /** Changes that the apply would make, from the API server's dry run. */
  readonly differs: readonly Difference[]
  /** The whole object before and after, if they differ. */
  readonly texts: { readonly before: string; readonly after: string } | null
  /** Why the API server would refuse it; null if it would not. */
  readonly refused: string | null
  /** Name of a value that is not known yet; null if all are. */
  readonly late: string | null
}

interface Manifest {
  readonly ref: ObjectRef
  /** Value of the label that marks the object as ours. */
  readonly owner: string
  /** `probe/20-volume.yaml` */
  readonly file: string
  /** The wanted object, or late. */
  wish(): AnyObject | Late<unknown>
  /** Manifests that may define its kind: if one of them changes, an object that is refused now may be accepted then. */
  readonly definitions?: readonly Ref[]
}

/**
 * One object of a manifest, by server-side apply. The diff comes from the API server's dry run, which takes defaults,
 * merges and removed fields into account. An object without our label belongs to someone else, and is refused.
 */
export function manifest({ ref, owner, file, wish, definitions = [] }: Manifest): Resource<Applied, ClusterWriter> {
  async function read(reader: ClusterReader): Promise<Answer<Applied>> {
    const wanted = wish()
    if (wanted instanceof Late) {
      const live = await reader.get(ref)
      return live
        ? present({ owner: labelOf(live) ?? null, differs: [], texts: null, refused: null, late: wanted.what })
        : absent
    }
    const [live, next] = await ofOneMoment(reader, ref, owned(wanted, owner))
    if (!live && !(next instanceof ApiRefusal)) return absent
    const refused = next instanceof ApiRefusal ? (next.failure.cause ?? next.message) : null
    const differs = live && next && !(next instanceof ApiRefusal) ? differences(live, next) : []
    const texts = live && differs.length > 0 ? { before: textOf(live), after: textOf(next as AnyObject) } : null
    return present({ owner: live ? (labelOf(live) ?? null) : owner, differs, texts, refused, late: null })
  }
  return {
    kind: 'manifest',
    id: showRef(ref),
    probe: { of: 'api', target: cluster, read: reader => read(reader).catch(notServedYet) },
    diff(is) {
      if (is.is === 'absent') return [{ attribute: 'object', before: null, after: file }]
      if (!ofSameLab(is.state.owner, owner)) return [{ attribute: 'owner', before: is.state.owner, after: owner }]
      if (is.state.refused !== null) return [{ attribute: 'object', before: 'not taken', after: file }]
      if (is.state.late !== null) return [{ attribute: 'object', before: 'applied', after: { late: is.state.late } }]
      return is.state.differs
    },
    refuse(is, will) {
      if (is.is === 'absent') return undefined
      if (!ofSameLab(is.state.owner, owner)) return notOurs(ref, owner, is.state.owner, file)
      if (is.state.refused === null || definitions.some(definition => will.change(definition))) return undefined
      return refusal(ref, file, is.state.refused)
    },
    texts(is) {
      if (is.is === 'present') {
        const [first] = is.state.differs
        return first && is.state.texts ? [{ attribute: first.attribute, name: file, ...is.state.texts }] : []
      }
      const wanted = wish()
      const shown = (object: AnyObject): string => textOf(owned(object, owner))
      const after = wanted instanceof Late ? wanted.map(object => shown(object as AnyObject)) : shown(wanted)
      return [{ attribute: 'object', name: file, before: null, after }]
    },
    async apply(on) {
      const wanted = wish()
      if (wanted instanceof Late) throw new Error(`${wanted.what} was asked for before it is known`)
      await on.apply(owned(wanted, owner))
    },
  }
}

/** Number of attempts: some controllers write to an object so often that two reads never agree. */
const mostReads = 5

/**
 * Reads an object and the result of an apply for the same version of it: otherwise, a controller's change between the
 * two reads would count as a change by the apply, such as the revision of a new Deployment.
 */
async function ofOneMoment(
  reader: ClusterReader,
  ref: ObjectRef,
  wanted: AnyObject,
): Promise<readonly [AnyObject | undefined, AnyObject | ApiRefusal | undefined]> {
  for (let reads = 1; ; reads++) {
    const [live, next] = await Promise.all([reader.get(ref), tried(reader.dryRun(wanted))])
    if (next === undefined || next instanceof ApiRefusal || reads === mostReads) return [live, next]
    if (live?.metadata.resourceVersion === next.metadata.resourceVersion) return [live, next]
  }
}

/** A refused dry run is a result: the object is invalid, or would change an immutable field. */
async function tried<T>(answer: Promise<T>): Promise<T | ApiRefusal> {
  try {
    return await answer
  } catch (error) {
    if (error instanceof ApiRefusal && (error.status === 400 || error.status === 422)) return error
    throw error
  }
}

function notServedYet(error: unknown): Answer<Applied> {
  if (isUnknownKind(error)) return absent
  throw error
}

const notOurs = (ref: ObjectRef, owner: string, found: string | null, file: string): Failure => ({
  code: 'manifest-not-ours',
  message: `${showRef(ref)} exists already and is not managed by this lab`,
  place: `manifests/${file}`,
  cause: found === null ? 'It does not have our label.' : `It belongs to ${found}.`,
  next: `Rename it in the manifest, or transfer it with: kubectl label --overwrite ${ref.kind} ${ref.name}${ref.namespace ? ` -n ${ref.namespace}` : ''} ${ownerLabel}=${owner}`,
})

const refusal = (ref: ObjectRef, file: string, cause: string): Failure => ({
  code: 'manifest-refused',
  message: `The cluster refuses ${showRef(ref)}`,
  place: `manifests/${file}`,
  cause,
  next: namesTakenPort(cause)
    ? 'Choose another NodePort, or delete the Service that has this one: `kubectl get services -A` shows it.'
    : 'Correct the manifest. To change an immutable field, delete the object first if that is safe.',
})

/** An object as YAML for diffs, without the API server's own fields, and with hashes in place of a Secret's data. */
export function textOf(object: AnyObject): string {
  const walk = (value: Json, path: string): Json => {
    if (value === null || typeof value !== 'object') return shownValue(object.kind, path, value)
    if (Array.isArray(value)) return value.map((item: Json) => walk(item, `${path}[]`))
    const kept = Object.entries(value).map(
      ([name, part]) => [name, path === '' ? name : `${path}.${name}`, part] as const,
    )
    return Object.fromEntries(
      kept.flatMap(([name, at, part]) => (isBookkeeping(at) ? [] : [[name, walk(part as Json, at)]])),
    )
  }
  return stringify(walk(object as unknown as Json, ''), { lineWidth: 0, sortMapEntries: true })
}

/** Value of a leaf that is a single object and would be replaced; null if there is none. */
type Difference = { readonly attribute: string; readonly before: Json; readonly after: Json }

/** Fields that the API server maintains, and that differ between any two reads. */
const bookkeeping = new Set([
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
  const shown = (attribute: string, value: Json): Json => shownValue(live.kind, attribute, value)
  return [...new Set([...before.keys(), ...after.keys()])].flatMap(attribute => {
    const [old, young] = [before.get(attribute) ?? null, after.get(attribute) ?? null]
    if (JSON.stringify(old) === JSON.stringify(young)) return []
    return [{ attribute, before: shown(attribute, old), after: shown(attribute, young) }]
  })
}

/** Whether the API server maintains the field at this path. */
const isBookkeeping = (path: string): boolean => bookkeeping.has(path)

/** Value of a leaf in reports: data of a Secret as a keyed digest, also in kubectl's copy of it. */
const shownValue = (kind: string, path: string, value: Json): Json =>
  kind === 'Secret' && value !== null && /^(data|stringData)\.|last-applied-configuration$/.test(path)
    ? secretDigest(JSON.stringify(value))
    : value

function leaves(object: AnyObject): ReadonlyMap<string, Json> {
  const found = new Map<string, Json>()
  const walk = (value: Json, path: string): void => {
    if (isBookkeeping(path)) return
    const parts = partsOf(value)
    if (!parts || parts.length === 0) found.set(path, value)
    else
      for (const [name, part] of parts)
        walk(part, name.startsWith('[') || path === '' ? path + name : `${path}.${name}`)
  }
  walk(object as unknown as Json, '')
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
