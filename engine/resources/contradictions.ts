/** Whether two resources of one host contradict each other, so that each would undo the other in every run. Pure. */
import { isDeepStrictEqual } from 'node:util'
import type { Change } from '../report/events.ts'
import { known } from '../resource/late.ts'
import { partOf, refsOf } from '../resource/parts.ts'
import { type Absent, type AnyResource, absent, type Present, present, type TextPart } from '../resource/resource.ts'
import { bytes, compare, digest, withoutHashes } from './content.ts'
import { editsOf } from './edit-file.ts'
import { EditError } from './ini-edits.ts'
import { applyEdit, type Edit, isInsertion, textOf } from './text-edits.ts'

export interface Contradiction {
  readonly attribute: string
  /** It rests on a late value, which may turn out to be equal. */
  readonly isGuess: boolean
}

/** What a resource wants of one subject, by attribute. */
type DesiredValues = Readonly<Record<string, Change['after']>>

const changesFrom = (resource: AnyResource, state: Present<unknown> | Absent): readonly Change[] =>
  resource.diff(state, { change: () => false })

const toDesiredValues = (changes: readonly Change[]): DesiredValues =>
  Object.fromEntries(withoutHashes(changes).map(({ attribute, after }) => [attribute, after]))

const isPath = ({ kind }: AnyResource): boolean => kind === 'file' || kind === 'directory'

/** The things on a host that a resource declares: `file /etc/motd`, `package nginx`. Several kinds may share one. */
export function subjectsOf(resource: AnyResource): readonly string[] {
  const { kind, id, probe, attempt, around, joinsAcrossPlays } = resource
  // These may be skipped, are undone on purpose, add up, or manage the target of a link.
  if (attempt || around || joinsAcrossPlays || probe.of !== 'host' || probe.keys.includes(`follow ${id}`)) return []
  if (isPath(resource) || resource.parts) return refsOf(resource).map(ref => `${ref.kind} ${ref.id}`)
  if (!Object.hasOwn(desiredByKind, kind)) return []
  return [...Object.keys(desiredByKind[kind]?.(resource) ?? {}), ...partsOf(resource).map(({ name }) => `file ${name}`)]
}

/** The files that it writes whole. */
const partsOf = (resource: AnyResource): readonly TextPart[] => resource.texts?.(absent) ?? []

const existenceOf = (resource: AnyResource): DesiredValues => ({
  state: resource.texts || changesFrom(resource, absent).length > 0 ? 'present' : 'absent',
})

const onlyExistence = (resource: AnyResource) => ({ [`${resource.kind} ${resource.id}`]: existenceOf(resource) })

/** Memberships add up, and hashes of one password differ. */
function desiredOfAccount(resource: AnyResource) {
  const settings = changesFrom(resource, absent).filter(
    ({ attribute, after }) => !['groups', 'password'].includes(attribute) && after !== 'chosen by the host',
  )
  return { [`${resource.kind} ${resource.id}`]: { ...existenceOf(resource), ...toDesiredValues(settings) } }
}

const busyUnit = present({ load: 'loaded', active: 'active', enabled: 'enabled', stale: [], file: null, mounted: null })

/** For each kind that can contradict another declaration: its desired values, by subject. */
const desiredByKind: Readonly<Record<string, (resource: AnyResource) => Readonly<Record<string, DesiredValues>>>> = {
  'apt-packages'(resource) {
    const installed = changesFrom(resource, absent).map(({ attribute }) => attribute)
    const names = installed.length > 0 || resource.probe.of !== 'host' ? installed : resource.probe.keys
    return Object.fromEntries(names.map(name => [`package ${name}`, existenceOf(resource)]))
  },
  'apt-repository': onlyExistence,
  group: desiredOfAccount,
  mount: onlyExistence,
  // Its options are known before the addresses in its file are.
  'nfs-export': resource => ({ [`nfs-export ${resource.id}`]: { ...existenceOf(resource), ...Object(resource.wish) } }),
  sysctl: resource =>
    Object.fromEntries(
      changesFrom(resource, absent)
        .filter(({ attribute }) => !attribute.includes(' '))
        .map(({ attribute, after }) => [`sysctl ${attribute}`, { value: after }]),
    ),
  'systemd-unit'(resource) {
    const changes = [absent, busyUnit].flatMap(state => changesFrom(resource, state))
    const settings = changes.filter(({ attribute }) => attribute === 'enabled' || attribute === 'running')
    return { [`systemd-unit ${resource.id}`]: toDesiredValues(settings) }
  },
  user: desiredOfAccount,
}

