import type { Wordings } from './actions.ts'
import { formatEnding } from './ending.ts'
import type { Event, Reporter } from './events.ts'
import { type Style, styleOf } from './layout.ts'
import { LineScheduler } from './line-scheduler.ts'
import { LineFormatter } from './lines.ts'
import { describeActivity, Tally } from './tally.ts'
import { createTerminal, formatProgress, hostsOf, liveLines } from './terminal.ts'
import {
  clip,
  counted,
  duration,
  formatNameRanges,
  maskHostName,
  megabytes,
  oneLine,
  sanitize,
  truncateList,
} from './text.ts'
import { profileLines, Timeline } from './timeline.ts'

export interface PrettyOptions {
  readonly stream: NodeJS.WritableStream & { readonly columns?: number; readonly rows?: number }
  /** A terminal gets live lines; a pipe gets plain ones, and a progress line every 30 s. */
  readonly tty: boolean
  /** Used if the stream does not know its width. Default 120. */
  readonly columns?: number
  readonly verbose: boolean
  readonly diff: boolean
  /** Print at the end what took longest, and the critical path. */
  readonly profile?: boolean
  /** False leaves out the PLAY RECAP, and plays without changes. */
  readonly recap?: boolean
  /** For kinds of resources outside the engine's catalogue. */
  readonly wordings?: Wordings | undefined
}

const HEARTBEAT_MS = 30_000
const TICK_MS = 1000

const isNoteworthy = (event: Event): boolean =>
  event.type === 'wait' ||
  event.type === 'notice' ||
  (event.type === 'resource.end' && event.outcome !== 'ok') ||
  (event.type === 'run.end' && event.exit !== 0)

/** Reports a run for people: brief while it succeeds, complete about failures. */
export function prettyReporter(options: PrettyOptions): Reporter {
  const { stream, tty, verbose, diff } = options
  const recap = verbose || options.recap !== false
  const style = styleOf(stream, tty)
  // A terminal whose size was never set reports 0.
  const columns = () => options.columns || stream.columns || 120
  const tally = new Tally()
  const timeline = options.profile ? new Timeline() : undefined
  const scheduler = new LineScheduler(new LineFormatter({ style, columns, verbose, diff }), tally, {
    style,
    verbose,
    live: tty,
    wordings: options.wordings,
    folds: !verbose && !diff,
    namesEveryPlay: recap,
  })
  /** A play gets its permanent heading only with its first line, because it may still fold. */
  function live(): readonly string[] {
    const plays = scheduler.playsWithoutHeading.map(oneLine).join(' | ')
    const title = plays === '' ? [] : [style.bold(clip(`PLAY [${plays}]`, columns() - 1))]
    const rows = (stream.rows || 24) - title.length
    const lines = liveLines(tally, { style, columns: columns(), rows, now: Date.now() })
    return lines.length === 0 ? [] : [...title, ...lines]
  }
  const terminal = tty ? createTerminal(stream, live) : undefined
  let lastLine = Date.now()

  /** A run without a lab only looks for leftovers. Its lines are held back, and dropped unless it finds something. */
  let heldBack: string[] | undefined

  const print = (texts: readonly string[]) => {
    if (heldBack) return void heldBack.push(...texts)
    if (terminal) terminal.print(texts)
    else if (texts.length > 0) stream.write(`${texts.join('\n')}\n`)
    if (texts.length > 0) lastLine = Date.now()
  }
  const clock = setInterval(() => {
    print(scheduler.flushDue(Date.now()))
    if (!tty) printHeartbeat()
  }, TICK_MS)
  clock.unref()

  /** A pipe has no live lines, and after half a minute of silence the run would seem to hang. */
  function printHeartbeat(): void {
    const now = Date.now()
    if (now - lastLine < HEARTBEAT_MS || tally.since === 0) return
    print(scheduler.underHeading(() => [formatHeartbeat(tally, now, style)]))
  }

  return {
    on(raw: Event): void {
      const event = sanitize(raw)
      if (event.type === 'run.end') {
        clearInterval(clock)
        terminal?.finish()
      }
      if (heldBack && event.type === 'run.end' && event.exit === 0)
        stream.write(`${style.good('Nothing to do: there is nothing to remove')}\n`)
      if (heldBack && isNoteworthy(event)) {
        const lines = heldBack
        heldBack = undefined
        print(lines)
      }
      print(scheduler.linesFor(event))
      if (event.type === 'notice' && event.data?.noLab && !verbose) heldBack = []
      tally.on(event)
      timeline?.on(event)
      if (event.type !== 'run.end') return
      const { hasFolded, unchangedPlays } = scheduler
      print(formatEnding(event, tally, { style, columns, verbose, recap, hasFolded, unchangedPlays }))
      if (!timeline) return
      const usage = `${counted(event.roundTrips, 'round trip')}; peak memory use ${megabytes(event.memoryBytes)}`
      print([...profileLines(timeline, { style, columns }), '', usage])
    },
    close(): void {
      clearInterval(clock)
      // For a run that ends in the middle of a play.
      print(scheduler.flushAll())
      terminal?.finish()
    },
  }
}

/** One line, however many hosts are busy: the time since the start, and what the run waits for. */
function formatHeartbeat(tally: Tally, now: number, style: Style): string {
  const busy = hostsOf(tally).flatMap(host => {
    const activity = tally.activityOf(host, now)
    return activity ? { host, activity, key: maskHostName(describeActivity(activity), host) } : []
  })
  const hosts = [...new Map(busy.map(({ key, activity }) => [key, activity]))].map(([key, activity]) => {
    const names = busy.filter(one => one.key === key).map(({ host }) => host)
    const limit = activity.limitSeconds === undefined ? '' : ` of at most ${duration(activity.limitSeconds)}`
    const text = names.length > 1 ? key : describeActivity(activity)
    return `${formatNameRanges(names)}: ${text} (${duration((now - activity.since) / 1000)}${limit})`
  })
  const tasks = [...tally.tasks.values()].map(task =>
    [task.task, formatProgress(task, style, 0).trim()].filter(Boolean).join(': '),
  )
  const plays = [...tally.plays].map(([play, { since }]) => `${play} (${duration((now - since) / 1000)})`)
  const known = [...tasks, ...hosts]
  const what = truncateList(known.length > 0 ? known : plays, 3).join('; ')
  return `  ${'running'.padEnd(12)}  ${duration((now - tally.since) / 1000)}  ${what}`.trimEnd()
}
