import { styleText } from 'node:util'
import type { Outcome } from './events.ts'
import { wrap, wrapList } from './text.ts'

type Format = Exclude<Parameters<typeof styleText>[0], readonly unknown[]>

/** Colours and symbols of one stream. Colours are never the only information: every outcome is a word, too. */
export interface Style {
  bold(text: string): string
  dim(text: string): string
  good(text: string): string
  bad(text: string): string
  warn(text: string): string
  outcome(outcome: Outcome, text: string): string
  added(text: string): string
  removed(text: string): string
  hunk(text: string): string
  readonly arrow: string
  readonly dot: string
  readonly rule: string
  /** Left of quoted text. */
  readonly gutter: string
  readonly bar: { readonly full: string; readonly empty: string }
}

const outcomeFormat: Record<Outcome, Format> = {
  ok: 'green',
  assumed: 'dim',
  changed: 'yellow',
  'would-change': 'cyan',
  unknown: 'magenta',
  failed: 'red',
}

/** `styleText` itself handles NO_COLOR, FORCE_COLOR and TERM; a pipe gets plain ASCII in addition. */
export function styleOf(stream: NodeJS.WritableStream, tty: boolean): Style {
  const paint = (format: Format) => (text: string) =>
    // Node does not recognize every stream: a file or a test's stream is plain unless colour is forced.
    text === '' ? '' : styleText(format, text, { stream: stream as NodeJS.WriteStream })
  return {
    bold: paint('bold'),
    dim: paint('dim'),
    good: paint('green'),
    bad: paint('red'),
    warn: paint('yellow'),
    outcome: (outcome, text) => paint(outcomeFormat[outcome])(text),
    added: paint('green'),
    removed: paint('red'),
    hunk: paint('cyan'),
    ...(tty
      ? { arrow: '→', dot: '·', rule: '─', gutter: '│', bar: { full: '━', empty: '─' } }
      : { arrow: '->', dot: '-', rule: '*', gutter: '|', bar: { full: '#', empty: '.' } }),
  }
}

/** Width of the longest status at the beginning of a line: `would change`. */
export const STATUS_WIDTH = 12
export const INDENT = '  '
/** Column of the text after the status, and of its continuation lines. */
export const HANGING_INDENT = INDENT.length + STATUS_WIDTH + 2
export const NARROW_INDENT = 4
/** Lists are unreadable in less width than this. */
const MIN_WIDTH = 28
/** Details that grow with the lab are cut to this many lines without `--verbose`. */
const DETAIL_LINES = 3

interface Line {
  readonly word: string
  readonly paint: (text: string) => string
  /** One or several hosts. */
  readonly label: string
  readonly what: string
  readonly details: readonly string[]
}

interface Layout {
  readonly style: Style
  readonly columns: number
  /** Width of the column of labels. */
  readonly labels: number
  readonly verbose: boolean
}

/**
 * Returns one line if everything fits. Otherwise the details follow on their own lines, and if necessary the subject,
 * too, below its host. Lines are never longer than the terminal, which would break them within a name.
 */
export function layOut({ word, paint, label, what, details }: Line, layout: Layout): readonly string[] {
  const { style, columns } = layout
  const start = (text: string) => `${INDENT}${paint(word.padEnd(STATUS_WIDTH))}  ${text}`
  const list = details.filter(detail => detail !== '')
  const subjectColumn = HANGING_INDENT + Math.max(label.length, layout.labels) + 2
  const all = list.join(', ')
  const labelled = label.padEnd(layout.labels)
  if (subjectColumn + what.length + (all === '' ? 0 : 2 + all.length) <= columns)
    return [start(`${labelled}  ${what}${all === '' ? '' : `  ${style.dim(all)}`}`)]
  if (subjectColumn + what.length <= columns) {
    return [start(`${labelled}  ${what}`), ...detailLines(list, indentFor(list, columns), layout)]
  }
  const names = wrap(label, columns - HANGING_INDENT)
  const indent = indentFor([what], columns)
  return [
    ...names.map((line, i) => (i === 0 ? start(line) : `${' '.repeat(HANGING_INDENT)}${line}`)),
    ...wrap(what, columns - indent).map(line => `${' '.repeat(indent)}${line}`),
    ...detailLines(list, indentFor([what, ...list], columns), layout),
  ]
}

function detailLines(list: readonly string[], indent: number, { style, columns, verbose }: Layout): readonly string[] {
  if (list.length === 0) return []
  const lines = wrapList(list, columns - indent)
  const shown =
    verbose || lines.length <= DETAIL_LINES ? lines : [...lines.slice(0, DETAIL_LINES - 1), '... (all with --verbose)']
  return shown.map(line => `${' '.repeat(indent)}${style.dim(line)}`)
}

/** Returns the indentation for all lines of a run; a smaller one if a word would not fit or space is short. */
export function indentFor(texts: readonly string[], columns: number): number {
  const longest = Math.max(MIN_WIDTH, ...texts.flatMap(text => text.split(' ')).map(word => word.length + 1))
  return columns - HANGING_INDENT >= longest ? HANGING_INDENT : NARROW_INDENT
}

/** `PLAY [Join the workers] ────────── 9 of 14`, up to the width of the terminal, within a limit. */
export function heading(
  text: string,
  { style, columns }: { style: Style; columns: () => number },
  counter = '',
): string {
  const [last = '', ...before] = wrap(text, columns()).reverse()
  const freeWidth = Math.min(columns(), 100) - last.length - 1
  // If space is short, drop the rule.
  const suffix = counter !== '' && counter.length <= freeWidth ? counter : ''
  const rule = style.rule.repeat(Math.max(0, suffix === '' ? freeWidth : freeWidth - suffix.length - 1))
  const rest = [rule, suffix].filter(part => part !== '').join(' ')
  const line = rest === '' ? style.bold(last) : `${style.bold(last)} ${style.dim(rest)}`
  return [...before.reverse().map(style.bold), line].join('\n')
}
