import { describeChanges } from '../changes.ts'
import type { Event, HostCount, ResourceEnd, RunEnd, RunStart } from '../events.ts'
import { lossSummary, lossText, lossVerb } from '../losses.ts'
import { addToCount, describeResource, emptyCount, formatCounts, type LocatedFailure, Tally } from '../tally.ts'
import { duration, withThousands } from '../text.ts'
import { isNoticeable, type PlaySpan, type Span, Timeline } from '../timeline.ts'

/** Everything the page shows, as plain text; the template escapes it. Positions are per cent of the run's length. */
export interface Page {
  readonly title: string
  readonly subtitle: string
  readonly verdict: { readonly tone: 'good' | 'notice' | 'bad'; readonly summary: string }
  readonly stats: readonly { readonly label: string; readonly value: string; readonly tone: string }[]
  readonly failures: readonly LocatedFailure[]
  readonly losses: readonly { readonly verb: string; readonly host: string; readonly text: string }[]
  readonly lossSummary: string
  readonly warnings: readonly string[]
  readonly checks: readonly Extract<Event, { type: 'check.end' }>[]
  readonly columns: readonly (keyof HostCount)[]
  /** Heading of each column. */
  readonly wordOf: Readonly<Record<string, string>>
  readonly toneOf: Readonly<Record<string, string>>
  readonly hosts: readonly { readonly name: string; readonly count: HostCount }[]
  readonly ticks: readonly { readonly left: string; readonly label: string; readonly atEnd: boolean }[]
  /**
   * One row per play, because plays may run in parallel. `label` positions the name, which often does not fit in the
   * bar.
   */
  readonly plays: readonly {
    readonly name: string
    readonly left: string
    readonly width: string
    readonly label: string
  }[]
  /** Empty if the run was too short to show its times. */
  readonly lanes: readonly { readonly name: string; readonly bars: readonly Bar[] }[]
  /** Whether the run ended while a resource was still in progress. */
  readonly unfinished: boolean
  /** The critical path. */
  readonly path: readonly {
    readonly lane: string
    readonly what: string
    readonly time: string
    readonly share: string
    readonly tone: string
  }[]
  readonly pathSummary: string
  readonly groups: readonly { readonly play: string; readonly summary: string; readonly rows: readonly Row[] }[]
}

interface Bar {
  readonly left: string
  readonly width: string
  readonly tone: string
  readonly critical: boolean
  readonly title: string
}

interface Row {
  readonly tone: string
  readonly word: string
  readonly host: string
  readonly what: string
  readonly details: string
  readonly time: string
  readonly diffs: readonly string[]
  readonly output: string
}

const columns = ['ok', 'assumed', 'changed', 'unknown', 'unreachable', 'failed'] as const
const columnNames = Object.fromEntries(columns.map(column => [column, column]))

/** Thinner bars are invisible, and a large run has thousands. */
const MIN_BAR_SHARE = 0.001
/** Seconds that a run must last for a timeline to be useful. */
const MIN_SECONDS = 1
/** Share of the timeline that a bar needs to hold its own name. */
const LABEL_SHARE = 0.4
/** Position from which a tick's label has no room to its right. */
const LAST_TICK = 0.88
const TICKS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600]

export function pageOf(events: readonly Event[]): Page {
  const tally = new Tally()
  const timeline = new Timeline()
  for (const event of events) {
    tally.on(event)
    timeline.on(event)
  }
  const start = events.find((event): event is RunStart => event.type === 'run.start')
  const end = events.findLast((event): event is RunEnd => event.type === 'run.end')
  const length = Math.max(timeline.seconds, 0.001)
  const percent = (seconds: number) => `${((100 * seconds) / length).toFixed(2)}%`
  const path = timeline.criticalPath()
  const pathSeconds = path.reduce((sum, span) => sum + span.end - span.start, 0)
  return {
    title: `${start?.playbook ?? 'run'} ${start?.lab ?? ''}`.trim(),
    subtitle: [
      start?.inventory,
      start && new Date(start.at).toUTCString(),
      start?.check ? 'check only: nothing was changed' : '',
    ]
      .filter(Boolean)
      .join(' · '),
    verdict: verdictOf(end),
    stats: statsOf(end, tally),
    failures: tally.failures,
    losses: tally.losses.map(loss => ({ verb: lossVerb(loss, tally, end), host: loss.host, text: lossText(loss) })),
    lossSummary: lossSummary(tally).join(' · '),
    warnings: events.flatMap(event =>
      event.type === 'notice' && event.level === 'warning' && !event.loss ? [event.text] : [],
    ),
    checks: events.filter(event => event.type === 'check.end'),
    columns: columns.filter(column => column !== 'assumed' || [...tally.counts.values()].some(count => count.assumed)),
    wordOf: { ...columnNames, ...(tally.check ? { changed: 'would change' } : {}) },
    toneOf: { ...columnNames, ...(tally.check ? { changed: 'would-change' } : {}) },
    hosts: Object.entries({ ...end?.hosts, ...end?.others }).map(([name, count]) => ({ name, count })),
    ticks: ticksOf(length).map(at => ({
      left: percent(at),
      label: duration(at).replace(/\.0 s$/, ' s'),
      atEnd: at / length > LAST_TICK,
    })),
    plays: timeline.plays
      .filter(isNoticeable)
      .sort((a, b) => a.start - b.start)
      .map(span => ({
        name: span.play,
        left: percent(span.start),
        width: percent(span.end - span.start),
        label: labelOf(span, length, percent),
      })),
    lanes: (length < MIN_SECONDS ? [] : timeline.lanes).map(name => ({
      name,
      bars: timeline.spans
        .filter(span => span.lane === name && (isBroken(span) || (span.end - span.start) / length >= MIN_BAR_SHARE))
        .sort((a, b) => Number(b.outcome === 'ok') - Number(a.outcome === 'ok')) // changes are drawn on top
        .map(span => barOf(span, path.includes(span), percent)),
    })),
    unfinished: timeline.spans.some(({ outcome }) => outcome === 'unfinished'),
    path: path
      .filter(span => length >= MIN_SECONDS && isNoticeable(span) && (span.end - span.start) / pathSeconds >= 0.005)
      .map(({ lane, what, start, end, outcome }) => ({
        lane,
        what,
        time: duration(end - start),
        share: `${((100 * (end - start)) / pathSeconds).toFixed(1)}%`,
        tone: outcome,
      })),
    pathSummary: `${duration(pathSeconds)} of ${duration(length)}`,
    groups: groupsOf(events, tally.check),
  }
}

