// The layout of the recap, of warnings and of failures. ending.ts puts them in order.
import type { Failure, HostCount, RunEnd, UnsentNotice } from './events.ts'
import { heading, styleOf } from './layout.ts'
import type { LineOptions } from './lines.ts'
import { resolveDocPaths } from './manuals.mjs'
import { addToCount, emptyCount, type LocatedFailure, type Tally } from './tally.ts'
import { counted, formatNameRanges, maskHostName, oneLine, sanitize, wrap } from './text.ts'

export type Display = Pick<LineOptions, 'style' | 'columns'>

const LABEL_WIDTH = 8
/** The end of stderr is the most useful part. */
const STDERR_LINES = 12

/** 2 and 3 are the statuses of a plan. */
export const hasSucceeded = ({ exit }: RunEnd): boolean => exit === 0 || exit === 2 || exit === 3

export const isFatal = ({ finding }: UnsentNotice): boolean => finding === 'will-not-work'

/** Of the findings, only those that will not work are printed at once, and only by a run that goes on to make changes. */
export const isKeptForEnd = (notice: UnsentNotice, { check }: Tally, verbose: boolean): boolean =>
  notice.closing === true || (notice.finding !== undefined && !verbose && (check || !isFatal(notice)))

const textsOf = (notices: readonly UnsentNotice[]): readonly string[] => [...new Set(notices.map(({ text }) => text))]

function section(title: string, mark: string, warnings: readonly UnsentNotice[], display: Display): readonly string[] {
  const rows = textsOf(warnings).flatMap(text =>
    wrap(resolveDocPaths(text), display.columns() - 4).map((line, i) => `  ${i === 0 ? mark : ' '} ${line}`),
  )
  return rows.length === 0 ? [] : ['', heading(title, display), ...rows]
}

export function adviceLines(warnings: readonly UnsentNotice[], display: Display): readonly string[] {
  const advice = warnings.filter(warning => !isFatal(warning))
  return section('WARNINGS', display.style.warn('!'), advice, display)
}

export const fatalLines = (warnings: readonly UnsentNotice[], display: Display): readonly string[] =>
  section('WILL NOT WORK', display.style.bad('x'), warnings.filter(isFatal), display)

/** Formats the warnings of a run that never began. Its error follows them. */
export function warningsText(
  warnings: readonly UnsentNotice[],
  stream: NodeJS.WritableStream & { readonly isTTY?: boolean; readonly columns?: number },
): string {
  if (warnings.length === 0) return ''
  const display = { style: styleOf(stream, Boolean(stream.isTTY)), columns: () => stream.columns || 120 }
  const shown = sanitize(warnings)
  return [...adviceLines(shown, display), ...fatalLines(shown, display), '', heading('FAILED', display), '']
    .slice(1)
    .join('\n')
}

/** Returns code, place, cause, the end of stderr and the next step: everything needed to act, without scrolling up. */
export function failureBlock({ where, failure }: LocatedFailure, { style, columns }: Display): readonly string[] {
  const width = Math.max(40, Math.min(columns(), 120) - LABEL_WIDTH - 2)
  const labelled = (label: string, text: string | undefined, paint: (line: string) => string = line => line) =>
    text === undefined || text === ''
      ? []
      : wrap(text, width).map((line, i) =>
          `  ${style.dim((i === 0 ? label : '').padEnd(LABEL_WIDTH))}${paint(line)}`.trimEnd(),
        )
  const stderr = lastLines(failure)
  return [
    ...(where === '' ? [] : [style.bad(where)]),
    ...labelled('error', failure.message, style.bold),
    ...labelled('place', failure.place === where ? undefined : failure.place),
    ...labelled('cause', failure.cause),
    ...labelled('output', stderr, style.dim),
    ...labelled('next', failure.next && resolveDocPaths(failure.next)),
    ...labelled('code', resolveDocPaths(`${failure.code} (docs/errors.md)`), style.dim),
  ]
}

function lastLines({ stderr = [] }: Failure): string {
  const tail = stderr.slice(-STDERR_LINES)
  return [
    ...(tail.length < stderr.length ? [`(${stderr.length - tail.length} earlier lines left out)`] : []),
    ...tail,
  ].join('\n')
}

type Column = keyof HostCount

/** Ansible's columns, which are shown even if they are 0. */
const ansibleColumns: readonly Column[] = ['ok', 'changed', 'unreachable', 'failed', 'unknown']
const requiredColumns: readonly Column[] = ['ok', 'changed']

const recapTitle = 'PLAY RECAP'
/** Longer names of a shared row would push the columns of all rows aside. */
const WIDEST_NAMES = 24

type Row = readonly [name: string, count: Readonly<HostCount>]

export function sumCounts(counts: readonly Readonly<HostCount>[]): HostCount {
  const total = emptyCount()
  for (const count of counts)
    for (const [column, number] of Object.entries(count)) addToCount(total, column as Column, number)
  return total
}

export const isAllOk = ({ ok: _, ...others }: Readonly<HostCount>): boolean => !Object.values(others).some(Boolean)