function desiredOf(resource: AnyResource, subject: string): DesiredValues {
  if (isPath(resource)) {
    const changes = changesFrom(resource, absent)
    if (editsOf(resource))
      return changes.length === 0 ? {} : { state: 'present', ...toDesiredValues(changes.filter(isOwnership)) }
    const kept = changes.filter(({ attribute }) => !leavesOpen(resource, attribute))
    return { ...(changes.length > 0 && { type: resource.kind }), ...existenceOf(resource), ...toDesiredValues(kept) }
  }
  const part = findPart(resource, subject)
  if (!part) return desiredByKind[resource.kind]?.(resource)[subject] ?? {}
  return { state: 'present', ...(!part.hidden && toDesiredValues(compare({ content: digest(part.after) }, {}))) }
}

const isLate = (value: Change['after']): boolean => 'late' in Object(value)

const isOwnership = ({ attribute }: Change): boolean => attribute === 'mode' || attribute === 'owner'

const leavesOpen = ({ holdsData, leavesOpen = [] }: AnyResource, attribute: string): boolean =>
  holdsData === true || leavesOpen.includes(attribute)

const findPart = (resource: AnyResource, subject: string): TextPart | undefined =>
  partsOf(resource).find(({ name }) => subject === `file ${name}`)

/** Compares what two resources want of a subject that both declare. */
export function findContradiction(first: AnyResource, second: AnyResource, subject: string): Contradiction | undefined {
  const id = subject.slice(subject.indexOf(' ') + 1)
  const [one, other] = [partOf(first, id), partOf(second, id)]
  const [mine, theirs] = [desiredOf(one, subject), desiredOf(other, subject)]
  const differing = Object.entries(mine).flatMap(([attribute, value]) => {
    const against = theirs[attribute]
    if (against === undefined || isDeepStrictEqual(value, against)) return []
    // `33:33` may be `www-data:www-data`.
    if (attribute === 'owner' && /(^|:)\d/.test(`${value}:${against}`)) return []
    return { attribute, isGuess: isLate(value) || isLate(against) }
  })
  return (
    differing.find(({ isGuess }) => !isGuess) ??
    findUndoneEdit(one, other, subject) ??
    findUndoneEdit(other, one, subject) ??
    differing[0]
  )
}

/** Whether `editor` changes the text that `writer` leaves, which `writer` then changes back. */
function findUndoneEdit(editor: AnyResource, writer: AnyResource, subject: string): Contradiction | undefined {
  const [edits, otherEdits] = [editor, writer].map(resource => editsOf(resource)?.filter(isKnown))
  if (!edits) return undefined
  const certain = { attribute: 'content', isGuess: false }
  try {
    if (otherEdits) {
      const both = [...otherEdits, ...edits].reduce(applyEdit, '')
      return otherEdits.reduce(applyEdit, both) === both ? undefined : certain
    }
    if (desiredOf(writer, subject).content === undefined) return undefined
    const part = findPart(writer, subject)
    if (!part || part.hidden || part.size || known(part.after) === undefined)
      return edits.some(isInsertion) ? { attribute: 'content', isGuess: true } : undefined
    const text = Buffer.from(bytes(part.after)).toString()
    return edits.reduce(applyEdit, text) === text ? undefined : certain
  } catch (error) {
    // An edit may need what only the host's file has, such as a section. Its own turn reports a mistake.
    if (error instanceof EditError) return undefined
    throw error
  }
}

const isKnown = (edit: Edit): boolean => known(textOf(edit)) !== undefined
