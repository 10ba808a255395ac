import assert from 'node:assert'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Event } from '../../../engine/report/events.ts'
import { say } from '../log.ts'
import type { RunningPlaybook } from '../run-playbook.ts'

type Matcher = (event: Event) => boolean

/** A run is killed so many seconds after the first event that matches. */
export type Moment = readonly [name: string, matches: Matcher, seconds: number]

export const starts =
  (kind: string, id?: string): Matcher =>
  event =>
    event.type === 'resource.start' && event.kind === kind && (id ?? event.id) === event.id

export const ends =
  (kind: string): Matcher =>
  event =>
    event.type === 'resource.end' && event.kind === kind && event.outcome === 'changed'

export const waitsFor =
  (what: string, detail = ''): Matcher =>
  event =>
    event.type === 'wait' && event.what.includes(what) && (event.detail ?? '').includes(detail)

/** Starts a run for each moment, and kills it there. Each run begins with what the one before has left. */
export async function killAt(moments: readonly Moment[], start: () => RunningPlaybook): Promise<void> {
  for (const [name, matches, seconds] of moments) {
    const run = start()
    assert((await run.until(matches)) !== undefined, `the run gets to the moment ${name}`)
    await sleep(seconds * 1000)
    run.kill('SIGKILL')
    await run.done
    say(`killed ${name}`)
  }
}
