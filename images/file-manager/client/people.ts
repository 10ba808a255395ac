import { wrapped } from './arguments.mjs'
import type { ClientEvent, ListedFile, Reporter, TransferStats } from './events.ts'
import type { Problem } from './problem.ts'
import { escapeControls, formatDate, formatDuration, formatSize, pluralize, truncateMiddle, widthOf } from './words.ts'

/** An output stream for lines. */
export interface Stream {
  readonly isTTY?: boolean | undefined
  readonly columns?: number | undefined
  write(text: string): unknown
}

interface TextReporterOptions {
  /** Results. */
  readonly out: Stream
  /** Everything else. */
  readonly err: Stream
  /** Stream for the "Connected to" line. */
  readonly connection?: 'out' | 'err'
  ask?(question: string, signal: AbortSignal): Promise<string>
  /** Whether no command is running. */
  idle?(): boolean
}

/** Up to this many files, each one is reported. */
const maxReportedFiles = 20
const repaintIntervalMs = 100

/** Text output for people: results to one stream, progress and problems to the other. */
export function createTextReporter({ out, err, connection, ask, idle }: TextReporterOptions): Reporter {
  let erase: (() => unknown) | undefined
  let isPrompting = false
  let counts: { files: number; failures: number } = { files: 0, failures: 0 }
  /** Output that waits until a question is answered. */
  const deferred: (() => void)[] = []
  const line = (stream: Stream, text: string): void => {
    if (isPrompting) {
      deferred.push(() => line(stream, text))
      return
    }
    erase?.()
    stream.write(`${text}\n`)
  }
  /** Wraps text to the terminal's width. File listings bypass this. */
  const print = (stream: Stream, text: string): void =>
    line(stream, (stream.isTTY && stream.columns ? wrapped(text, stream.columns, widthOf) : [text]).join('\n'))
  const problem = (what: Problem, place?: string): void =>
    print(
      err,
      `error: ${place === undefined ? '' : `${place}: `}${escapeControls(what.message)}. ${escapeControls(what.next)}`,
    )
  const ended = (event: ClientEvent & { type: 'transfer.end' }): void => {
    if (event.outcome === 'failed') {
      if (++counts.failures <= maxReportedFiles) problem(event.problem, event.place)
    } else if (counts.files <= maxReportedFiles) print(out, formatTransfer(event))
  }
  const emit = (event: ClientEvent): void => {
    if (event.type === 'connected' && connection !== undefined)
      print(connection === 'out' ? out : err, formatConnected(event))
    else if (event.type === 'lost') print(err, formatLost(event, idle?.() === true))
    else if (event.type === 'listed')
      for (const text of listing(event.files, out.isTTY === true, event.where)) line(out, text)
    else if (event.type === 'transfers.begin') counts = { files: event.files, failures: 0 }
    else if (event.type === 'transfer.end') ended(event)
    else if (event.type === 'transfers.end') for (const text of summary(event.tally)) print(out, text)
    else if (event.type === 'problem') problem(event.problem, event.place)
    else if (event.type === 'note') print(out, event.text)
  }
  const watch = (tally: TransferStats): (() => void) => {
    if (!err.isTTY) return () => undefined
    const rate = new Rate()
    erase = () => err.write('\r\x1b[K')
    const paint = (): void => {
      if (isPrompting) return
      // Without wrapping, a character that is wider than expected does no harm. Leaves room for the terminal's own ^C.
      const text = progressLine(tally, rate.mark(performance.now(), tally.moved), (err.columns || 80) - 3)
      err.write(`\r\x1b[?7l${text}\x1b[K\x1b[?7h`)
    }
    const timer = setInterval(paint, repaintIntervalMs)
    return () => {
      clearInterval(timer)
      erase?.()
      erase = undefined
    }
  }
  if (ask === undefined) return { emit, watch }
  const promptUser = async (question: string, signal: AbortSignal): Promise<string> => {
    isPrompting = true
    erase?.()
    try {
      return await ask(question, signal)
    } finally {
      isPrompting = false
      for (const print of deferred.splice(0)) print()
    }
  }
  return { emit, watch, ask: promptUser }
}