/** The one line for all plays without changes. */
export function unchangedPlayLines(plays: readonly string[], display: Display): readonly string[] {
  const [first, second] = plays
  if (first === undefined) return []
  const text = second ? `${plays.length} PLAYS without changes` : `PLAY [${oneLine(first)}] no changes`
  return [heading(text, display)]
}

/** Ansible's recap. Without a change it is one line, and in a plan the targets without one share a row. */
export function recap(
  { hosts, others = {} }: RunEnd,
  { check }: Tally,
  display: Display & { readonly verbose: boolean },
): readonly string[] {
  const rows = Object.entries({ ...hosts, ...others })
  if (rows.length === 0) return []
  const unchanged = display.verbose ? [] : rows.filter(([, count]) => isAllOk(count))
  const names = formatNameRanges(unchanged.map(([name]) => name))
  const sum = sumCounts(unchanged.map(([, count]) => count))
  if (unchanged.length === rows.length) return foldedRecap([names, sum], rows.length, check, display)
  const shared: Row = [names.length <= WIDEST_NAMES ? names : counted(unchanged.length, 'other'), sum]
  const shown = check && unchanged.length > 1 ? [...rows.filter(row => !unchanged.includes(row)), shared] : rows
  return [heading(recapTitle, display), ...recapRows(shown, check, display)]
}

const labelColumn = (column: Column, check: boolean): string =>
  check && column === 'changed' ? 'would-change' : column

/** It has the columns that scripts look for. */
function foldedRecap(
  [names, sum]: Row,
  targets: number,
  check: boolean,
  { style, columns }: Display,
): readonly string[] {
  const counts = ansibleColumns
    .filter(column => column !== 'unknown')
    .map(column => `${labelColumn(column, check)}=${sum[column]}`)
    .join(' ')
  const lineOf = (subject: string) => `${recapTitle} ${subject} : ${counts}`
  const line = lineOf(names).length <= columns() ? lineOf(names) : lineOf(counted(targets, 'target'))
  return wrap(line, columns()).map(part => part.replace(recapTitle, style.bold))
}

/** If space is short, without empty columns. */
function recapRows(counts: readonly Row[], check: boolean, display: Display): readonly string[] {
  const { style } = display
  const used = (column: Column) => counts.some(([, count]) => count[column])
  const labelOf = (column: Column) => labelColumn(column, check)
  const widthOf = (column: Column) => labelOf(column).length + 4
  const width = Math.max(...counts.map(([name]) => name.length), 8)
  const full = [...ansibleColumns, ...(['assumed', 'ignored'] as const).filter(used)]
  const fits = full.reduce((sum, column) => sum + 1 + widthOf(column), width + 2) <= display.columns()
  const shown = fits ? full : full.filter(column => requiredColumns.includes(column) || used(column))

  return counts.flatMap(([name, count]) => {
    const lines = [`${name.padEnd(width)} :`]
    let remaining = display.columns() - width - 2
    for (const column of shown) {
      const number = count[column] ?? 0
      const text = `${labelOf(column)}=${number}`
      if (text.length >= remaining) {
        lines.push(' '.repeat(width + 2))
        remaining = display.columns() - width - 2
      }
      const paint = (part: string) =>
        number === 0
          ? style.dim(part)
          : column === 'unreachable' || column === 'ignored'
            ? style.bad(part)
            : style.outcome(column, part)
      lines.push(`${lines.pop()} ${paint(text.padEnd(widthOf(column)))}`)
      remaining -= widthOf(column) + 1
    }
    return lines.map(line => line.trimEnd())
  })
}

/**
 * Joins failures of hosts that differ only in the host's name: `cp, worker1-3, role: kind <host>`. Other failures
 * stay unchanged. Groups appear in order of their first failure; host names are sorted by `order`.
 */
export function groupFailures(
  failures: readonly LocatedFailure[],
  order: readonly string[],
): readonly LocatedFailure[] {
  const groups = new Map<string, { readonly all: LocatedFailure[]; readonly generic: LocatedFailure }>()
  for (const failed of failures) {
    const generic = withoutHostName(failed)
    const key = JSON.stringify(generic)
    const group = groups.get(key)
    if (group) group.all.push(failed)
    else groups.set(key, { all: [failed], generic })
  }
  return [...groups.values()].flatMap(({ all, generic }) => {
    const hosts = all.flatMap(({ host }) => host ?? [])
    if (all.length === 1 || hosts.length < all.length) return all
    const names = formatNameRanges([...hosts].sort((one, other) => order.indexOf(one) - order.indexOf(other)))
    return [{ ...generic, where: generic.where.replace('<host>', names) }]
  })
}

/** Returns the failure with its host's name replaced. */
function withoutHostName({ where, failure, host }: LocatedFailure): LocatedFailure {
  if (host === undefined) return { where, failure }
  const text = <T extends string | undefined>(value: T): T => (value && maskHostName(value, host)) as T
  const { code, message, place, cause, next, stderr } = failure
  const generic: Failure = {
    code,
    message: text(message),
    ...(place === undefined || place === host ? {} : { place: text(place) }),
    ...(cause === undefined ? {} : { cause: text(cause) }),
    ...(next === undefined ? {} : { next: text(next) }),
    ...(stderr === undefined ? {} : { stderr: stderr.map(text) }),
  }
  return { where: text(where), failure: generic }
}
