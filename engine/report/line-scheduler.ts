import type { Wordings } from './actions.ts'
import type { Event, HostLoss, Notice, ResourceEnd } from './events.ts'
import { FoldedFolders } from './folded-folders.ts'
import { FoldedRoles, isFolded } from './folded-roles.ts'
import { type HostLine, hostLineOf, LineMerger } from './host-lines.ts'
import type { Style } from './layout.ts'
import type { LineFormatter } from './lines.ts'
import { hasSucceeded, isKeptForEnd } from './run-summary.ts'
import { emptyCount, type Tally } from './tally.ts'
import { oneLine } from './text.ts'

export interface SchedulerOptions {
  readonly style: Style
  /** Print every line at once, without merging equal lines of different hosts. */
  readonly verbose: boolean
  /** Waits are shown in live lines. */
  readonly live: boolean
  readonly wordings?: Wordings | undefined
  /** Show the resources of a fold, and the parts of a folder, as one line. */
  readonly folds: boolean
  /** Also account for the plays that have no lines: those without changes, and those that have not finished. */
  readonly namesEveryPlay: boolean
}

/** How long a line waits for other hosts with the same line. */
const MERGE_WAIT_MS = 5000

interface Play {
  readonly hosts: readonly string[]
  readonly merger: LineMerger<HostLine>
  readonly folded: FoldedRoles
  readonly folders: FoldedFolders
  /** Its summary, if the play is printed as a block. */
  ended?: readonly string[]
  hasResources?: boolean
  hasHeading?: boolean
}

/**
 * Decides which lines of a run are printed, when, and under which heading. Parallel plays share a heading; check mode
 * is fast, so it prints plays one by one. The plays without changes share one line after all others.
 */
export class LineScheduler {
  readonly #lines: LineFormatter
  readonly #tally: Tally
  readonly #options: SchedulerOptions
  /** Running, or ended and waiting for earlier ones. */
  readonly #plays = new Map<string, Play>()
  #titlesInHeading: readonly string[] = []
  /** Consecutive losses, which wait for equal ones of other hosts. */
  readonly #losses: HostLoss[] = []
  readonly #unchanged = new Set<string>()
  hasFolded = false

  /** Each event must be passed to this object before `tally`. */
  constructor(lines: LineFormatter, tally: Tally, options: SchedulerOptions) {
    this.#lines = lines
    this.#tally = tally
    this.#options = options
  }