function formatConnected({ node, server, plainText }: ClientEvent & { type: 'connected' }): string {
  const how = plainText ? ' in plain text: anyone on the network path can read the traffic' : ''
  return `Connected to ${node}, served by ${escapeControls(server)}${how}.`
}

function formatLost({ server, why }: ClientEvent & { type: 'lost' }, idle: boolean): string {
  return `The connection to ${escapeControls(server)} was lost: ${escapeControls(why)}.${idle ? ' The next command connects again.' : ''}`
}

function formatTransfer(event: ClientEvent & { type: 'transfer.end'; outcome: 'done' | 'same' }): string {
  const { direction, name, outcome, size, seconds, resumed } = event
  if (outcome === 'same') return `${escapeControls(name)} already exists locally and is identical.`
  const rate =
    seconds > 1 && size > 2 ** 20 ? `, ${formatDuration(seconds)}, ${formatSize((size - resumed) / seconds)}/s` : ''
  const from = resumed > 0 ? `, ${formatSize(resumed)} from an earlier attempt` : ''
  return `${direction === 'upload' ? 'Uploaded' : 'Downloaded'} ${escapeControls(name)} (${formatSize(size)}${from}${rate}).`
}

function* summary(tally: TransferStats): Generator<string> {
  const { direction, files, done, same, failed, untried, moved, began } = tally
  if (files === 1 || (files <= maxReportedFiles && untried === 0)) return
  const seconds = (performance.now() - began) / 1000
  const parts = [
    `${direction === 'upload' ? 'Uploaded' : 'Downloaded'} ${pluralize(done, 'file')} (${formatSize(moved)} in ${formatDuration(seconds)})`,
    ...(same > 0 ? [`${same.toLocaleString('en')} already identical`] : []),
    ...(failed > 0 ? [`${failed.toLocaleString('en')} failed`] : []),
    ...(untried > 0 ? [`${untried.toLocaleString('en')} not finished`] : []),
  ]
  yield `${parts.join(', ')}.`
}

function* listing(files: readonly ListedFile[], table: boolean, where: 'here' | 'remote'): Generator<string> {
  const shown = (file: ListedFile): string => escapeControls(file.name) + (file.size === undefined ? '/' : '')
  if (!table) {
    for (const file of files) yield shown(file)
    return
  }
  const sizes = files.map(({ size }) => (size === undefined ? '' : formatSize(size)))
  const widest = sizes.reduce((width, size) => Math.max(width, size.length), 0)
  for (const [index, file] of files.entries())
    yield `${(sizes[index] ?? '').padStart(widest)}  ${formatDate(file.modified)}  ${shown(file)}`
  const bytes = files.reduce((sum, { size }) => sum + (size ?? 0), 0)
  const place = where === 'here' ? 'here' : 'on the server'
  const fileCount = files.filter(({ size }) => size !== undefined).length
  const folders = fileCount < files.length ? ` and ${pluralize(files.length - fileCount, 'folder')}` : ''
  yield files.length === 0
    ? `No files ${place}.`
    : `${pluralize(fileCount, 'file')}${folders} ${place}, ${formatSize(bytes)}`
}

const progressIntervalMs = 1_000

/** JSON output, one object per line; messages for people go to `textReporter`. */
export function createJsonReporter(out: Stream, textReporter: Reporter): Reporter & { end(exit: number): void } {
  let lines = ''
  /** Writes lines in batches: a system call for each of thousands of lines would take longer than the transfers. */
  const flush = (): void => {
    if (lines !== '') out.write(lines)
    lines = ''
  }
  const write = (event: object): void => {
    if (lines === '') process.nextTick(flush)
    lines += `${JSON.stringify(event)}\n`
  }
  let [when, shown] = [0, '']
  const at = (): string => {
    const now = Date.now()
    if (now !== when) [when, shown] = [now, new Date(now).toISOString()]
    return shown
  }
  const emit = (event: ClientEvent): void => {
    for (const each of toJsonEvents(event)) write({ ...each, at: at() })
    if (event.type === 'problem' || event.type === 'lost') textReporter.emit(event)
    else if (event.type === 'transfer.end' && event.outcome === 'failed') textReporter.emit(event)
  }
  const watch = (tally: TransferStats): (() => void) => {
    const unwatch = textReporter.watch(tally)
    const timer = setInterval(
      () => write({ type: 'transfers.progress', ...statistics(tally), at: at() }),
      progressIntervalMs,
    )
    return () => {
      clearInterval(timer)
      unwatch()
    }
  }
  const ask = textReporter.ask === undefined ? {} : { ask: textReporter.ask }
  return {
    emit,
    watch,
    ...ask,
    end: exit => {
      write({ type: 'run.end', exit, at: at() })
      flush()
    },
  }
}

