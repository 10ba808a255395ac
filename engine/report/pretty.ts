import type { Event, Reporter } from './events.ts'
import { styleOf } from './layout.ts'
import { LineScheduler } from './line-scheduler.ts'
import { LineFormatter } from './lines.ts'
import { formatRunSummary } from './run-summary.ts'
import { describeActivity, Tally } from './tally.ts'
import { createTerminal, formatProgress, hostsOf, liveLines } from './terminal.ts'
import { duration, sanitize } from './text.ts'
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
  const style = styleOf(stream, tty)
  // A terminal whose size was never set reports 0.
  const columns = () => options.columns || stream.columns || 120
  const tally = new Tally()
  const timeline = options.profile ? new Timeline() : undefined
  const scheduler = new LineScheduler(new LineFormatter({ style, columns, verbose, diff }), tally, {
    style,
    verbose,
    live: tty,
  })
  const live = () => liveLines(tally, { style, columns: columns(), rows: stream.rows || 24, now: Date.now() })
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
    const since = (text: string, began: number) => `${text} (${duration((now - began) / 1000)})`
    const hosts = hostsOf(tally).flatMap(host => {
      const activity = tally.activityOf(host, now)
      return activity ? [since(`${host}: ${describeActivity(activity)}`, activity.since)] : []
    })
    const tasks = [...tally.tasks.values()].map(task => `${task.task}: ${formatProgress(task, style)}`)
    const plays = [...tally.plays].map(([play, { since: began }]) => since(play, began))
    const known = [...tasks, ...hosts]
    const what = (known.length > 0 ? known : plays).map(text => `\n${' '.repeat(16)}${text}`).join('')
    print([`  ${'running'.padEnd(12)}  ${duration((now - tally.since) / 1000)}${what}`])
  }

  return {
    on(raw: Event): void {
      const event = sanitize(raw)
      if (event.type === 'run.end') {
        clearInterval(clock)
        terminal?.finish()
      }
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
      print(formatRunSummary(event, tally, { style, columns }))
      if (timeline) print(profileLines(timeline, { style, columns }))
    },
    close(): void {
      clearInterval(clock)
      // For a run that ends in the middle of a play.
      print(scheduler.flushAll())
      terminal?.finish()
    },
  }
}
