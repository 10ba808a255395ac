import type { Fold, ResourceEnd } from './events.ts'
import { foldLine, type HostLine } from './host-lines.ts'
import type { Style } from './layout.ts'

/** What one host has reported of a fold. */
interface Progress {
  readonly fold: Fold
  readonly ended: Set<string>
  readonly folded: ResourceEnd[]
}

/** Failures and losses keep their own lines. So does a state that is unknown although its host is not new. */
export function isFolded({ fold, outcome, changes, desired }: ResourceEnd): boolean {
  if (!fold || changes.some(({ loses = [], deletes }) => loses.length > 0 || deletes)) return false
  return outcome === 'changed' || outcome === 'would-change' || desired !== undefined
}

/** Turns the folded resources of one play into a line for each role, once all hosts have finished that role. */
export class FoldedRoles {
  readonly #hosts: readonly string[]
  readonly #style: Style
  /** By the fold's summary, then by host. */
  readonly #pending = new Map<string, Map<string, Progress>>()

  constructor(hosts: readonly string[], style: Style) {
    this.#hosts = hosts
    this.#style = style
  }

  /** Returns the lines that this event completes. */
  add(event: ResourceEnd): readonly HostLine[] {
    const { fold, host, kind, id, failure } = event
    if (!fold) return []
    const byHost = this.#pending.get(fold.summary) ?? new Map<string, Progress>()
    const progress = byHost.get(host) ?? { fold, ended: new Set<string>(), folded: [] }
    this.#pending.set(fold.summary, byHost.set(host, progress))
    if (!failure) progress.ended.add(`${kind} ${id}`)
    if (isFolded(event)) progress.folded.push(event)
    const awaited = this.#hosts.includes(host) ? this.#hosts : [host]
    return awaited.every(name => isFinished(byHost.get(name))) ? this.#take(fold.summary) : []
  }

  /** Returns the remaining lines at the end of the play, also those of roles that a host has not finished. */
  flush(): readonly HostLine[] {
    return [...this.#pending.keys()].flatMap(summary => this.#take(summary))
  }

  #take(summary: string): readonly HostLine[] {
    const all = [...(this.#pending.get(summary)?.values() ?? [])]
    this.#pending.delete(summary)
    return all.flatMap(progress => {
      const text = isFinished(progress) ? summary.replace(/\.$/, '') : 'begun, but not finished'
      return foldLine(progress.folded, `${progress.fold.name}: ${text}`, this.#style) ?? []
    })
  }
}

const isFinished = (progress: Progress | undefined): boolean =>
  progress !== undefined && progress.ended.size >= progress.fold.size