const isBroken = ({ outcome }: Span): boolean => outcome === 'failed' || outcome === 'unfinished'

function verdictOf(end: RunEnd | undefined): Page['verdict'] {
  if (end === undefined) return { tone: 'bad', summary: 'ended without a result' }
  if (end.exit === 0) return { tone: 'good', summary: 'done' }
  if (end.exit === 2) return { tone: 'notice', summary: 'would change' }
  if (end.exit === 3) return { tone: 'notice', summary: 'has unknowns' }
  return { tone: 'bad', summary: end.exit === 130 ? 'interrupted' : `failed, exit ${end.exit}` }
}

function statsOf(end: RunEnd | undefined, tally: Tally): Page['stats'] {
  const sum = (column: keyof HostCount) =>
    [...tally.counts.values()].reduce((total, count) => total + (count[column] ?? 0), 0)
  const stat = (label: string, value: string, tone = '') => ({ label, value, tone })
  const { passed, failed } = tally.checks
  const checkStats = [stat('checks passed', String(passed), 'ok'), stat('failed', String(failed), 'failed')]
  const hostStats = [
    stat('hosts', String(Object.keys(end?.hosts ?? {}).length)),
    stat('ok', withThousands(sum('ok')), 'ok'),
    stat(
      tally.check ? 'would change' : 'changed',
      withThousands(sum('changed')),
      tally.check ? 'would-change' : 'changed',
    ),
    stat('unknown', String(sum('unknown')), 'unknown'),
    stat('failed', String(sum('failed') + sum('unreachable')), 'failed'),
  ]
  const stats = [
    ...(passed + failed > 0 ? checkStats : hostStats),
    stat('time', duration(end?.seconds ?? 0)),
    stat('round trips', withThousands(end?.roundTrips ?? 0)),
  ]
  return stats.map(each => (each.value === '0' ? { ...each, tone: '' } : each))
}

function ticksOf(length: number): number[] {
  const step = TICKS.find(seconds => length / seconds <= 8) ?? Math.ceil(length / 8 / 3600) * 3600
  return Array.from({ length: Math.floor(length / step) + 1 }, (_, i) => i * step)
}

/** Returns the label's position: in the bar, or on the side with more room. */
function labelOf({ start, end }: PlaySpan, length: number, percent: (seconds: number) => string): string {
  if ((end - start) / length >= LABEL_SHARE) return `left:${percent(start)}`
  return start + end < length ? `left:${percent(end)}` : `right:${percent(length - start)}`
}

const barOf = ({ start, end, outcome, what }: Span, critical: boolean, percent: (seconds: number) => string): Bar => ({
  left: percent(start),
  width: percent(end - start),
  tone: outcome,
  critical,
  title: `${what} · ${outcome} · ${duration(end - start)}`,
})

/** Returns what was not ok, by play; ok resources are only counted. */
function groupsOf(events: readonly Event[], check: boolean): Page['groups'] {
  const plays = new Map<string, ResourceEnd[]>()
  for (const event of events) {
    if (event.type !== 'resource.end') continue
    const ends = plays.get(event.play)
    if (ends) ends.push(event)
    else plays.set(event.play, [event])
  }
  return [...plays].map(([play, ends]) => {
    const count = emptyCount()
    for (const { outcome } of ends) addToCount(count, outcome === 'would-change' ? 'changed' : outcome)
    const rows = ends.filter(({ outcome }) => outcome !== 'ok' && outcome !== 'assumed').map(rowOf)
    return { play, summary: formatCounts(count, check), rows }
  })
}

function rowOf(event: ResourceEnd): Row {
  const hiddenDiffs = event.changes.flatMap(({ attribute, noText }) =>
    noText ? [`${attribute} not shown: ${noText}`] : [],
  )
  const details = [...describeChanges(event.changes, event.outcome, '→'), ...hiddenDiffs]
  if (event.why) details.unshift(event.why)
  if (event.by) details.push(`by ${event.by}`)
  if (event.failure) details.unshift(event.failure.message)
  return {
    tone: event.outcome,
    word: event.outcome.replace('-', ' '),
    host: event.host,
    what: describeResource(event),
    details: details.join(', '),
    time: event.seconds < 0.05 ? '' : duration(event.seconds),
    diffs: event.changes.flatMap(({ text }) => (text === undefined ? [] : [text])),
    output: event.output ?? '',
  }
}
