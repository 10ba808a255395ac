import { channel } from 'node:diagnostics_channel'
import type { Progress } from './events.ts'
import type { Style } from './layout.ts'
import { type Activity, describeActivity, formatCounts, type Tally } from './tally.ts'
import { clip, clipMiddle, counted, duration, oneLine, withThousands } from './text.ts'

/** A terminal with permanent lines above live ones. */
interface Terminal {
  print(lines: readonly string[]): void
  /** Removes the live lines; later lines are written without them. */
  finish(): void
}

type Tty = NodeJS.WritableStream & { readonly rows?: number }

/** Long enough to join a burst of events into one repaint, short enough to seem immediate. */
const REPAINT_MS = 40
const TICK_MS = 1000

/** Reports whether a prompt is open: engine/play/consent/prompt.ts. */
const prompting = channel('andamio:prompt')

const ERASE_BELOW = '\u001b[J'
const ERASE_REST = '\u001b[K'
const SHOW_CURSOR = '\u001b[?25h'
const HIDE_CURSOR = '\u001b[?25l'
/** Disables wrapping, so that a row that is too long ends at the edge and rows can be counted. */
const WRAP = '\u001b[?7h'
const NO_WRAP = '\u001b[?7l'
const up = (rows: number) => `\u001b[${rows}A\r`
/** Synchronized output: a terminal that supports it shows no intermediate state. */
const synchronized = (text: string) => `\u001b[?2026h${text}\u001b[?2026l`

/**
 * Between repaints the cursor is in an empty row above the live ones. Everything that is erased is below it, so
 * permanent lines are never touched, however many rows the live lines take, even after the terminal was made narrower.
 * Nothing is painted while a prompt is open.
 */
export function createTerminal(stream: Tty, live: () => readonly string[]): Terminal {
  const pending: string[] = []
  let repaint: NodeJS.Timeout | undefined
  let painted = false
  let finished = false
  let isPrompting = false

  /** Removes the live lines and prints the permanent ones. */
  const takePermanentLines = () => {
    const permanent = pending.length > 0 ? `${pending.splice(0).join('\n')}\n` : ''
    return painted ? `\r${ERASE_BELOW}${permanent}` : permanent
  }
  const paint = () => {
    repaint = undefined
    if (isPrompting) return
    const rows = live().slice(0, Math.max(1, (stream.rows || 24) - 1))
    if (rows.length === 0) return clearLiveLines()
    // Overwrite unchanged rows with themselves instead of erasing them, to avoid flicker.
    const permanent = pending.length > 0 ? takePermanentLines() : ''
    const area = rows.map(row => `\r\n${row}${ERASE_REST}`).join('') + ERASE_BELOW
    painted = true
    stream.write(synchronized(`${permanent}${HIDE_CURSOR}${NO_WRAP}${area}${WRAP}${up(rows.length)}`))
  }
  const clearLiveLines = () => {
    const rest = takePermanentLines() + (painted ? SHOW_CURSOR : '')
    painted = false
    if (rest !== '') stream.write(rest)
  }
  const scheduleRepaint = () => {
    repaint ??= setTimeout(paint, REPAINT_MS)
  }
  const onPrompt = (isOpen: unknown) => {
    isPrompting = isOpen === true
    clearLiveLines()
  }
  prompting.subscribe(onPrompt)
  // Elapsed times change even without events.
  const tick = setInterval(paint, TICK_MS)
  tick.unref()
  // The terminal may have reflowed its rows.
  stream.on('resize', scheduleRepaint)
  process.once('exit', clearLiveLines)

  return {
    print(lines) {
      if (finished) {
        if (lines.length > 0) stream.write(`${lines.join('\n')}\n`)
        return
      }
      pending.push(...lines)
      scheduleRepaint()
    },
    finish() {
      if (finished) return
      finished = true
      clearInterval(tick)
      clearTimeout(repaint)
      prompting.unsubscribe(onPrompt)
      stream.off('resize', scheduleRepaint)
      process.off('exit', clearLiveLines)
      clearLiveLines()
    },
  }
}

interface LiveOptions {
  readonly style: Style
  readonly columns: number
  readonly rows: number
  /** Milliseconds since the epoch. */
  readonly now: number
}

const BAR_WIDTH = 24
const SPARE_ROWS = 4
/** A subject clipped below this width is useless. */
const MIN_WIDTH = 12

/** Returns the hosts of the running plays, and others with an activity. */
export const hostsOf = ({ plays, activities }: Tally): readonly string[] => [
  ...new Set([...[...plays.values()].flatMap(play => play.hosts), ...activities.keys()]),
]

