import type { Event, Outcome, TimedPhase } from './events.ts'
import { heading } from './layout.ts'
import type { LineOptions } from './lines.ts'
import { describeResource } from './tally.ts'
import { clip, counted, duration } from './text.ts'

/** A period in which one host, or this machine, was busy with one thing. Seconds since the run began. */
export interface Span {
  readonly lane: string
  readonly what: string
  /** Empty for work on this machine that belongs to no play. */
  readonly play: string
  /** `unfinished`: the run ended in the middle of it. */
  readonly outcome: Outcome | 'unfinished'
  readonly start: number
  readonly end: number
}

export interface PlaySpan {
  readonly play: string
  readonly start: number
  readonly end: number
}

/** End times this many seconds apart count as equal. */
const TOLERANCE = 0.05

/** Shorter times are not noticeable and would read `0.0 s`. */
const MIN_SECONDS = 0.05

/** Whether a span took long enough to be shown. */
export const isNoticeable = ({ start, end }: Pick<Span, 'start' | 'end'>): boolean => end - start >= MIN_SECONDS

/** Records what a run spent its time on. */
export class Timeline {
  /** The program's start, before the run. */
  startup: readonly TimedPhase[] = []
  readonly spans: Span[] = []
  readonly plays: PlaySpan[] = []
  #began = 0
  #seconds = 0
  readonly #busy = new Map<string, { readonly what: string; readonly play: string; readonly since: number }>()
  /** Start times of the running plays. */
  readonly #plays = new Map<string, number>()

