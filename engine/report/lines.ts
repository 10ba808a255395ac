import type { Change, CheckEnd, Event, HostLoss, Notice, Progress } from './events.ts'
import { formatTimes, type HostLine } from './host-lines.ts'
import {
  HANGING_INDENT,
  heading,
  INDENT,
  indentFor,
  layOut,
  NARROW_INDENT,
  STATUS_WIDTH,
  type Style,
} from './layout.ts'
import { listLossesByHost } from './losses.ts'
import { resolveDocPaths } from './manuals.mjs'
import { formatCounts, resultOf } from './tally.ts'
import { counted, duration, formatNameRanges, labelLab, maskHostName, oneLine, wrap } from './text.ts'

export interface LineOptions {
  readonly style: Style
  readonly columns: () => number
  readonly verbose: boolean
  readonly diff: boolean
}

/** Maximum width of the column of labels; a longer label has its own line if the rest does not fit beside it. */
const WIDEST_LABEL = 20

/** Formats the permanent lines of a run: headings, changes, hosts that are ready, checks. */
export class LineFormatter {
  readonly #options: LineOptions
  #hosts: readonly string[] = []
  #labelWidth = 4
  #isNumbered = false
  /** An empty line comes before the first heading, and after the long lines of checks. */
  #needsGap = true
  /** Plays in the order of their first heading. */
  #plays: readonly string[] = []
  /**
   * Differences already shown, with their resource and host: many hosts often have the same ones, and many files the
   * same content.
   */
  readonly #shown = new Map<string, { readonly id: string; readonly label: string }>()

  constructor(options: LineOptions) {
    this.#options = options
  }

  start({
    playbook,
    lab,
    inventory,
    check,
    hosts,
    plays = [],
  }: Extract<Event, { type: 'run.start' }>): readonly string[] {
    const { style, columns } = this.#options
    this.#hosts = hosts
    this.#isNumbered = plays.length > 1
    this.#widenLabels(hosts)
    const parts = [labelLab(lab), inventory, counted(hosts.length, 'host')]
    if (check) parts.push('check only: nothing is changed')
    const [first = '', ...rest] = wrapParts(parts, columns() - playbook.length - 2, style)
    const indent = ' '.repeat(playbook.length + 2)
    return [`${style.bold(playbook)}  ${style.dim(first)}`, ...rest.map(line => `${indent}${style.dim(line)}`)]
  }

