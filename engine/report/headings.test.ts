import { expect, it } from 'vitest'
import type { Event } from './events.ts'
import { prettyReporter } from './pretty.ts'
import { runs } from './samples/runs.ts'
import { Sink } from './samples/sink.ts'

/** Returns the headings of plays, or the last line of a broken one. */
function headings(events: readonly Event[], columns: number): readonly string[] {
  const stream = new Sink(columns)
  const reporter = prettyReporter({ stream, tty: false, columns, diff: false, verbose: false })
  for (const event of events) reporter.on(event)
  reporter.close()
  return stream.text.split('\n').filter(line => /PLAY \[|\* [\d, ]+$/.test(line))
}

it.each([30, 60, 80, 200])('numbers plays without gaps at %i columns, without exceeding the width', columns => {
  const lines = headings(runs.sideBySide(), columns)
  if (columns > 60) expect(lines[0]).toMatch(/^PLAY \[Prepare the workers \| Share a folder\] \*+ 1, 2$/)
  expect(lines.at(-1)).toMatch(/^PLAY \[Apply manifests\] \*+ 3$/)
  for (const line of lines) expect(line.length).toBeLessThanOrEqual(Math.min(columns, 100))
})

it('also counts a play that was not announced', () => {
  const renamed = runs
    .sideBySide()
    .map(event => ('play' in event && event.play === 'Apply manifests' ? { ...event, play: 'Take over' } : event))
  expect(headings(renamed, 100).at(-1)).toMatch(/^PLAY \[Take over\] \*+ 3$/)
})
