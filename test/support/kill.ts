import assert from 'node:assert'
import { setTimeout as pause } from 'node:timers/promises'
import type { Event } from '../../engine/report/events.ts'
import type { TestLab } from './lab.ts'
import { say } from './log.ts'

/** A phase of a run, defined by the events at its beginning and end. */
export interface Stretch {
  begins(event: Event): boolean
  ends(event: Event): boolean
}

export interface Moment extends Stretch {
  readonly name: string
  /** Default: `up`. */
  readonly playbook?: string
  /** The part of its duration in which the run is killed, from 0 to 1. */
  readonly within: readonly [number, number]
  /** Estimated duration, until a run has measured it. */
  readonly firstGuessSeconds: number
  /** Reverts the phase, and as little else as possible. */
  undo(): Promise<void>
}

/** The time in which a resource is applied on a host. */
export const resource = (kind: string, host?: string, id?: string): Stretch => {
  const is = (event: Event): boolean =>
    (event.type === 'resource.start' || event.type === 'resource.end') &&
    event.kind === kind &&
    (host === undefined || event.host === host) &&
    (id === undefined || event.id === id)
  return {
    begins: event => event.type === 'resource.start' && is(event),
    ends: event => event.type === 'resource.end' && is(event),
  }
}

export const wholePlay = (name: string): Stretch => ({
  begins: event => event.type === 'play.start' && event.play === name,
  ends: event => event.type === 'play.end' && event.play === name,
})

/** The time in which a step of the mirror is built. */
export const mirrorStep = (task: string): Stretch => ({
  begins: event => event.type === 'progress' && event.task === task && event.ended === undefined,
  ends: event => event.type === 'progress' && event.task === task && event.ended === 'ok',
})

const tries = 3

/**
 * Kills a run and all its child processes at a random time within a phase, based on the phase's duration in earlier
 * runs. If the phase was over before, it is reverted and tried again with the new duration.
 */
export async function killWithin(lab: TestLab, moment: Moment, random: () => number, lengths: Lengths): Promise<void> {
  const [from, to] = moment.within
  for (let attempt = 1; attempt <= tries; attempt++) {
    await moment.undo()
    const known = lengths.of(moment)
    const seconds = (from + (to - from) * random()) * known
    const run = lab.start(moment.playbook ?? 'up', '--yes')
    const ended = run.until(moment.ends)
    assert(
      (await run.until(moment.begins)) !== undefined,
      `a run that is to be killed in ${moment.name} reaches that phase`,
    )
    const timer = new AbortController()
    const due = pause(seconds * 1000, true, { signal: timer.signal }).catch(() => false)
    const within = await Promise.race([due, ended.then(() => false)])
    timer.abort()
    run.kill('SIGKILL')
    const { exit, events } = await run.done
    assert(exit === null, `the run was killed, and did not end by itself (exit status ${exit})`)
    if (within) return say(`killed ${seconds.toFixed(2)} s into ${moment.name}, of about ${known.toFixed(1)} s`)
    say(`${moment.name} ended before ${seconds.toFixed(2)} s had passed: trying again`)
    lengths.saw(events, moment)
  }
  throw new Error(`${moment.name} ended before the kill, ${tries} times`)
}

/** Durations of phases in earlier runs. */
export class Lengths {
  readonly #seconds = new Map<string, number>()

  of({ name, firstGuessSeconds }: Moment): number {
    return this.#seconds.get(name) ?? firstGuessSeconds
  }

  /** Keeps the shortest one: without the other phases of a first `up`, a phase is faster. */
  saw(events: readonly Event[], moment: Moment): void {
    const seconds = lengthIn(events, moment)
    if (seconds !== undefined) this.#seconds.set(moment.name, Math.min(seconds, this.of(moment)))
  }
}

function lengthIn(events: readonly Event[], { begins, ends }: Stretch): number | undefined {
  const [begin, end] = [events.find(begins), events.findLast(ends)]
  return begin && end && (Date.parse(end.at) - Date.parse(begin.at)) / 1000
}
