import { appendFileSync } from 'node:fs'
import { exitCode } from '../errors.ts'
import { describeChanges } from './changes.ts'
import type { Event, Failure, Reporter, ResourceEnd } from './events.ts'
import { failureText, type Output } from './failures.ts'
import { clip, counted, duration, labelLab, sanitize, truncateList } from './text.ts'

export interface DriftOptions {
  readonly stream: Output
  readonly env: Readonly<Record<string, string | undefined>>
  /** Print nothing if there are no differences. */
  readonly quiet: boolean
  /** The command that removes the differences. */
  readonly fix: string
}

/** Limits the list: in an unbuilt lab everything differs. `up --check` shows it all. */
const MAX_LISTED = 60

const differs = ({ outcome }: ResourceEnd): boolean => outcome === 'would-change' || outcome === 'unknown'

const describeDrift = ({ changes, outcome, why = 'not known' }: ResourceEnd): string =>
  outcome === 'unknown' ? `not known: ${why}` : describeChanges(changes, outcome, '->').join(', ')

interface Line {
  readonly host: string
  readonly text: string
  /** With `--diff`. */
  readonly diffs: readonly string[]
}

/** Explains the arrow, which could mean either the change that someone made or its correction. */
const legend = 'actual -> desired, + missing, - extra'

/** Returns one line for each difference, and one line for all unknown resources of a host with the same cause. */
function linesOf(found: readonly ResourceEnd[]): readonly Line[] {
  const lines = new Map<string, Line & { readonly count: number }>()
  for (const each of found) {
    const { host, role, kind, id, outcome, why = '' } = each
    const key = outcome === 'unknown' ? `${host} ${why}` : `${host} ${role} ${kind} ${id}`
    const count = (lines.get(key)?.count ?? 0) + 1
    const text =
      count === 1 ? `${role}: ${kind} ${id}  ${describeDrift(each)}` : `${counted(count, 'resource')} not known: ${why}`
    lines.set(key, { host, text, count, diffs: each.changes.flatMap(({ text }) => text?.trimEnd().split('\n') ?? []) })
  }
  return [...lines.values()]
}

/** Reports the result of a check as drift: one line for each difference. */
export function driftReporter({ stream, env, quiet, fix }: DriftOptions): Reporter {
  const found: ResourceEnd[] = []
  const failures: Failed[] = []
  const lockNotices: string[] = []
  let [title, checked] = ['', 0]
  const print = (line: string): void => void stream.write(`${line}\n`)
  return {
    on(raw: Event): void {
      const event = sanitize(raw)
      if (event.type === 'run.start') title = `drift  ${labelLab(event.lab)} - ${event.inventory}`
      if (event.type === 'notice' && event.data?.heldBy) lockNotices.push(event.text)
      if (event.type === 'host.unreachable') failures.push({ place: event.host, ...event.failure })
      if (event.type === 'resource.end') {
        checked += 1
        if (event.failure)
          failures.push({ ...event.failure, place: placeWithHost(event.host, event.failure), goesOn: event.goesOn })
        else if (differs(event)) found.push(event)
      }
      if (event.type !== 'run.end') return
      if (event.failure) failures.push(event.failure)
      if (quiet && event.exit === 0) return
      for (const line of [title, ...lockNotices]) print(line)
      const width = Math.max(...found.map(({ host }) => host.length), 4)
      const lines = linesOf(found).map(({ host, text, diffs }) =>
        [`${host.padEnd(width)}  ${text}`, ...diffs].join('\n      '),
      )
      if (found.some(({ outcome }) => outcome !== 'unknown')) print(`  ${'host'.padEnd(width)}  what: ${legend}`)
      for (const line of truncateList(lines, MAX_LISTED)) print(`  ${line}`)
      for (const failure of failures) stream.write(failureText(failure, stream, {}))
      const interrupted = event.exit === exitCode.interrupted
      print(summary(found, { checked, failures, interrupted }, event.seconds))
      if (found.length > 0) print(`To see more: ${fix} --check --diff\nTo fix the drift: ${fix}`)
      if (env.GITHUB_STEP_SUMMARY)
        appendFileSync(env.GITHUB_STEP_SUMMARY, markdown(title, found, failures, interrupted))
    },
    close(): void {},
  }
}

