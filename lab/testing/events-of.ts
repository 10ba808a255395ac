import type { Event } from '../../engine/report/events.ts'

/** Parses the output of a run with `--json`. */
export const eventsOf = (stdout: string): readonly Event[] =>
  stdout
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))
