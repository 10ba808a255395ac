import type { ExitCode } from '../../errors.ts'
import type { HostCount, Outcome } from '../../report/events.ts'

/** What has happened so far on each host and API of a run. */
export class Results {
  /** Targets that failed or are unreachable; they are skipped from then on. */
  readonly failures = new Map<string, ExitCode>()
  readonly counts = new Map<string, HostCount>()
  readonly #changed = new Map<string, Set<string>>()

  count(target: string, outcome: Outcome | 'unreachable' | 'ignored'): void {
    const count = this.counts.get(target) ?? { ok: 0, changed: 0, unknown: 0, failed: 0, unreachable: 0 }
    const column = outcome === 'would-change' ? 'changed' : outcome
    count[column] = (count[column] ?? 0) + 1
    this.counts.set(target, count)
  }

  /** The keys of the resources that have changed, or would change. */
  changedOn(target: string): Set<string> {
    const changed = this.#changed.get(target) ?? new Set()
    this.#changed.set(target, changed)
    return changed
  }
}