  /** Each heading resets the column of labels, so that one long list of hosts does not indent all others. */
  heading(plays: readonly string[], remark = ''): readonly string[] {
    this.#labelWidth = 4
    this.#widenLabels(this.#hosts)
    const { verbose, diff } = this.#options
    const gap = verbose || diff || this.#needsGap ? [''] : []
    this.#needsGap = false
    const text = `PLAY [${plays.map(oneLine).join(' | ')}] ${remark}`.trimEnd()
    return [...gap, heading(text, this.#options, this.#numberPlays(plays))]
  }

  /** `7`, or `5, 6`. There is no total: which plays have something to report is known only at the end. */
  #numberPlays(plays: readonly string[]): string {
    this.#plays = [...new Set([...this.#plays, ...plays])]
    return this.#isNumbered ? plays.map(play => this.#plays.indexOf(play) + 1).join(', ') : ''
  }

  /** Returns the summary of a play. `play` is given only if other plays share its heading. */
  playEnd(counts: Parameters<typeof formatCounts>, play: string | undefined, seconds: number): readonly string[] {
    const { style, columns } = this.#options
    const parts = [`${play === undefined ? '' : `${oneLine(play)}: `}${formatCounts(...counts)}`, duration(seconds)]
    return wrapParts(parts, columns() - INDENT.length, style).map(line => `${INDENT}${style.dim(line)}`)
  }

  /** Formats groups of identical host lines; each group is printed once. */
  groups(groups: readonly (readonly HostLine[])[]): readonly string[] {
    const ordered = groups.map(group => group.toSorted((a, b) => this.#rank(a.host) - this.#rank(b.host)))
    this.#widenLabels(ordered.map(labelOf))
    return ordered.flatMap(group => this.#group(group))
  }

  #group(group: readonly HostLine[]): readonly string[] {
    const [first] = group
    if (!first) return []
    const { diff } = this.#options
    const same = (texts: readonly string[]) => texts.every(text => text === texts[0])
    const shared = (read: (hostLine: HostLine) => string) =>
      same(group.map(read)) ? read(first) : maskHostName(read(first), first.host)
    const details = first.details.map((_, i) => shared(hostLine => hostLine.details[i] ?? ''))
    const label = labelOf(group)
    const line = { word: first.word, paint: first.paint, label, what: shared(hostLine => hostLine.what) }
    const lines = this.#layOut({ ...line, details: [...details, formatTimes(group)] })
    const word = first.word === 'changed' ? 'deleted' : 'would delete'
    const deletions = first.changes
      .filter(({ deletes }) => deletes)
      .flatMap(({ attribute }) => this.#layOut({ ...line, word, what: attribute, details: [] }))
    return [...lines, ...deletions, ...(diff ? this.#differences(first, label) : []), ...this.#output(first)]
  }

  #output({ output }: HostLine): readonly string[] {
    const { style, columns } = this.#options
    const start = ' '.repeat(HANGING_INDENT) + style.dim(style.gutter)
    return output === '' ? [] : wrap(output, columns() - HANGING_INDENT - 2).map(line => `${start} ${line}`.trimEnd())
  }

  #differences({ changes, id }: HostLine, label: string): readonly string[] {
    const { style, columns, verbose } = this.#options
    const indent = ' '.repeat(HANGING_INDENT)
    return changes.flatMap(change => {
      const same = this.#sameAs(change, id, label)
      const lines =
        same === undefined
          ? formatDiff(change, id, { style, verbose, width: columns() - indent.length })
          : [style.dim(`${style.gutter} the same as ${same}`)]
      return lines.map(line => `${indent}${line}`)
    })
  }

  #sameAs({ text }: Change, id: string, label: string): string | undefined {
    if (text === undefined) return undefined
    const key = diffKey(text, id)
    const before = this.#shown.get(key)
    if (before === undefined) this.#shown.set(key, { id, label })
    return before && `${before.id === id ? '' : `${before.id} `}on ${before.label}`
  }

  /** Reports the start of a task in verbose piped output, which has no live progress lines. */
  taskStart({ task, detail }: Progress): readonly string[] {
    return this.#layOut({
      word: 'started',
      paint: this.#options.style.dim,
      label: oneLine(task),
      what: detail ? oneLine(detail) : '',
      details: [],
    }).map(line => line.trimEnd())
  }

  progress({ task, detail, ended, seconds }: Progress): readonly string[] {
    const { style } = this.#options
    if (!ended) return []
    const paint = ended === 'ok' ? style.good : style.bad
    const what = [detail ? oneLine(detail) : '', duration(seconds)].filter(part => part !== '').join(` ${style.dot} `)
    return this.#layOut({ word: ended === 'ok' ? 'done' : 'failed', paint, label: oneLine(task), what, details: [] })
  }

  check(event: CheckEnd): readonly string[] {
    const { id, title, saw, next } = event
    const { style, columns } = this.#options
    this.#widenLabels([id])
    this.#needsGap = true
    const word = resultOf(event)
    const paint = { passed: style.good, failed: style.bad, skipped: style.dim }[word]
    const result = this.#layOut({ word, paint, label: id, what: oneLine(title), details: [oneLine(saw)] })
    if (next === undefined) return result
    // Never shortened, because it may be a command.
    const advice = `next: ${resolveDocPaths(next)}`
    const indent = indentFor([advice], columns())
    return [...result, ...wrap(advice, columns() - indent).map(line => ' '.repeat(indent) + line)]
  }

  losses(losses: readonly HostLoss[]): readonly string[] {
    const groups = listLossesByHost(losses)
    this.#widenLabels(groups.map(({ host }) => host))
    const line = { word: 'destroying', paint: this.#options.style.bad, details: [] }
    return groups.flatMap(loss => this.#layOut({ ...line, label: loss.host, what: loss.text }))
  }

  notice({ level, text: written, shown, finding }: Notice): readonly string[] {
    const { style, columns } = this.#options
    const text = level === 'warning' ? resolveDocPaths(written) : written
    // Tables use the whole width.
    if (shown) return wrap(text, columns() - INDENT.length).map(line => INDENT + line)
    const usual = level === 'warning' ? style.warn : style.dim
    const [word, paint] = finding === 'will-not-work' ? ['will not work', style.bad] : [level, usual]
    if (indentFor([text], columns()) === HANGING_INDENT)
      return wrap(text, columns() - HANGING_INDENT).map(
        (line, i) =>
          `${INDENT}${paint((i === 0 ? word : '').padEnd(STATUS_WIDTH))}${i === 0 && word.length > STATUS_WIDTH ? ' ' : '  '}${line}`,
      )
    const [first = '', ...rest] = wrap(`${word}  ${text}`, columns() - NARROW_INDENT)
    return [`${INDENT}${paint(word)}${first.slice(word.length)}`, ...rest.map(line => ' '.repeat(NARROW_INDENT) + line)]
  }

  #layOut(line: Parameters<typeof layOut>[0]): readonly string[] {
    const { style, columns, verbose } = this.#options
    return layOut(line, { style, columns: columns(), labels: this.#labelWidth, verbose })
  }

  #widenLabels(labels: readonly string[]): void {
    const widths = labels.map(label => label.length).filter(width => width <= WIDEST_LABEL)
    this.#labelWidth = Math.max(this.#labelWidth, ...widths)
  }

  /** The host's place in the inventory; targets that are not hosts come first. */
  #rank(host: string): number {
    return this.#hosts.indexOf(host)
  }
}

const labelOf = (group: readonly HostLine[]): string => formatNameRanges(group.map(({ host }) => host))

/** `lab demo · 4 hosts`, broken between its parts. */
export function wrapParts(parts: readonly string[], width: number, { dot }: Style): readonly string[] {
  const lines: string[] = []
  for (const part of parts) {
    const longer = `${lines.at(-1)} ${dot} ${part}`
    if (lines.length > 0 && longer.length <= width) lines[lines.length - 1] = longer
    else lines.push(part)
  }
  return lines
}

/** Limit for one text; more only with `--verbose`. */
const MAX_DIFF_LINES = 120
/** A diff of up to this many lines is repeated, because a reference to it would save no space. */
const SHORT_DIFF_LINES = 3
const MIN_WIDTH = 30
/** Indentation of continuation lines: deeper than the diff's marker, to distinguish them from the next line. */
const CONTINUATION_INDENT = '     '

export interface DiffDisplay {
  readonly style: Style
  /** Number of columns for one line. */
  readonly width: number
  readonly verbose: boolean
}

/** Returns the differences inside one change's text, with a bar at the left, or the reason why they are not shown. */
export function formatDiff(change: Change, id: string, display: DiffDisplay): readonly string[] {
  const { style, verbose } = display
  const bar = style.dim(style.gutter)
  if (change.noText !== undefined)
    return [`${bar} ${style.dim(`content not shown: ${change.noText}${formatHashes(change, style.arrow)}`)}`]
  if (change.text === undefined) return []
  const { name, isNew, lines } = readPatch(change.text)
  const shown = verbose || lines.length <= MAX_DIFF_LINES + 10 ? lines : lines.slice(0, MAX_DIFF_LINES)
  const omitted = lines.length - shown.length
  const head = [name === id ? '' : name, isNew ? `new, ${counted(lines.filter(isAddition).length, 'line')}` : '']
  const header = head.filter(part => part !== '').join(', ')
  return [
    ...(header === '' ? [] : [`${bar} ${style.dim(header)}`]),
    ...shown.flatMap(line => colourLine(line, display).map(part => `${bar} ${part}`)),
    ...(omitted > 0 ? [`${bar} ${style.dim(`... ${counted(omitted, 'more line')} (all with --verbose)`)}`] : []),
  ]
}

/** Deduplication key: a short diff is shown once per resource, a long diff once per run. */
function diffKey(text: string, id: string): string {
  const { isNew, lines } = readPatch(text)
  return lines.length > SHORT_DIFF_LINES ? `${isNew}\0${lines.join('\n')}` : `${id}\0${text}`
}

/** Returns the beginnings of both hashes, enough to compare them by eye. Hashes of secrets are HMACs. */
function formatHashes({ before, after }: Change, arrow: string): string {
  const [oldHash, newHash] = [before, after].map(value =>
    typeof value === 'string' ? /^(sha256|hmac-sha256:[0-9a-f]{8}):([0-9a-f]{12})/.exec(value) : null,
  )
  if (!newHash) return ''
  const kind = newHash[1] === 'sha256' ? 'sha256' : 'keyed hash'
  return `, ${kind} ${oldHash ? `${oldHash[2]} ${arrow} ` : ''}${newHash[2]}`
}

/**
 * Parses the unified diff of one text: its name, and the lines below its header. For a new text, only the added lines.
 */
function readPatch(patch: string): { name: string; isNew: boolean; lines: readonly string[] } {
  const [from = '', to = '', ...lines] = patch.replace(/\n$/, '').split('\n')
  const isNew = from === '--- /dev/null'
  return {
    name: to.replace(/^\+\+\+ /, ''),
    isNew,
    lines: isNew ? lines.filter(line => !line.startsWith('@@')) : lines,
  }
}

const isAddition = (line: string): boolean => line.startsWith('+')

/** Colours one line of a diff and breaks it at the width of the terminal. */
function colourLine(line: string, { style, width }: DiffDisplay): readonly string[] {
  const paint = isAddition(line)
    ? style.added
    : line.startsWith('-')
      ? style.removed
      : line.startsWith('@@')
        ? style.hunk
        : style.dim
  return breakLine(line, Math.max(MIN_WIDTH, width - 2)).map(paint)
}

/** Breaks a line into parts of at most `width` characters, between words if possible. */
function breakLine(line: string, width: number): readonly string[] {
  const parts: string[] = []
  let rest = [...line]
  while (rest.length > width) {
    // Keep the indentation after the marker.
    const start = rest.findIndex((letter, i) => letter !== ' ' && i > 0)
    const blank = rest.lastIndexOf(' ', width)
    const end = blank > start && start >= 0 ? blank : width
    parts.push(rest.slice(0, end).join(''))
    rest = [...CONTINUATION_INDENT, ...rest.slice(end).join('').trimStart()]
  }
  return [...parts, rest.join('')]
}
