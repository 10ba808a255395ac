import type { Wordings } from './actions.ts'
import type { ResourceEnd } from './events.ts'
import { foldLine, type HostLine, hostLineOf } from './host-lines.ts'
import type { Style } from './layout.ts'
import { counted, oneLine, withThousands } from './text.ts'

/** Turns the parts of a folder into one line with counts. Removals and failures keep their own lines. */
export class FoldedFolders {
  readonly #style: Style
  readonly #wordings: Wordings | undefined
  /** By host: the parts of its current folder that are not in order. */
  readonly #pending = new Map<string, ResourceEnd[]>()

  constructor(style: Style, wordings: Wordings | undefined) {
    this.#style = style
    this.#wordings = wordings
  }

  /** Takes every result of a play, and returns the folders' lines that it completes. */
  add(event: ResourceEnd): readonly HostLine[] {
    const { host, folder, outcome, failure, changes } = event
    // The failure that ends a list does not name its folder.
    if (!folder) return this.#take(host)
    if (failure || changes.some(({ deletes }) => deletes)) return [...this.#take(host), ...this.#ownLines([event])]
    const parts = this.#pending.get(host) ?? []
    this.#pending.set(host, parts)
    if (outcome !== 'ok' && outcome !== 'assumed') parts.push(event)
    return folder.isLast ? this.#take(host) : []
  }

  /** Returns the lines of folders that a host has not finished. */
  flush(): readonly HostLine[] {
    return [...this.#pending.keys()].flatMap(host => this.#take(host))
  }

  #take(host: string): readonly HostLine[] {
    const parts = this.#pending.get(host) ?? []
    this.#pending.delete(host)
    const changed = parts.filter(({ outcome }) => outcome !== 'unknown')
    const unknown = parts.filter(({ outcome }) => outcome === 'unknown')
    return [...this.#fold(changed), ...this.#fold(unknown)]
  }

  /** A single part is named, which says more than a count of one. */
  #fold(parts: readonly ResourceEnd[]): readonly HostLine[] {
    const [first] = parts
    if (!first?.folder || parts.length === 1) return this.#ownLines(parts)
    const { role, outcome, why = '', folder } = first
    const verb = outcome === 'unknown' ? '' : outcome === 'changed' ? 'uploaded ' : 'upload '
    const what = [oneLine(role), `${verb}folder ${oneLine(folder.path)}`].filter(Boolean).join(': ')
    const details = outcome === 'unknown' ? [counted(parts.length, 'path'), oneLine(why)] : countChanges(parts)
    const seconds = parts.reduce((sum, part) => sum + part.seconds, 0)
    const line = foldLine(parts, what, this.#style, { details, seconds })
    return line ? [line] : []
  }

  #ownLines(events: readonly ResourceEnd[]): readonly HostLine[] {
    return events.flatMap(event => hostLineOf(event, this.#style, { verbose: false, wordings: this.#wordings }) ?? [])
  }
}

/** `1,200 new files`, `1 updated directory`. Links count as files. */
function countChanges(parts: readonly ResourceEnd[]): readonly string[] {
  const isNew = ({ changes }: ResourceEnd): boolean => changes.every(({ before }) => before === null)
  return ['file', 'directory'].flatMap(kind =>
    ['new', 'updated'].flatMap(state => {
      const { length } = parts.filter(part => part.kind === kind && isNew(part) === (state === 'new'))
      const noun = length === 1 ? kind : kind === 'file' ? 'files' : 'directories'
      return length > 0 ? `${withThousands(length)} ${state} ${noun}` : []
    }),
  )
}