/** Returns the live lines of a run: the current activity of each host, and its duration. */
export function liveLines(tally: Tally, { style, columns, rows, now }: LiveOptions): readonly string[] {
  const hosts = hostsOf(tally)
  const names = [...hosts, ...tally.tasks.keys()]
  if (names.length === 0) return []
  const width = Math.min(20, Math.max(4, ...names.map(name => name.length)))
  const available = columns - 1 - width - 4
  const widthBeside = (time: string) => Math.max(10, available - time.length - 2)
  const line = (name: string, label: string, time: string, quiet: boolean) => {
    const fitting = clip(label, widthBeside(time)).padEnd(available - time.length)
    return `  ${style.bold(clip(name, width).padEnd(width))}  ${quiet ? style.dim(fitting) : fitting}${style.dim(time)}`
  }
  const busy = hosts.filter(host => tally.activityOf(host, now))
  const idle = hosts.filter(host => !busy.includes(host))
  // Hosts keep their order, so they are easy to find; idle ones are dropped only if rows are short.
  const maxRows = Math.max(1, rows - SPARE_ROWS - tally.tasks.size)
  const shown = hosts.length <= maxRows ? hosts : [...busy, ...idle].slice(0, maxRows)

  const lines = [...tally.tasks.values()].map(task =>
    line(task.task, formatProgress(task, style, available), taskDuration(task, now), false),
  )
  let spare = maxRows - shown.length
  for (const host of shown) {
    const activity = tally.activityOf(host, now)
    const count = tally.counts.get(host)
    if (activity === undefined) {
      lines.push(line(host, count ? formatCounts(count, tally.check) : '', '', true))
      continue
    }
    const time = elapsed(activity, now)
    const { label, detail } = activity
    const isTooLong = describeActivity(activity).length > widthBeside(time)
    // The detail (what the wait still needs) matters most, so it gets a spare row.
    if (detail !== undefined && isTooLong && spare-- > 0)
      lines.push(line(host, label, time, false), line('', shortenDetail(detail, widthBeside('')), '', false))
    else
      lines.push(
        line(host, isTooLong ? shortenWait(activity, widthBeside(time)) : describeActivity(activity), time, false),
      )
  }
  if (shown.length < hosts.length) lines.push(style.dim(`  and ${counted(hosts.length - shown.length, 'host')} more`))
  return lines
}

/** Shortens a wait to one row; its detail has priority. */
function shortenWait({ label, detail }: Activity, width: number): string {
  if (detail === undefined) return clip(label, width)
  const left = width - detail.length - 2
  return left < MIN_WIDTH ? shortenDetail(detail, width) : `${clip(label, left)}: ${detail}`
}

/** Shortens a wait's detail. Its first item, the cause, stays whole if possible, or else loses its middle. */
function shortenDetail(detail: string, width: number): string {
  if (detail.length <= width) return detail
  const [cause = '', ...rest] = detail.split('; ')
  const left = width - cause.length - 2
  if (rest.length === 0 || left < -1) return clipMiddle(cause, width)
  return left < MIN_WIDTH ? `${cause}…` : `${cause}; ${clipMiddle(rest.join('; '), left)}`
}

/** `12 s`, `41 s of at most 5 min`; empty in the first second, to avoid flicker. */
function elapsed({ since, limitSeconds }: Activity, now: number): string {
  const seconds = (now - since) / 1000
  if (limitSeconds !== undefined) return `${wholeSeconds(seconds)} of at most ${wholeSeconds(limitSeconds)}`
  return seconds < 1 ? '' : wholeSeconds(seconds)
}

const taskDuration = ({ at, seconds }: Progress, now: number): string =>
  wholeSeconds(seconds + (now - Date.parse(at)) / 1000)

const wholeSeconds = (seconds: number): string =>
  seconds < 10 ? `${Math.max(0, Math.floor(seconds))} s` : duration(seconds)

/** `━━━━━━━━────  61 %  1,204 of 1,932 objects  drivers/net`. */
export function formatProgress({ done, total, unit = '', detail }: Progress, style: Style, available = 80): string {
  const parts: string[] = []
  if (done !== undefined && total !== undefined && total > 0) {
    const share = Math.min(1, Math.max(0, done / total))
    const full = Math.round(share * BAR_WIDTH)
    if (available >= 60) parts.push(style.bar.full.repeat(full) + style.bar.empty.repeat(BAR_WIDTH - full))
    parts.push(`${String(Math.floor(share * 100)).padStart(3)} %`)
    parts.push(`${withThousands(done)} of ${withThousands(total)} ${unit}`.trimEnd())
  } else if (done !== undefined) parts.push(`${withThousands(done)} ${unit}`.trimEnd())
  if (detail) parts.push(oneLine(detail))
  return parts.join('  ')
}
