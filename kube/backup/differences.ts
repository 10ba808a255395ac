// The files or objects of a lab that a restore would delete or overwrite.
import { counted, withThousands } from '../../engine/report/text.ts'

const maxNames = 20

/** Counts names, and keeps the first ones in alphabetical order. */
class Tally {
  count = 0
  first: readonly string[] = []

  add(name: string): void {
    this.count++
    const last = this.first[maxNames - 1]
    if (last === undefined || name < last) this.first = [...this.first, name].sort().slice(0, maxNames)
  }

  show(limit: number): string {
    const names = this.first.slice(0, limit).map(name => name.replaceAll('\n', '\\n'))
    const others = this.count - names.length
    return names.join(', ') + (others > 0 ? `, and ${withThousands(others)} more` : '')
  }
}

export interface Differences {
  /** The backup lacks these. */
  readonly added: Tally
  /** The backup has another version of these. */
  readonly changed: Tally
}

export const noDifferences = (): Differences => ({ added: new Tally(), changed: new Tally() })

/** `2 files that the backup lacks (a, b) and 1 changed file (c)`. Empty if there is no difference. */
export const describeDifferences = ({ added, changed }: Differences, noun: string, limit = maxNames): string =>
  [
    ...(added.count > 0 ? [`${counted(added.count, noun)} that the backup lacks (${added.show(limit)})`] : []),
    ...(changed.count > 0 ? [`${counted(changed.count, `changed ${noun}`)} (${changed.show(limit)})`] : []),
  ].join(' and ')
