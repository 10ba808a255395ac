import type { Event } from './events.ts'
import { type HostLine, hostLineOf, LineMerger } from './host-lines.ts'
import type { Style } from './layout.ts'
import type { LineFormatter } from './lines.ts'
import { emptyCount, type Tally } from './tally.ts'
import { oneLine } from './text.ts'

export interface SchedulerOptions {
  readonly style: Style
  /** Print every line at once, without merging equal lines of different hosts. */
  readonly verbose: boolean
  /** Waits are shown in live lines. */
  readonly live: boolean
}

/** How long a line waits for other hosts with the same line. */
const MERGE_WAIT_MS = 5000

interface Play {
  readonly hosts: readonly string[]
  readonly merger: LineMerger<HostLine>
  /** Its summary, if the play is printed as a block. */
  ended?: readonly string[]
}

/**
 * Decides which lines of a run are printed, when, and under which heading. Parallel plays share a heading; check mode
 * is fast, so it prints plays one by one. A play without lines has no heading.
 */
export class LineScheduler {
  readonly #lines: LineFormatter
  readonly #tally: Tally
  readonly #options: SchedulerOptions
  /** Running, or ended and waiting for earlier ones. */
  readonly #plays = new Map<string, Play>()
  #titlesInHeading: readonly string[] = []

  /** Each event must be passed to this object before `tally`. */
  constructor(lines: LineFormatter, tally: Tally, options: SchedulerOptions) {
    this.#lines = lines
    this.#tally = tally
    this.#options = options
  }

  linesFor(event: Event): readonly string[] {
    switch (event.type) {
      case 'run.start':
        return this.#lines.start(event)
      case 'play.start':
        this.#plays.set(event.play, { hosts: event.hosts, merger: new LineMerger() })
        return []
      case 'resource.start':
        return this.#tally.check ? [] : this.#newHeading()
      case 'wait':
        return this.#options.live || this.#tally.check || !isNewWait(event, this.#tally) ? [] : this.#onHostEvent(event)
      case 'resource.end':
      case 'host.ready':
      case 'host.unreachable':
        return this.#onHostEvent(event)
      case 'progress': {
        const begins = !event.ended && !this.#options.live && !this.#tally.tasks.has(event.task)
        return this.#underHeading(() => (begins ? this.#lines.taskStart(event) : this.#lines.progress(event)))
      }
      case 'looked':
      case 'check.start':
        return []
      case 'check.end':
        return this.#underHeading(() => this.#lines.check(event))
      case 'notice':
        // A plan lists its losses at its end.
        if (event.closing || (event.loss && this.#tally.check)) return []
        return this.#underHeading(() => this.#lines.notice(event))
      case 'play.end':
        return this.#end(event.play, event.seconds)
      case 'run.end':
        return this.flushAll()
    }
  }

  /** Returns lines that have waited long enough at `now`, in milliseconds since the epoch. */
  flushDue(now: number): readonly string[] {
    return this.#tally.check ? [] : [...this.#plays.keys()].flatMap(play => this.#take(play, now - MERGE_WAIT_MS))
  }

  /** Returns all remaining lines when a run ends. */
  flushAll(): readonly string[] {
    const lines = [...this.#plays.keys()].flatMap(play => this.#flushPlay(play))
    this.#plays.clear()
    return lines
  }

  #onHostEvent(event: Parameters<typeof hostLineOf>[0]): readonly string[] {
    const hostLine = hostLineOf(event, this.#options.style, this.#options)
    if (!hostLine) return []
    const title =
      'play' in event ? event.play : [...this.#plays].find(([, { hosts }]) => hosts.includes(hostLine.host))?.[0]
    const play = title === undefined ? undefined : this.#plays.get(title)
    if (title === undefined || !play) return this.#underHeading(() => this.#lines.groups([[hostLine]]))
    // A host outside the play acts before or after the others (`around`), so flush their lines to keep the order.
    const isOutsidePlay = !this.#tally.check && !play.hosts.includes(hostLine.host)
    const before = [...this.flushDue(hostLine.at), ...(isOutsidePlay ? this.#take(title, Infinity) : [])]
    play.merger.add(this.#options.verbose ? { ...hostLine, key: `${hostLine.host}\0${hostLine.key}` } : hostLine)
    if (this.#tally.check) return []
    const atOnce = this.#options.verbose || hostLine.word === 'failed' || hostLine.word === 'unreachable'
    return [...before, ...this.#take(title, atOnce ? Infinity : hostLine.at - MERGE_WAIT_MS)]
  }

  #take(title: string, until: number): readonly string[] {
    const { merger, hosts = [] } = this.#plays.get(title) ?? {}
    const groups = merger?.take({ expectedHosts: hosts, until }) ?? []
    return groups.length === 0 ? [] : this.#underHeading(() => this.#lines.groups(groups))
  }

  #end(title: string, seconds: number): readonly string[] {
    const play = this.#plays.get(title)
    if (!play) return []
    const count = this.#tally.plays.get(title)?.count ?? emptyCount()
    const isEmpty = Object.values(count).every(number => number === 0)
    if (this.#tally.check) {
      play.ended = isEmpty ? [] : this.#lines.playEnd([count, true], undefined, seconds)
      return this.#flushEnded()
    }
    const summaryTitle = this.#titlesInHeading.length > 1 ? title : undefined
    const lines = this.#take(title, Infinity)
    const summary = isEmpty ? [] : this.#underHeading(() => this.#lines.playEnd([count, false], summaryTitle, seconds))
    this.#plays.delete(title)
    if (this.#plays.size === 0) this.#titlesInHeading = []
    return [...lines, ...summary]
  }

  /** Returns the blocks of ended plays, up to the first one that is still running. */
  #flushEnded(): readonly string[] {
    const lines: string[] = []
    for (const [title, { ended }] of this.#plays) {
      if (!ended) break
      lines.push(...this.#block(title, ended))
      this.#plays.delete(title)
    }
    return lines
  }

  /** Flushes a play when the run ends during it. */
  #flushPlay(title: string): readonly string[] {
    return this.#tally.check ? this.#block(title, this.#plays.get(title)?.ended ?? []) : this.#take(title, Infinity)
  }

  /** Returns a play as a block. */
  #block(title: string, summary: readonly string[]): readonly string[] {
    const groups = this.#plays.get(title)?.merger.take({ expectedHosts: [], until: Infinity }) ?? []
    return groups.length + summary.length === 0
      ? []
      : [...this.#lines.heading([title]), ...this.#lines.groups(groups), ...summary]
  }

  /** Returns lines under the heading of the running plays. */
  #underHeading(lines: () => readonly string[]): readonly string[] {
    return this.#tally.check ? lines() : [...this.#newHeading(), ...lines()]
  }

  #newHeading(): readonly string[] {
    const titles = [...this.#plays.keys()]
    if (titles.every(title => this.#titlesInHeading.includes(title))) return []
    this.#titlesInHeading = titles
    return this.#lines.heading(titles)
  }
}

/** A wait whose detail changes is not a new wait. */
const isNewWait = (event: Extract<Event, { type: 'wait' }>, { activities }: Tally): boolean =>
  activities.get(event.host)?.label !== `waiting for ${oneLine(event.what)}`