/** Adds the host, which a line number in a role does not show. */
const placeWithHost = (host: string, { place = host }: Failure): string =>
  /:\d+:\d+$/.test(place) ? `${host}, ${place}` : place

interface Failed extends Failure {
  readonly goesOn?: true | undefined
}

interface Totals {
  readonly checked: number
  readonly failures: readonly Failed[]
  /** Resources that were not checked may differ. */
  readonly interrupted: boolean
}

function summary(found: readonly ResourceEnd[], { checked, failures, interrupted }: Totals, seconds: number): string {
  const noDriftText = interrupted
    ? 'nothing so far differs'
    : failures.length > 0
      ? 'Nothing that was checked differs'
      : 'Nothing differs'
  const different = found.filter(({ outcome }) => outcome !== 'unknown')
  const hosts = [...new Set(different.map(({ host }) => host))]
  const differ = different.length === 1 ? '1 resource differs' : `${counted(different.length, 'resource')} differ`
  const unknown = found.length - different.length
  const verdict =
    (different.length === 0 ? noDriftText : `${differ} on ${hosts.join(', ')}`) +
    (unknown === 0 ? '' : `, ${counted(unknown, 'resource')} not known`)
  const incompleteNote = failures.every(({ goesOn }) => goesOn) ? '' : ', so not everything was checked'
  const failed = failures.length === 0 ? '' : `; ${counted(failures.length, 'failure')}${incompleteNote}`
  const interruption = interrupted ? 'Interrupted: not everything was checked; ' : ''
  return `${interruption}${verdict}: ${counted(checked, 'resource')} checked in ${duration(seconds)}${failed}.`
}

/** For the summary page of a GitHub workflow. */
function markdown(
  title: string,
  found: readonly ResourceEnd[],
  failures: readonly Failure[],
  interrupted: boolean,
): string {
  const cell = (text: string): string => asCell(clip(text, 200))
  const rows = found
    .slice(0, MAX_LISTED)
    .map(each => `| ${cell(each.host)} | ${cell(`${each.kind} ${each.id}`)} | ${cell(describeDrift(each))} |`)
  const table = rows.length === 0 ? [] : [`| Host | What | Differs: ${legend} |`, '|---|---|---|', ...rows, '']
  const failed = failures.map(({ code, message }) => `- ${cell(`${code}: ${message}`)}`)
  const more = found.length > MAX_LISTED ? [`and ${found.length - MAX_LISTED} more`, ''] : []
  const interruption = interrupted ? ['Interrupted: not everything was checked.', ''] : []
  const none = found.length + failures.length + interruption.length === 0 ? ['Nothing differs.', ''] : []
  return [`### ${cell(title)}`, '', ...interruption, ...none, ...table, ...more, ...failed, ''].join('\n')
}

/** Escapes text for a table cell. */
const asCell = (text: string): string =>
  text
    .replace(/[\r\n]/g, ' ')
    .replace(/[\\|`*_[\]]/g, '\\$&')
    .replace(/[&<>]/g, at => `&#${at.charCodeAt(0)};`)

const asFailure = (event: ResourceEnd): Failure => ({
  code: 'drift',
  message: `${event.kind} ${event.id} differs: ${describeDrift(event)}`,
  place: `${event.host}, ${event.role}`,
})

/** For report formats that cannot show differences: reports each one as a failure. */
export function differencesAsFailures(reporter: Reporter): Reporter {
  return {
    on(event: Event): void {
      const differing = event.type === 'resource.end' && !event.failure && differs(event)
      reporter.on(differing ? { ...event, failure: asFailure(event) } : event)
    },
    close: () => reporter.close(),
  }
}
