import type { Event, Failure, ResourceEnd } from '../../../engine/report/events.ts'

/** The result of a check or a run: one line per changed attribute, with host, kind, id, old and new value. */
export interface Account {
  readonly changes: readonly string[]
  /** Unknown resources, as `host kind id`. */
  readonly unknown: readonly string[]
  /** For each change within a `read`: that read, as `host kind id`. */
  readonly within: ReadonlyMap<string, string>
  /** The reasons, without repetition. */
  readonly reasons: readonly string[]
  /** The resource and the error code with which it ended early. */
  readonly failed: string | undefined
  /** Text of that error. */
  readonly why: string | undefined
}

const named = ({ host, kind, id }: ResourceEnd): string => `${host} ${kind} ${id}`

const linesOf = (end: ResourceEnd): readonly string[] =>
  end.changes.map(
    ({ attribute, before, after }) =>
      `${named(end)}: ${attribute} ${JSON.stringify(before)} -> ${JSON.stringify(after)}`,
  )

export function accountOf(events: readonly Event[]): Account {
  const ends = events.filter((event): event is ResourceEnd => event.type === 'resource.end')
  const changed = ends.filter(({ outcome }) => outcome === 'changed' || outcome === 'would-change')
  const notKnown = ends.filter(({ outcome }) => outcome === 'unknown')
  const failed = events.find(event => 'failure' in event && event.failure !== undefined)
  return {
    changes: [
      ...changed.flatMap(linesOf),
      ...ends.flatMap(end => (end.ignored ? `${named(end)}: ignored` : [])),
    ].sort(),
    within: new Map(
      changed.flatMap(end =>
        end.within ? linesOf(end).map(line => [line, `${end.host} ${end.within}`] as const) : [],
      ),
    ),
    unknown: notKnown.map(named),
    reasons: [...new Set(notKnown.map(({ why = 'no reason given' }) => why))],
    failed:
      failed && 'failure' in failed
        ? `${failed.type === 'resource.end' ? named(failed) : 'the run'}: ${failed.failure?.code}`
        : undefined,
    why: failed && 'failure' in failed ? whyOf(failed.failure) : undefined,
  }
}

const whyOf = (failure: Failure | undefined): string =>
  [failure?.message, failure?.cause, ...(failure?.stderr ?? []).slice(-3)].filter(Boolean).join(' | ')

/** Check cannot know that a command will fail: an attempt that failed counts as the changes that were listed for it. */
function asAttempted(change: string, predicted: Account): readonly string[] {
  const [, resource] = /^(.*: )ignored$/.exec(change) ?? []
  const listed = predicted.changes.filter(other => resource !== undefined && other.startsWith(resource))
  return listed.length > 0 ? listed : [change]
}

/** Compares predictions with actual changes, over all states. */
export class Score {
  states = 0
  #predicted = 0
  #happened = 0
  #same = 0
  #unknown = 0
  /** Wrong predictions, each with its state, so that it can be repeated. */
  readonly misses: string[] = []
  /** Other errors; none is allowed, independent of the percentage. */
  readonly faults: string[] = []

  /** Adds a state, and returns its differences, one line each. */
  add(state: string, predicted: Account, happened: Account): readonly string[] {
    this.states++
    this.#unknown += predicted.unknown.length
    // A resource that check reports as unknown has no prediction, and neither have those within it.
    const changed = happened.changes
      .filter(
        change => !predicted.unknown.some(one => change.startsWith(`${one}: `) || happened.within.get(change) === one),
      )
      .flatMap(change => asAttempted(change, predicted))
    const missed = predicted.changes.filter(change => !changed.includes(change))
    const notPredicted = changed.filter(change => !predicted.changes.includes(change))
    this.#predicted += predicted.changes.length
    this.#happened += changed.length
    this.#same += predicted.changes.length - missed.length
    const differs = [
      ...missed.map(change => `predicted, but did not happen: ${change}`),
      ...notPredicted.map(change => `happened, but was not predicted: ${change}`),
    ]
    this.misses.push(...differs.map(miss => `${state}: ${miss}`))
    if (predicted.failed !== happened.failed)
      this.fault(
        state,
        `check ended with ${predicted.failed ?? 'no error'}, the run with ${happened.failed ?? 'none'}: ${happened.why ?? predicted.why}`,
      )
    return differs
  }

  fault(state: string, what: string): void {
    this.faults.push(`${state}: ${what}`)
  }

  /** Number of different changes, predicted or actual. */
  get changes(): number {
    return this.#predicted + this.#happened - this.#same
  }

  /** Share of these changes that were predicted and happened, in percent. */
  get percent(): number {
    return this.changes === 0 ? 100 : (100 * this.#same) / this.changes
  }

  /** Share of unknown resources among all changes, in percent. */
  get unknownPercent(): number {
    const all = this.changes + this.#unknown
    return all === 0 ? 0 : (100 * this.#unknown) / all
  }
}