function toJsonEvents(event: ClientEvent): object[] {
  if (event.type === 'listed') {
    const { where, files } = event
    return [
      ...files.map(({ name, size, modified }) => ({ type: 'file', where, name, size, modified: Math.round(modified) })),
      { type: 'listed', where, files: files.length },
    ]
  }
  if (event.type === 'transfers.end') return [{ type: event.type, ...statistics(event.tally) }]
  if ('problem' in event) return [{ ...event, problem: serializeProblem(event.problem) }]
  return [event]
}

const serializeProblem = ({ message, next, exit, errorCode }: Problem) => ({ message, next, exit, errorCode })

const statistics = ({
  direction,
  files,
  done,
  same,
  failed,
  untried,
  moved,
  resumed,
  expected,
  began,
}: TransferStats) => {
  const seconds = Math.round(performance.now() - began) / 1000
  return { direction, files, done, same, failed, untried, moved, resumed, expected, seconds }
}

/** Period for the transfer rate, and the minimum before one is shown. */
const rateWindowMs = 4_000
const minRateWindowMs = 1_000
const maxBarWidth = 40
const minBarWidth = 8

/** Recent bytes per second; undefined at first. Ignores the time before the first byte. */
export class Rate {
  #marks: { readonly at: number; readonly bytes: number }[] = []

  mark(at: number, bytes: number): number | undefined {
    if (bytes === 0) this.#marks = []
    this.#marks.push({ at, bytes })
    while (this.#marks.length > 2 && at - (this.#marks[0]?.at ?? at) > rateWindowMs) this.#marks.shift()
    const first = this.#marks[0]
    const elapsed = at - (first?.at ?? at)
    return elapsed < minRateWindowMs ? undefined : ((bytes - (first?.bytes ?? bytes)) / elapsed) * 1000
  }
}

/** Progress line of at most `columns`: file, bytes transferred, rate (bytes per second) and remaining time. */
export function progressLine(tally: TransferStats, rate: number | undefined, columns: number): string {
  const transferred = tally.moved + tally.resumed
  const expected = Math.max(tally.expected, transferred)
  const fraction = expected === 0 ? 0 : transferred / expected
  const statistics = [
    tally.expected === 0 ? formatSize(transferred) : `${formatSize(transferred)} of ${formatSize(expected)}`,
    ...(rate === undefined ? [] : [rate > 0 ? `${formatSize(rate)}/s` : 'waiting']),
    ...(rate && tally.expected > 0 ? [`${formatDuration((expected - transferred) / rate)} left`] : []),
  ].join('  ')
  const what = subject(tally)
  const percent = tally.expected === 0 ? '' : `${String(Math.floor(fraction * 100)).padStart(3)}%  `
  const room = columns - percent.length - statistics.length - 2
  const label = truncateMiddle(what, Math.max(8, Math.min(widthOf(what), room - minBarWidth - 4)))
  const bar = Math.min(maxBarWidth, room - widthOf(label) - 4)
  const drawn = tally.expected > 0 && bar >= minBarWidth ? `[${drawBar(fraction, bar)}]  ` : ''
  return truncateMiddle(`${label}  ${drawn}${percent}${statistics}`, columns)
}

function subject({ files, done, same, failed, name }: TransferStats): string {
  const current = escapeControls(name)
  return files === 1 ? current : `${done + same + failed} of ${files} files  ${current}`
}

function drawBar(fraction: number, width: number): string {
  const full = Math.min(width, Math.floor(fraction * width))
  return '#'.repeat(full) + (full < width ? '>' : '') + '.'.repeat(Math.max(0, width - full - 1))
}
