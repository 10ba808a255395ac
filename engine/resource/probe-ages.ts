import { type AnyResource, hasSideEffects, isScripted, type Ref } from './resource.ts'

export const keyOf = ({ kind, id }: Ref): string => `${kind}\0${id}`

/**
 * Knows which probe results of a list are older than a change. It records when things happen, by a logical clock, so
 * that a change costs the same in a list of any length.
 */
export class ProbeAges {
  #now = 0
  #lastApply = 0
  #lastSideEffect = 0
  readonly #probed = new Map<AnyResource, number>()
  readonly #applied = new Map<string, number>()
  readonly #altered = new Map<string, number>()
  readonly #stamped = new Map<string, number>()

  get hasApplied(): boolean {
    return this.#lastApply > 0
  }

  recordProbe(resource: AnyResource): void {
    this.#probed.set(resource, this.#now)
  }

  recordApply(resource: AnyResource): void {
    this.#lastApply = ++this.#now
    if (hasSideEffects(resource)) this.#lastSideEffect = this.#now
    this.#applied.set(keyOf(resource), this.#now)
    // For an `after` that names the whole.
    if (resource.folder) this.#applied.set(keyOf({ kind: 'folder', id: resource.folder }), this.#now)
    for (const ref of [resource, ...(resource.alters ?? [])]) this.#altered.set(keyOf(ref), this.#now)
  }

  recordStamp(resource: AnyResource): void {
    this.#stamped.set(keyOf(resource), ++this.#now)
  }

  /** Whether anything was applied since its last probe. */
  isStale(resource: AnyResource): boolean {
    return this.#lastApply > (this.#probed.get(resource) ?? 0)
  }

  /**
   * Whether a change since its last probe may have altered it. The lab's own roles declare what they alter; users need
   * not, so anything with side effects counts for their resources, and every change for their scripts.
   */
  isAffected(resource: AnyResource): boolean {
    const probed = this.#probed.get(resource) ?? 0
    if (probed === this.#now) return false
    if (resource.site && (isScripted(resource) ? this.#lastApply : this.#lastSideEffect) > probed) return true
    const hasNewer = (times: ReadonlyMap<string, number>, refs: readonly Ref[] = []): boolean =>
      refs.some(ref => (times.get(keyOf(ref)) ?? 0) > probed)
    return (
      hasNewer(this.#altered, [resource]) ||
      hasNewer(this.#applied, resource.after) ||
      hasNewer(this.#stamped, resource.watches)
    )
  }
}

/** Returns whether the resource at an index will be affected, as in `isAffected`, by a pending change before it. */
export function outdatedBy(
  list: readonly AnyResource[],
  isPending: (resource: AnyResource) => boolean,
): (index: number) => boolean {
  const firstChange = list.findIndex(isPending)
  const firstSideEffect = list.findIndex(resource => hasSideEffects(resource) && isPending(resource))
  return index => {
    const resource = list[index] as AnyResource
    const change = isScripted(resource) ? firstChange : firstSideEffect
    return resource.site !== undefined && change >= 0 && change < index
  }
}