  linesFor(event: Event): readonly string[] {
    if (event.type !== 'notice' || !event.loss) return [...this.#takeLosses(), ...this.#linesOf(event)]
    // A plan lists its losses at its end, and a prompt has just listed them.
    if (!this.#tally.check && !event.confirmed) this.#losses.push(event.loss)
    return []
  }

  #takeLosses(): readonly string[] {
    return this.#losses.length === 0 ? [] : this.underHeading(() => this.#lines.losses(this.#losses.splice(0)))
  }

  #linesOf(event: Event): readonly string[] {
    const { style, verbose, live } = this.#options
    // Otherwise the live lines, or a pipe's line each half minute, say what the run waits for.
    const showsStarts = verbose && !live
    switch (event.type) {
      case 'run.start':
        return this.#lines.start(event)
      case 'play.start':
        this.#plays.set(event.play, {
          hosts: event.hosts,
          merger: new LineMerger(),
          folded: new FoldedRoles(event.hosts, style),
          folders: new FoldedFolders(style, this.#options.wordings),
        })
        return []
      case 'resource.start':
        return this.#tally.check || !verbose ? [] : this.#newHeading()
      case 'wait':
        return !showsStarts || this.#tally.check || !isNewWait(event, this.#tally) ? [] : this.#onHostEvent(event)
      case 'resource.end':
        return this.#onResourceEnd(event)
      case 'host.ready':
      case 'host.unreachable':
        return this.#onHostEvent(event)
      case 'progress': {
        const begins = !event.ended && showsStarts && !this.#tally.tasks.has(event.task)
        return this.underHeading(() => (begins ? this.#lines.taskStart(event) : this.#lines.progress(event)))
      }
      case 'looked':
      case 'check.start':
        return []
      case 'check.end':
        return this.underHeading(() => this.#lines.check(event))
      case 'notice':
        return this.#onNotice(event)
      case 'play.end':
        return this.#end(event.play, event.seconds)
      case 'run.end':
        return this.flushAll(!hasSucceeded(event))
    }
  }

  /** The plays that have ended without a line. */
  get unchangedPlays(): readonly string[] {
    return [...this.#unchanged]
  }

  /** The running plays, unless the last heading names them. */
  get playsWithoutHeading(): readonly string[] {
    const titles = [...this.#plays].flatMap(([title, { ended }]) => (ended ? [] : title))
    return titles.every(title => this.#titlesInHeading.includes(title)) ? [] : titles
  }

  /** Returns lines that have waited long enough at `now`, in milliseconds since the epoch. */
  flushDue(now: number): readonly string[] {
    if (this.#tally.check) return []
    return [...this.#takeLosses(), ...[...this.#plays.keys()].flatMap(play => this.#take(play, now - MERGE_WAIT_MS))]
  }

  /** Returns all remaining lines when a run ends. */
  flushAll(hasEndedEarly = false): readonly string[] {
    const lines = [...this.#plays.keys()].flatMap(play => this.#flushPlay(play))
    const unfinished = [...this.#plays].flatMap(([title, { ended, hasHeading }]) => (ended || hasHeading ? [] : title))
    this.#plays.clear()
    const namesUnfinished = hasEndedEarly && this.#options.namesEveryPlay && unfinished.length > 0
    return namesUnfinished ? [...lines, ...this.#lines.heading(unfinished, 'did not finish')] : lines
  }

  #onNotice(notice: Notice): readonly string[] {
    const { verbose } = this.#options
    if (isKeptForEnd(notice, this.#tally, verbose) || (notice.routine && !verbose)) return []
    return this.underHeading(() => this.#lines.notice(notice))
  }

  #onResourceEnd(event: Extract<Event, { type: 'resource.end' }>): readonly string[] {
    const play = this.#plays.get(event.play)
    if (play) play.hasResources = true
    if (!play || !this.#options.folds) return this.#onHostEvent(event)
    const folderLines = play.folders.add(event).flatMap(line => this.#addLine(line, event.play))
    return event.folder ? folderLines : [...folderLines, ...this.#onRoleEvent(play, event)]
  }

  #onRoleEvent(play: Play, event: ResourceEnd): readonly string[] {
    if (!event.fold) return this.#onHostEvent(event)
    this.hasFolded ||= isFolded(event)
    const own = isFolded(event) ? [] : this.#onHostEvent(event)
    const finished = play.folded.add(event)
    for (const line of finished) play.merger.add(line)
    return this.#tally.check || finished.length === 0 ? own : [...own, ...this.#take(event.play, Infinity)]
  }

  #onHostEvent(event: Parameters<typeof hostLineOf>[0]): readonly string[] {
    const hostLine = hostLineOf(event, this.#options.style, this.#options)
    if (!hostLine) return []
    const title =
      'play' in event ? event.play : [...this.#plays].find(([, { hosts }]) => hosts.includes(hostLine.host))?.[0]
    return this.#addLine(hostLine, title)
  }

  #addLine(hostLine: HostLine, title: string | undefined): readonly string[] {
    const play = title === undefined ? undefined : this.#plays.get(title)
    if (title === undefined || !play) return this.underHeading(() => this.#lines.groups([[hostLine]]))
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
    return groups.length === 0 ? [] : this.underHeading(() => this.#lines.groups(groups))
  }

  #end(title: string, seconds: number): readonly string[] {
    const play = this.#plays.get(title)
    if (!play) return []
    const count = this.#tally.plays.get(title)?.count ?? emptyCount()
    const hasSummary = this.#options.verbose && play.hasResources
    if (this.#tally.check) {
      play.ended = hasSummary ? this.#lines.playEnd([count, true], undefined, seconds) : []
      return this.#flushEnded()
    }
    const summaryTitle = this.#titlesInHeading.length > 1 ? title : undefined
    const lines = this.#flushPlay(title)
    const summary = hasSummary
      ? this.underHeading(() => this.#lines.playEnd([count, false], summaryTitle, seconds))
      : []
    this.#foldIfUnchanged(title)
    this.#plays.delete(title)
    if (this.#plays.size === 0) this.#titlesInHeading = []
    return [...lines, ...summary]
  }

  /** Returns the blocks of ended plays, up to the first one that is still running. */
  #flushEnded(): readonly string[] {
    const lines: string[] = []
    for (const [title, { ended }] of this.#plays) {
      if (!ended) break
      lines.push(...this.#flushPlay(title))
      this.#plays.delete(title)
    }
    return lines
  }

  /** Returns the remaining lines of a play; in check mode, the whole play as a block. */
  #flushPlay(title: string): readonly string[] {
    const play = this.#plays.get(title)
    if (!play) return []
    for (const line of [...play.folders.flush(), ...play.folded.flush()]) play.merger.add(line)
    if (!this.#tally.check) return this.#take(title, Infinity)
    const groups = play.merger.take({ expectedHosts: [], until: Infinity })
    play.hasHeading = groups.length > 0
    if (play.ended) this.#foldIfUnchanged(title)
    return play.hasHeading
      ? [...this.#lines.heading([title]), ...this.#lines.groups(groups), ...(play.ended ?? [])]
      : []
  }

  #foldIfUnchanged(title: string): void {
    const { hasResources, hasHeading } = this.#plays.get(title) ?? {}
    if (hasResources && !hasHeading && this.#options.namesEveryPlay) this.#unchanged.add(title)
  }

  /** Returns lines under the heading of the running plays. */
  underHeading(lines: () => readonly string[]): readonly string[] {
    return this.#tally.check ? lines() : [...this.#newHeading(), ...lines()]
  }

  #newHeading(): readonly string[] {
    const titles = this.playsWithoutHeading
    if (titles.length === 0) return []
    this.#titlesInHeading = titles
    for (const play of this.#plays.values()) play.hasHeading = true
    return this.#lines.heading(titles)
  }
}

/** A wait whose detail changes is not a new wait. */
const isNewWait = (event: Extract<Event, { type: 'wait' }>, { activities }: Tally): boolean =>
  activities.get(event.host)?.label !== `waiting for ${oneLine(event.what)}`