  on(event: Event): void {
    const at = Date.parse(event.at)
    if (event.type === 'run.start') {
      this.#began = at
      this.startup = event.startup ?? []
    }
    const now = (at - this.#began) / 1000
    if (event.type === 'play.start') this.#plays.set(event.play, now)
    if (event.type === 'play.end') {
      this.#plays.delete(event.play)
      this.plays.push({ play: event.play, start: Math.max(0, now - event.seconds), end: now })
    }
    const add = (lane: string, what: string, play: string, outcome: Span['outcome'], seconds: number) =>
      this.spans.push({ lane, what, play, outcome, start: Math.max(0, now - seconds), end: now })
    if (event.type === 'resource.start')
      this.#busy.set(event.host, { what: describeResource(event), play: event.play, since: now })
    if (event.type === 'host.unreachable') {
      const { what, play, since } = this.#busy.get(event.host) ?? { what: 'unreachable', play: '', since: now }
      add(event.host, `${what}: unreachable`, play, 'failed', now - since)
    }
    if (event.type === 'resource.end' || event.type === 'host.unreachable') this.#busy.delete(event.host)
    if (event.type === 'run.end') {
      this.#seconds = event.seconds
      for (const [play, start] of this.#plays) this.plays.push({ play, start, end: now })
      for (const [lane, { what, play, since }] of this.#busy) add(lane, what, play, 'unfinished', now - since)
    }
    if (event.type === 'resource.end')
      add(event.host, describeResource(event), event.play, event.outcome, event.seconds)
    if (event.type === 'looked')
      add(event.host, `probe ${counted(event.resources, 'resource')}`, event.play, 'ok', event.seconds)
    if (event.type === 'host.ready')
      add(event.host, 'connect by SSH', [...this.#plays.keys()].at(-1) ?? '', 'ok', event.seconds)
    if (event.type === 'progress' && event.ended) {
      add(event.task, event.detail ?? event.task, '', event.ended === 'ok' ? 'changed' : 'failed', event.seconds)
    }
  }

  get lanes(): readonly string[] {
    return [...new Set(this.spans.map(span => span.lane))]
  }

  get seconds(): number {
    return this.spans.reduce((latest, span) => Math.max(latest, span.end), this.#seconds)
  }

  /**
   * Returns the steps that determined the run's length, in order. It goes back from the last step to the one that it
   * waited for: the previous step on its own host, or, at the beginning of a play, the last step of any host.
   */
  criticalPath(): readonly Span[] {
    const byEnd = this.spans.filter(span => span.end - span.start > 0.001).sort((a, b) => a.end - b.end)
    const path: Span[] = []
    for (let span = byEnd.at(-1); span !== undefined; span = this.#waitedFor(span, byEnd)) path.unshift(span)
    return path
  }

  /** The critical path, and the time between its steps under the names of the plays that ran then. Covers the whole run. */
  wholePath(): readonly Span[] {
    const whole: Span[] = []
    let reached = 0
    for (const span of this.criticalPath()) {
      whole.push(...this.#explainGap(reached, span.start), { ...span, start: Math.max(span.start, reached) })
      reached = Math.max(reached, span.end)
    }
    return [...whole, ...this.#explainGap(reached, this.seconds)].filter(({ start, end }) => end > start)
  }

  /** Of several plays, names the one that began last. */
  #explainGap(start: number, end: number): readonly Span[] {
    if (end <= start) return []
    const later = this.plays.filter(play => play.end > start).sort((a, b) => a.start - b.start)
    const running = later.findLast(play => play.start <= start)
    const next = later.find(play => play.start > start)
    const until = Math.min(end, running?.end ?? end, next?.start ?? end)
    const what = running?.play ?? (next ? `before the play "${next.play}"` : 'after the last play')
    return [
      { lane: '', what, play: running?.play ?? '', outcome: 'ok', start, end: until },
      ...this.#explainGap(until, end),
    ]
  }

  #waitedFor(span: Span, byEnd: readonly Span[]): Span | undefined {
    const { lane, start } = span
    const before = byEnd.filter(other => other !== span && other.end <= start + TOLERANCE && other.start < start)
    const own = before.findLast(other => other.lane === lane)
    const last = before.at(-1)
    if (last === undefined || (own && own.end >= last.end - TOLERANCE)) return own
    // A host waits for others only at the start of a play; other gaps are not waits.
    const play = this.plays.findLast(
      each => each.start <= start + TOLERANCE && (own === undefined || each.start >= own.end - TOLERANCE),
    )
    if (play === undefined) return own ?? last
    // Within a play, it waits only for a free slot, if the number of parallel hosts is limited.
    if (last.end >= start - TOLERANCE) return last
    return before.findLast(({ end, play: title }) => title === '' || end <= play.start + TOLERANCE) ?? own
  }
}

const SLOWEST = 10

/** The startup time before the run, listed separately. */
function startupLines(
  startup: readonly TimedPhase[],
  display: Pick<LineOptions, 'style' | 'columns'>,
): readonly string[] {
  const total = startup.reduce((sum, { seconds }) => sum + seconds, 0)
  if (!isNoticeable({ start: 0, end: total })) return []
  const line = ({ what, seconds }: TimedPhase) => `  ${duration(seconds).padStart(12)}  ${what}`
  return [
    '',
    heading('BEFORE IT BEGAN', display),
    ...startup.filter(({ seconds }) => isNoticeable({ start: 0, end: seconds })).map(line),
    display.style.dim(line({ what: 'in total, not included in the run time', seconds: total })),
  ]
}

/** Returns the slowest steps, and the critical path. */
export function profileLines(timeline: Timeline, display: Pick<LineOptions, 'style' | 'columns'>): readonly string[] {
  const { style, columns } = display
  const laneWidth = Math.max(4, ...timeline.lanes.map(lane => lane.length))
  const line = ({ lane, what, start, end }: Omit<Span, 'play' | 'outcome'>) => {
    const time = duration(end - start).padStart(12)
    return `  ${time}  ${lane.padEnd(laneWidth)}  ${clip(what, Math.max(20, columns() - laneWidth - 20))}`
  }
  const slowest = [...timeline.spans]
    .filter(isNoticeable)
    .sort((a, b) => b.end - b.start - (a.end - a.start))
    .slice(0, SLOWEST)
  const before = startupLines(timeline.startup, display)
  if (slowest.length === 0)
    return [...before, '', heading('SLOWEST', display), style.dim('  Every step took less than 0.1 s.')]
  const isLong = (span: Span): boolean => isNoticeable(span) && span.end - span.start >= timeline.seconds / 200
  const path = timeline.wholePath()
  const short = path.filter(span => !isLong(span))
  const rest = { start: 0, end: short.reduce((sum, span) => sum + span.end - span.start, 0) }
  return [
    ...before,
    '',
    heading('SLOWEST', display),
    ...slowest.map(line),
    '',
    heading('CRITICAL PATH', display),
    ...path.filter(isLong).map(line),
    ...(isNoticeable(rest) ? [line({ ...rest, lane: '', what: counted(short.length, 'shorter step') })] : []),
    style.dim(`  ${duration(timeline.seconds).padStart(12)}  in total`),
  ]
}
