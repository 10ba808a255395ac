import { exitCode } from '../errors.ts'
import type { Notice, Reporter } from './events.ts'
import { hasSucceeded } from './run-summary.ts'

/** Advice, and what the end says beside its outcome. A loss, a blocker or a way back is never left out. */
const mayBeLeftOut = ({ finding, closing, entry }: Notice): boolean =>
  finding === 'advice' || (closing === true && ['warning', 'summary', 'next', undefined].includes(entry?.kind))

/** Such a warning may be a part of the failure, like the error of a second build. */
const mayExplainFailure = ({ level, closing, entry }: Notice): boolean =>
  level === 'warning' && closing === true && entry === undefined

/** For runs that follow each other on one screen: leaves out what the previous run has said. */
export class Repeats {
  #said: ReadonlySet<string> = new Set()

  /** Wraps the reporter of one run. */
  omitFrom(reporter: Reporter): Reporter {
    const current = new Map<string, Notice>()
    return {
      on: event => {
        if (event.type === 'notice' && mayBeLeftOut(event)) {
          const key = `${event.entry?.key}\0${event.text}`
          current.set(key, event)
          if (this.#said.has(key)) return
        }
        if (event.type === 'run.end') {
          const hasFailed = !hasSucceeded(event) && event.exit !== exitCode.interrupted
          for (const [key, notice] of current)
            if (hasFailed && this.#said.has(key) && mayExplainFailure(notice)) reporter.on(notice)
          // A run that ends early suggests no commands, and may not have come to all that still holds.
          const printed = [...current].flatMap(([key, { entry }]) => (entry?.kind === 'next' ? [] : key))
          this.#said = new Set(hasSucceeded(event) ? current.keys() : [...this.#said, ...printed])
        }
        reporter.on(event)
      },
      close: () => reporter.close(),
    }
  }
}
