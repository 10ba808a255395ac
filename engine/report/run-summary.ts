// The layout of the recap, of warnings and of failures. ending.ts puts them in order.
import type { Failure, HostCount, RunEnd, UnsentNotice } from './events.ts'
import { heading, styleOf } from './layout.ts'
import type { LineOptions } from './lines.ts'
import { resolveDocPaths } from './manuals.mjs'
import type { LocatedFailure, Tally } from './tally.ts'
import { formatNameRanges, maskHostName, sanitize, wrap } from './text.ts'

export type Display = Pick<LineOptions, 'style' | 'columns'>

const LABEL_WIDTH = 8
/** The end of stderr is the most useful part. */
const STDERR_LINES = 12

export const isFatal = ({ finding }: UnsentNotice): boolean => finding === 'will-not-work'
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

/** Ansible's recap, for people and scripts that know it; if space is short, without empty columns. */
export function recap(
  { hosts, others = {} }: RunEnd,
  { check }: Tally,
  display: Pick<LineOptions, 'style' | 'columns'>,
): readonly string[] {
  const counts = Object.entries({ ...hosts, ...others })
  if (counts.length === 0) return []
  const { style } = display
  const used = (column: Column) => counts.some(([, count]) => count[column])
  const labelOf = (column: Column) => (check && column === 'changed' ? 'would-change' : column)
  const widthOf = (column: Column) => labelOf(column).length + 4
  const width = Math.max(...counts.map(([name]) => name.length), 8)
  const full = [...ansibleColumns, ...(['assumed', 'ignored'] as const).filter(used)]
  const fits = full.reduce((sum, column) => sum + 1 + widthOf(column), width + 2) <= display.columns()
  const shown = fits ? full : full.filter(column => requiredColumns.includes(column) || used(column))

  const rows = counts.flatMap(([name, count]) => {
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
  return ['', heading('PLAY RECAP', display), ...rows]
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
