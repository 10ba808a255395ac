import { wrapped } from './arguments.mjs'
import type { ClientEvent, ListedFile, Reporter, Tally } from './events.ts'
import type { Problem } from './problem.ts'
import { counted, fitted, shownDate, shownSize, shownTime, visible, widthOf } from './words.ts'

/** An output stream for lines. */
export interface Stream {
  readonly isTTY?: boolean | undefined
  readonly columns?: number | undefined
  write(text: string): unknown
}

interface PeopleOptions {
  /** Results. */
  readonly out: Stream
  /** Everything else. */
  readonly err: Stream
  /** Stream for the line about the connection. */
  readonly connection?: 'out' | 'err'
  ask?(question: string, signal: AbortSignal): Promise<string>
  /** Whether no command is running. */
  idle?(): boolean
}

/** Up to this many files, each one is reported. */
const toldSingly = 20
const repaint = 100

/** Text output for people: results to one stream, progress and problems to the other. */
export function forPeople({ out, err, connection, ask, idle }: PeopleOptions): Reporter {
  let erase: (() => unknown) | undefined
  let held = false
  let told: { files: number; failures: number } = { files: 0, failures: 0 }
  /** Output that waits until a question is answered. */
  const later: (() => void)[] = []
  const line = (stream: Stream, text: string): void => {
    if (held) {
      later.push(() => line(stream, text))
      return
    }
    erase?.()
    stream.write(`${text}\n`)
  }
  /** Wraps text to the terminal's width. File listings bypass this. */
  const say = (stream: Stream, text: string): void =>
    line(stream, (stream.isTTY && stream.columns ? wrapped(text, stream.columns, widthOf) : [text]).join('\n'))
  const problem = (what: Problem, place?: string): void =>
    say(err, `error: ${place === undefined ? '' : `${place}: `}${visible(what.message)}. ${visible(what.next)}`)
  const ended = (event: ClientEvent & { type: 'transfer.end' }): void => {
    if (event.outcome === 'failed') {
      if (++told.failures <= toldSingly) problem(event.problem, event.place)
    } else if (told.files <= toldSingly) say(out, sentence(event))
  }
  const tell = (event: ClientEvent): void => {
    if (event.type === 'connected' && connection !== undefined) say(connection === 'out' ? out : err, connected(event))
    else if (event.type === 'lost') say(err, lost(event, idle?.() === true))
    else if (event.type === 'listed')
      for (const text of listing(event.files, out.isTTY === true, event.where)) line(out, text)
    else if (event.type === 'transfers.begin') told = { files: event.files, failures: 0 }
    else if (event.type === 'transfer.end') ended(event)
    else if (event.type === 'transfers.end') for (const text of summary(event.tally)) say(out, text)
    else if (event.type === 'problem') problem(event.problem, event.place)
    else if (event.type === 'note') say(out, event.text)
  }
  const watch = (tally: Tally): (() => void) => {
    if (!err.isTTY) return () => undefined
    const rate = new Rate()
    erase = () => err.write('\r\x1b[K')
    const paint = (): void => {
      if (held) return
      // Without wrapping, a character that is wider than expected does no harm. Leaves room for the terminal's own ^C.
      const text = progressLine(tally, rate.mark(performance.now(), tally.moved), (err.columns || 80) - 3)
      err.write(`\r\x1b[?7l${text}\x1b[K\x1b[?7h`)
    }
    const timer = setInterval(paint, repaint)
    return () => {
      clearInterval(timer)
      erase?.()
      erase = undefined
    }
  }
  if (ask === undefined) return { tell, watch }
  const answered = async (question: string, signal: AbortSignal): Promise<string> => {
    held = true
    erase?.()
    try {
      return await ask(question, signal)
    } finally {
      held = false
      for (const say of later.splice(0)) say()
    }
  }
  return { tell, watch, ask: answered }
}

function connected({ node, server, plainText }: ClientEvent & { type: 'connected' }): string {
  const how = plainText ? ' in plain text: whoever is on the way can read all of it' : ''
  return `Connected to ${node}, served by ${visible(server)}${how}.`
}

function lost({ server, why }: ClientEvent & { type: 'lost' }, idle: boolean): string {
  return `The connection to ${visible(server)} was lost: ${visible(why)}.${idle ? ' The next command connects again.' : ''}`
}

function sentence(event: ClientEvent & { type: 'transfer.end'; outcome: 'done' | 'same' }): string {
  const { direction, name, outcome, size, seconds, resumed } = event
  if (outcome === 'same') return `${visible(name)} is here already, the same to the byte.`
  const rate =
    seconds > 1 && size > 2 ** 20 ? `, ${shownTime(seconds)}, ${shownSize((size - resumed) / seconds)}/s` : ''
  const from = resumed > 0 ? `, ${shownSize(resumed)} of it earlier` : ''
  return `${direction === 'upload' ? 'Uploaded' : 'Downloaded'} ${visible(name)} (${shownSize(size)}${from}${rate}).`
}

function* summary(tally: Tally): Generator<string> {
  const { direction, files, done, same, failed, untried, moved, began } = tally
  if (files === 1 || (files <= toldSingly && untried === 0)) return
  const seconds = (performance.now() - began) / 1000
  const parts = [
    `${direction === 'upload' ? 'Uploaded' : 'Downloaded'} ${counted(done, 'file')} (${shownSize(moved)} in ${shownTime(seconds)})`,
    ...(same > 0 ? [`${same.toLocaleString('en')} the same already`] : []),
    ...(failed > 0 ? [`${failed.toLocaleString('en')} failed`] : []),
    ...(untried > 0 ? [`${untried.toLocaleString('en')} not finished`] : []),
  ]
  yield `${parts.join(', ')}.`
}

