import type { Event, HostCount, Unstamped } from '../events.ts'
import { addToCount } from '../tally.ts'

/** Builds the events of a run, with its own clock. For tests and for trying out reports. */
export class RunBuilder {
  readonly events: Event[] = []
  readonly #began: number
  #now: number

  constructor(began = Date.UTC(2026, 0, 12, 9, 0, 0)) {
    this.#began = began
    this.#now = began
  }

  /** Moves the clock forward to `seconds` after the beginning. */
  at(seconds: number): this {
    this.#now = Math.max(this.#now, this.#began + seconds * 1000)
    return this
  }

  emit(event: Unstamped<Event>): this {
    this.events.push({ at: new Date(this.#now).toISOString(), ...event } as Event)
    return this
  }

  /** Returns the counts for `run.end`, from the events so far. */
  counts(): Record<string, HostCount> {
    const counts: Record<string, HostCount> = {}
    const countOf = (host: string) => {
      counts[host] ??= { ok: 0, changed: 0, unknown: 0, failed: 0, unreachable: 0 }
      return counts[host]
    }
    for (const event of this.events) {
      if (event.type === 'resource.end')
        addToCount(countOf(event.host), event.outcome === 'would-change' ? 'changed' : event.outcome)
      if (event.type === 'host.unreachable') countOf(event.host).unreachable += 1
    }
    return counts
  }
}
