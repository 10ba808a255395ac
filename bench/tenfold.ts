/** The table of a benchmark that runs each feature on a small and a tenfold input, beside a peer. */
import { say } from '../test/support/log.ts'
import { currentCommit, saveResults } from './results.ts'

export interface Timing {
  readonly seconds: number
  readonly peerSeconds: number
}

export class TenfoldTable {
  readonly #rows = new Map<string, readonly Timing[]>()

  /** The first timing of a row is for the small input. A failure fails the benchmark, and the other rows go on. */
  async measure(row: string, work: () => Promise<Timing>): Promise<void> {
    const timing = await work().catch((error: Error): Timing => {
      say(`${row} failed: ${error.message}`)
      process.exitCode = 1
      return { seconds: Number.NaN, peerSeconds: Number.NaN }
    })
    this.#rows.set(row, [...(this.#rows.get(row) ?? []), timing])
    say(`${row}: ${describe(timing)}`)
  }

  print(): void {
    console.log('| | small (peer) | tenfold (peer) | growth |\n|---|--:|--:|--:|')
    for (const [row, [small, tenfold]] of this.#rows) {
      const growth = small && tenfold && (tenfold.seconds / small.seconds).toFixed(1)
      console.log(`| ${[row, small && describe(small), tenfold && describe(tenfold), growth].join(' | ')} |`)
    }
  }

  /** The samples of a row are those of the small and the tenfold input. A row with a failure is left out. */
  async save(benchmark: string): Promise<void> {
    const commit = currentCommit()
    const cells = [...this.#rows]
      .filter(([, timings]) => timings.every(({ seconds }) => !Number.isNaN(seconds)))
      .map(([title, timings]) => {
        const [andamio, peer] = [
          timings.map(({ seconds }) => ({ seconds })),
          timings.map(one => ({ seconds: one.peerSeconds })),
        ]
        return { cell: `${benchmark}: ${title}`, title, commit, samples: { andamio, peer } }
      })
    await saveResults({ cells })
  }
}

const describe = ({ seconds, peerSeconds }: Timing): string => `${seconds.toFixed(2)} s (${peerSeconds.toFixed(2)} s)`