function* listing(files: readonly ListedFile[], table: boolean, where: 'here' | 'remote'): Generator<string> {
  const shown = (file: ListedFile): string => visible(file.name) + (file.size === undefined ? '/' : '')
  if (!table) {
    for (const file of files) yield shown(file)
    return
  }
  const sizes = files.map(({ size }) => (size === undefined ? '' : shownSize(size)))
  const widest = Math.max(0, ...sizes.map(size => size.length))
  for (const [index, file] of files.entries())
    yield `${(sizes[index] ?? '').padStart(widest)}  ${shownDate(file.modified)}  ${shown(file)}`
  const bytes = files.reduce((sum, { size }) => sum + (size ?? 0), 0)
  const place = where === 'here' ? 'here' : 'on the server'
  const plain = files.filter(({ size }) => size !== undefined).length
  const folders = plain < files.length ? ` and ${counted(files.length - plain, 'folder')}` : ''
  yield files.length === 0 ? `No files ${place}.` : `${counted(plain, 'file')}${folders} ${place}, ${shownSize(bytes)}`
}

const everySecond = 1_000

/** JSON output, one object per line; messages for people go to `people`. */
export function asJson(out: Stream, people: Reporter): Reporter & { end(exit: number): void } {
  let lines = ''
  /** Writes lines in batches: a system call for each of thousands of lines would take longer than the files. */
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
  const tell = (event: ClientEvent): void => {
    for (const each of flat(event)) write({ ...each, at: at() })
    if (event.type === 'problem' || event.type === 'lost') people.tell(event)
    else if (event.type === 'transfer.end' && event.outcome === 'failed') people.tell(event)
  }
  const watch = (tally: Tally): (() => void) => {
    const unwatch = people.watch(tally)
    const timer = setInterval(() => write({ type: 'transfers.progress', ...figures(tally), at: at() }), everySecond)
    return () => {
      clearInterval(timer)
      unwatch()
    }
  }
  const ask = people.ask === undefined ? {} : { ask: people.ask }
  return {
    tell,
    watch,
    ...ask,
    end: exit => {
      write({ type: 'run.end', exit, at: at() })
      flush()
    },
  }
}

function flat(event: ClientEvent): object[] {
  if (event.type === 'listed') {
    const { where, files } = event
    return [
      ...files.map(({ name, size, modified }) => ({ type: 'file', where, name, size, modified: Math.round(modified) })),
      { type: 'listed', where, files: files.length },
    ]
  }
  if (event.type === 'transfers.end') return [{ type: event.type, ...figures(event.tally) }]
  if ('problem' in event) return [{ ...event, problem: readable(event.problem) }]
  return [event]
}

const readable = ({ message, next, exit, errorCode }: Problem) => ({ message, next, exit, errorCode })

const figures = ({ direction, files, done, same, failed, untried, moved, resumed, expected, began }: Tally) => {
  const seconds = Math.round(performance.now() - began) / 1000
  return { direction, files, done, same, failed, untried, moved, resumed, expected, seconds }
}

/** Period for the transfer rate, and the minimum before one is shown. */
const window = 4_000
const least = 1_000
const widestBar = 40
const leastBar = 8

/** Recent bytes per second; undefined at first. Ignores the time before the first byte. */
export class Rate {
  #marks: { readonly at: number; readonly bytes: number }[] = []

  mark(at: number, bytes: number): number | undefined {
    if (bytes === 0) this.#marks = []
    this.#marks.push({ at, bytes })
    while (this.#marks.length > 2 && at - (this.#marks[0]?.at ?? at) > window) this.#marks.shift()
    const first = this.#marks[0]
    const passed = at - (first?.at ?? at)
    return passed < least ? undefined : ((bytes - (first?.bytes ?? bytes)) / passed) * 1000
  }
}

/** Progress line of at most `columns`: file, bytes transferred, rate (bytes per second) and remaining time. */
export function progressLine(tally: Tally, rate: number | undefined, columns: number): string {
  const there = tally.moved + tally.resumed
  const expected = Math.max(tally.expected, there)
  const part = expected === 0 ? 0 : there / expected
  const figures = [
    tally.expected === 0 ? shownSize(there) : `${shownSize(there)} of ${shownSize(expected)}`,
    ...(rate === undefined ? [] : [rate > 0 ? `${shownSize(rate)}/s` : 'waiting']),
    ...(rate && tally.expected > 0 ? [`${shownTime((expected - there) / rate)} left`] : []),
  ].join('  ')
  const what = subject(tally)
  const percent = tally.expected === 0 ? '' : `${String(Math.floor(part * 100)).padStart(3)}%  `
  const room = columns - percent.length - figures.length - 2
  const label = fitted(what, Math.max(8, Math.min(widthOf(what), room - leastBar - 4)))
  const bar = Math.min(widestBar, room - widthOf(label) - 4)
  const drawn = tally.expected > 0 && bar >= leastBar ? `[${drawing(part, bar)}]  ` : ''
  return fitted(`${label}  ${drawn}${percent}${figures}`, columns)
}

function subject({ files, done, same, failed, name }: Tally): string {
  const current = visible(name)
  return files === 1 ? current : `${done + same + failed} of ${files} files  ${current}`
}

function drawing(part: number, width: number): string {
  const full = Math.min(width, Math.floor(part * width))
  return '#'.repeat(full) + (full < width ? '>' : '') + '.'.repeat(Math.max(0, width - full - 1))
}
