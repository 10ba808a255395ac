/**
 * Lets `freshAfter` name any resource. Units and commands record the checksums of the files that they have read. A
 * resource without such a file gets a stamp: a file that `converge` rewrites whenever the resource changes. The files of
 * one `freshAfter` share a stamp, because their checksums show neither a new mode nor an edit that was undone. A pending
 * restart is thus stored on the host, and survives a failed run.
 */
import { createHash } from 'node:crypto'
import type { Change, Json } from '../report/events.ts'
import { sh } from '../shell/sh.ts'
import type { HostWriter } from './host.ts'
import { refsOf } from './parts.ts'
import { keyOf } from './probe-ages.ts'
import type { Absent, AnyResource, Present, Ref, WillChange } from './resource.ts'

/** Resources, or lists of them such as the result of `folder()`. */
export type Refs = readonly (Ref | Refs | false | undefined)[]

export function flatRefs(refs: Refs = []): readonly Ref[] {
  const flat = (refs as readonly unknown[]).flat(Number.POSITIVE_INFINITY).filter(Boolean) as Ref[]
  const invalid = flat.find(({ kind, id }) => typeof kind !== 'string' || typeof id !== 'string')
  if (invalid !== undefined)
    throw new TypeError(`expected a resource, such as file({ ... }), not ${JSON.stringify(invalid)}`)
  return flat.flatMap(refsOf)
}

const folder = '/var/lib/andamio/changed'

export function stampPath({ kind, id }: Ref): string {
  const name = `${kind} ${id}`
  const hash = createHash('sha256').update(name).digest('hex').slice(0, 8)
  return `${folder}/${name.replace(/[^\w.]+/g, '-').slice(0, 60)}-${hash}`
}

/**
 * A file with declared content needs no stamp of its own: its own checksum changes. A link or a removal has no checksum that would
 * show its change.
 */
const needsStamp = (ref: Ref): boolean => !isHashed(ref) || ('diff' in ref && !('texts' in ref))

const isHashed = (ref: Ref): boolean => ref.kind === 'file' && !('holdsData' in ref)

const sharedPrefix = `${folder}/files-`

/** One stamp for each file would double the time that a large folder takes. */
function sharedStampsOf(refs: readonly Ref[]): readonly string[] {
  const paths = refs.filter(ref => !needsStamp(ref)).map(({ id }) => id)
  return paths.length === 0
    ? []
    : [sharedPrefix + createHash('sha256').update(paths.join('\0')).digest('hex').slice(0, 16)]
}

/** Leaves the shared stamp out of a list of changed inputs, unless it is the only one. */
export function withoutSharedStamp(inputs: readonly string[]): readonly string[] {
  const others = inputs.filter(path => !path.startsWith(sharedPrefix))
  return others.length > 0 ? others : inputs
}

/** Paths on the host whose checksums change with these resources. */
export const inputsOf = (refs: readonly Ref[]): readonly string[] => [
  ...refs.flatMap(ref => [...(isHashed(ref) ? [ref.id] : []), ...(needsStamp(ref) ? [stampPath(ref)] : [])]),
  ...sharedStampsOf(refs),
]

/** Hashing on a slow host and disk. */
export const hashedBytesPerSecond = 10_000_000

/** By path on a host, for the files of a `folder` that take seconds to hash. */
const largeInputs = new Map<string, number>()

export function recordInputSize(path: string, bytes: number): void {
  if (bytes >= hashedBytesPerSecond) largeInputs.set(path, Math.max(bytes, largeInputs.get(path) ?? 0))
}

/** The time limit of a probe that hashes these inputs, which may be a whole folder. */
export function secondsToHash(inputs: readonly string[]): number {
  const bytes = inputs.reduce((sum, path) => sum + (largeInputs.get(path) ?? 0), 0)
  return 10 + Math.floor(inputs.length / 20 + bytes / hashedBytesPerSecond)
}

/** Writes the stamps of one list. */
export class Stamps {
  readonly #writerFor: (resource: AnyResource) => Promise<unknown>
  /** By the key of each resource that a `freshAfter` names: the stamps that it shares with other files. */
  readonly #watched = new Map<string, readonly string[]>()
  #lastExpanding = -1

  constructor(writerFor: (resource: AnyResource) => Promise<unknown>) {
    this.#writerFor = writerFor
  }

  /** Called whenever the list has grown. */
  watch(list: readonly AnyResource[], added: readonly AnyResource[]): void {
    for (const { watches = [] } of added) {
      const shared = sharedStampsOf(watches)
      for (const ref of watches)
        this.#watched.set(keyOf(ref), this.#sharedBy(ref).concat(needsStamp(ref) ? [] : shared))
    }
    this.#lastExpanding = list.findLastIndex(({ expand }) => expand)
  }

  /** Whether a `freshAfter` names the resource at `index`, or may do so once a later resource expands. */
  isNeeded(resource: AnyResource, index: number): boolean {
    if (resource.probe.of === 'api' || !needsStamp(resource)) return false
    return this.#watched.has(keyOf(resource)) || this.#lastExpanding > index
  }

  #sharedBy(ref: Ref): readonly string[] {
    return this.#watched.get(keyOf(ref)) ?? []
  }

  /** Called before the resources change, so that a run that is killed in between loses no restart. */
  writeBefore(resources: readonly AnyResource[], index: number): Promise<void> {
    return this.write(resources, index, [...new Set(resources.flatMap(resource => this.#sharedBy(resource)))])
  }

  /** Stamps those that need it, in one round trip. */
  async write(resources: readonly AnyResource[], index: number, shared: readonly string[] = []): Promise<void> {
    const stamped = resources.filter(resource => this.isNeeded(resource, index))
    const [first = shared.length > 0 ? resources[0] : undefined] = stamped
    if (!first) return
    const script = sh`mkdir -p -- ${folder}; stamp=$(cat /proc/sys/kernel/random/uuid)
for path in ${[...stamped.map(stampPath), ...shared]}; do echo "$stamp" >"$path"; done`
    const on = (await this.#writerFor(first)) as HostWriter
    await on.run(script, { what: `record the change of ${first.kind} ${first.id}` })
  }
}

/** Leaves out the changes that a resource with `freshAfter` has acted on already, in an earlier play of the run. */
export function sinceLastChange(resource: AnyResource, will: WillChange): WillChange {
  if (!resource.watches || !will.change(resource)) return will
  const positions = new Map(will.earlier?.().map((ref, position) => [keyOf(ref), position]))
  const positionOf = (ref: Ref) => positions.get(keyOf(ref)) ?? -1
  return { ...will, change: other => positionOf(other) > positionOf(resource) }
}

/**
 * Whether a predicted restart is due although the host does not show it. Checksums do not show a new mode, nor content
 * that was restored after a manual edit, which the program may have reloaded.
 */
export function hasUndetectedChange(
  resource: AnyResource,
  now: Present<Json> | Absent,
  predicted: readonly Change[],
  will: WillChange,
): boolean {
  if (!resource.watches || predicted.length === 0) return false
  const [detected, expected] = [resource.diff(now, { change: () => false }), resource.diff(now, will)]
  const has = (changes: readonly Change[], name: string) => changes.some(({ attribute }) => attribute === name)
  return predicted.some(({ attribute }) => has(expected, attribute) && !has(detected, attribute))
}
