import type { Event, Failure, Reporter, RunEnd } from './events.ts'

/** In a log of GitHub Actions, `##[` would begin a workflow command. */
const lineOf = (event: Event): string => `${JSON.stringify(event).replaceAll('##[', '##\\u005b')}\n`

/** Writes one event per line, for programs. The format is `events.ts`, and public. */
export function jsonReporter({ stream }: { readonly stream: NodeJS.WritableStream }): Reporter {
  return {
    on(event: Event): void {
      stream.write(lineOf(event))
    },
    close: () => new Promise<void>(resolve => stream.write('', () => resolve())),
  }
}

/** Returns the events of a run that never began because of bad usage or a bad inventory. Ends with a newline. */
export function startupFailureJson(exit: number, failure: Failure): string {
  const { rss } = process.memoryUsage()
  const at = new Date().toISOString()
  const seconds = performance.now() / 1000
  const end: RunEnd = { type: 'run.end', at, exit, seconds, roundTrips: 0, memoryBytes: rss, hosts: {}, failure }
  return lineOf(end)
}
