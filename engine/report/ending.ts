// Decides the end of a command. Its user reads the last screen, so what needs an action comes last.
import type { ClosingEntry, HostCount, Notice, RunEnd } from './events.ts'
import { heading } from './layout.ts'
import { groupLosses, listLossesByHost, lossText, lossVerb } from './losses.ts'
import { resolveDocPaths } from './manuals.mjs'
import {
  adviceLines,
  type Display,
  failureBlock,
  fatalLines,
  groupFailures,
  hasSucceeded,
  isAllOk,
  isFatal,
  isKeptForEnd,
  recap,
  sumCounts,
  unchangedPlayLines,
} from './run-summary.ts'
import { formatCounts, type Tally } from './tally.ts'
import { clip, counted, duration, formatNameRanges, oneLine, upperFirst, wrap } from './text.ts'

export interface EndingOptions extends Display {
  readonly verbose: boolean
  readonly recap: boolean
  /** Some resources were not listed one by one. */
  readonly hasFolded: boolean
  readonly unchangedPlays: readonly string[]
}

const MAX_NEXT_COMMANDS = 3

type Entry<Kind> = ClosingEntry & { readonly kind: Kind } & Pick<Notice, 'text' | 'routine'>

const entriesOf = <Kind extends ClosingEntry['kind']>({ notices }: Tally, kind: Kind): readonly Entry<Kind>[] =>
  notices
    .flatMap(({ entry, text, routine }) => (entry?.kind === kind ? ({ ...entry, text, routine } as Entry<Kind>) : []))
    .sort((one, other) => (one.rank ?? 0) - (other.rank ?? 0))

/** A run that found nothing to do has printed next to nothing, and its end is as short. */
function isBrief(end: RunEnd, { recap, verbose }: EndingOptions): boolean {
  const total = totalOf(end)
  return recap && !verbose && end.exit === 0 && total.ok > 0 && isAllOk(total)
}

const paragraph = (lines: readonly string[]): readonly string[] => (lines.length === 0 ? [] : ['', ...lines])

const hanging = (text: string, { columns }: Display): readonly string[] =>
  wrap(text, columns() - 2).map((line, i) => (i === 0 ? line : `  ${line}`))

export function formatEnding(end: RunEnd, tally: Tally, options: EndingOptions): readonly string[] {
  const warnings = selectWarnings(end, tally, options)
  const advice = adviceLines(warnings, options)
  const summary = paragraph([...summaryLines(tally, options), ...noteLines(end, tally, options)])
  const unchanged = unchangedPlayLines(options.unchangedPlays, options)
  const counts = options.recap ? recap(end, tally, options) : []
  const sections = [
    ...(unchanged.length > 0 ? [...unchanged, ...counts] : paragraph(counts)),
    ...(tally.check ? [...summary, ...advice] : [...advice, ...summary]),
    ...fatalLines(warnings, options),
    ...(tally.check ? plannedLossLines(end, tally, options) : []),
    ...blockerLines(tally, options),
    ...failureLines(end, tally, options),
    ...paragraph(commandLines(end, tally, options)),
  ]
  return [
    ...(isBrief(end, options) ? sections.filter(line => line !== '') : sections),
    '',
    ...(tally.check ? [] : lossLines(end, tally, options)),
    lastLine(end, tally, options),
    ...(end.resume ? [`${options.style.bold('To resume:')} ${end.resume}`] : []),
  ]
}

const warningsOf = ({ notices }: Tally): readonly Notice[] =>
  notices.filter(({ level, entry }) => level === 'warning' && entry?.kind !== 'blocker')

/**
 * Returns the warnings that were kept for the end. Those that have scrolled out of view during plays are repeated,
 * unless they are findings, or the user has interrupted the run.
 */
function selectWarnings(end: RunEnd, tally: Tally, options: EndingOptions): readonly Notice[] {
  const { verbose } = options
  const warnings = warningsOf(tally)
  const printed = warnings.filter(notice => !isKeptForEnd(notice, tally, verbose))
  if (isBrief(end, options)) return warnings.filter(({ text }) => !printed.some(notice => notice.text === text))
  const repeats = tally.hasStartedPlay && end.exit !== 130
  return warnings.filter(notice => !printed.includes(notice) || (repeats && (verbose || !notice.finding)))
}

function summaryLines(tally: Tally, { style, columns, verbose }: EndingOptions): readonly string[] {
  const rows = entriesOf(tally, 'summary').filter(({ routine }) => verbose || !routine)
  const width = Math.max(0, ...rows.map(({ key }) => key.length))
  return rows.flatMap(({ key, text }) =>
    wrap(text, Math.max(30, columns() - width - 4)).map(
      (line, i) => `  ${style.bold((i === 0 ? key : '').padEnd(width))}  ${line}`,
    ),
  )
}

function noteLines(end: RunEnd, tally: Tally, options: EndingOptions): readonly string[] {
  const notes = tally.notices
    .filter(({ level, entry }) => level === 'info' && (!entry || (entry.kind === 'detail' && options.verbose)))
    .map(({ text }) => text)
  if (options.hasFolded && tally.check) {
    const unknown = totalOf(end).unknown > 0 ? 'Some settings are unknown until the hosts exist. ' : ''
    notes.unshift(`${unknown}--verbose lists every change.`)
  }
  return notes.flatMap(text => hanging(text, options))
}

const backupNote = ({ newestBackup }: Tally): readonly string[] =>
  newestBackup ? [`Newest backup: ${newestBackup.summary}.`] : []

/** A plan lists its losses only here, so they are complete. */
function plannedLossLines(end: RunEnd, tally: Tally, display: Display): readonly string[] {
  const losses = groupLosses(tally.losses)
  if (losses.length === 0) return []
  const verbWidth = Math.max(...losses.map(loss => lossVerb(loss, tally, end).length))
  const width = Math.max(...losses.map(({ host }) => host.length))
  const indent = verbWidth + width + 6
  const rows = losses.flatMap(loss =>
    wrap(lossText(loss), Math.max(20, display.columns() - indent)).map((line, i) =>
      i === 0
        ? `  ${display.style.bad(lossVerb(loss, tally, end).padEnd(verbWidth))}  ${loss.host.padEnd(width)}  ${line}`
        : ' '.repeat(indent) + line,
    ),
  )
  return ['', heading('DATA LOSS', display), ...rows, ...backupNote(tally).flatMap(text => hanging(text, display))]
}

/** A run has listed its losses with their details before it caused them. */
function lossLines(end: RunEnd, tally: Tally, display: Display): readonly string[] {
  const areFew = groupLosses(tally.losses).length <= 5
  const losses = areFew ? tally.losses : tally.losses.map(({ detail: _, ...loss }) => loss)
  if (losses.length === 0) return []
  const sentences = [...new Set(losses.map(loss => lossVerb(loss, tally, end)))].map(verb => {
    const items = losses.filter(loss => lossVerb(loss, tally, end) === verb)
    const list = listLossesByHost(items)
      .map(({ host, text }) => `on ${host}: ${text}`)
      .join('; ')
    return `${upperFirst(verb)} ${list}.`
  })
  return hanging([...sentences, ...backupNote(tally)].join(' '), display).map(display.style.bad)
}

function blockerLines(tally: Tally, display: Display): readonly string[] {
  const rows = entriesOf(tally, 'blocker').flatMap(({ key: problem, failure: { next } }) =>
    wrap(resolveDocPaths(next ? `${problem}\n${next}` : problem), display.columns() - 4).map(
      (line, i) => `  ${i === 0 ? display.style.bad('x') : ' '} ${line}`,
    ),
  )
  return rows.length === 0 ? [] : ['', heading('BLOCKED', display), ...rows]
}

function failureLines({ hosts }: RunEnd, { failures }: Tally, display: Display): readonly string[] {
  const blocks = groupFailures(failures, Object.keys(hosts)).flatMap(failed => ['', ...failureBlock(failed, display)])
  return blocks.length === 0 ? [] : ['', heading('FAILED', display), ...blocks.slice(1)]
}

/** A command ends its line and is never broken, so that it can be copied. zsh would take a comment for arguments. */
function commandLines(end: RunEnd, tally: Tally, options: EndingOptions): readonly string[] {
  const { style, columns } = options
  const [title, kind] = hasSucceeded(end)
    ? (['Next:', 'next'] as const)
    : (['If the lab cannot be repaired, go back. That loses all newer data:', 'recovery'] as const)
  const commands = entriesOf(tally, kind).slice(0, isBrief(end, options) ? 1 : MAX_NEXT_COMMANDS)
  const needsFixFirst = entriesOf(tally, 'blocker').length > 0 || (tally.check && tally.notices.some(isFatal))
  if (commands.length === 0 || needsFixFirst) return []
  const width = Math.max(...commands.map(({ purpose }) => purpose.length))
  const rows = commands.flatMap(({ key: command, purpose }) => {
    const fitting = [width, purpose.length].find(padded => padded + command.length + 5 <= columns())
    const label = style.dim(`${purpose}:`.padEnd((fitting ?? 0) + 1))
    return fitting ? [`  ${label}  ${command}`] : [`  ${label}`, `    ${command}`]
  })
  return [style.bold(title), ...rows]
}

/** One line, however narrow the terminal is, because scripts read its first words. */
function lastLine(end: RunEnd, tally: Tally, display: Display): string {
  const { style } = display
  const count = (notices: readonly Notice[]) => new Set(notices.map(({ text }) => text)).size
  const fatal = count(tally.notices.filter(isFatal))
  const isPlan = tally.check && hasSucceeded(end) && Object.values(tally.checks).every(number => number === 0)
  const advice = isPlan ? count(warningsOf(tally).filter(notice => !isFatal(notice))) : 0
  const verdict = describeVerdict(end, tally, display) + (advice > 0 ? `; ${counted(advice, 'warning')}` : '')
  if (fatal > 0)
    return style.bad(`${verdict}; ${counted(fatal, 'thing')} will not work${tally.check ? '' : ', as listed above'}`)
  const isBad = !hasSucceeded(end) || entriesOf(tally, 'blocker').length > 0
  const paint = isBad ? style.bad : end.exit === 0 ? style.good : style.bold
  return `${paint(verdict)} ${style.dim(`(${duration(end.seconds)})`)}`
}

function describeVerdict(end: RunEnd, tally: Tally, { columns }: Display): string {
  const { check, checks, failures, playbook } = tally
  const total = totalOf(end)
  // A run that only reads or downloads has no counts.
  const counts = Object.values(total).some(Boolean) ? formatCounts(total, check) : undefined
  const join = (words: string, rest: string | undefined): string => (rest ? `${words}: ${rest}` : words)
  const headline = (text: string): string => clip(oneLine(text).replace(/\.$/, ''), Math.max(60, columns() - 30))
  if (end.exit === 130) return join('Interrupted', counts && `${playbook} has not finished; so far ${counts}`)
  if (!hasSucceeded(end)) {
    if (checks.failed > 0) return `${checks.failed} of ${counted(checks.passed + checks.failed, 'check')} failed`
    const [first] = failures
    const hosts = Object.keys(end.hosts).filter(name => failures.some(({ host }) => host === name))
    const namesHost = hosts.some(host => first?.failure.message.split(' ').includes(host))
    const where = hosts.length > 0 && !namesHost ? `on ${clip(formatNameRanges(hosts), 40)}: ` : ''
    return join(`Failed (exit ${end.exit})`, first ? where + headline(first.failure.message) : counts)
  }
  if (checks.skipped > 0) return `${counted(checks.passed, 'check')} passed, ${checks.skipped} skipped`
  if (checks.passed > 0) return checks.passed === 1 ? '1 check passed' : `All ${counted(checks.passed, 'check')} passed`
  const [[blocker], [outcome]] = [entriesOf(tally, 'blocker'), entriesOf(tally, 'outcome')]
  const isIdle = total.changed + total.unknown + (total.assumed ?? 0) + (total.ignored ?? 0) === 0
  const words = isIdle && (check || counts) ? 'Nothing to do' : check ? 'Checked' : 'Done'
  if (blocker) return join(words, `${playbook} cannot start: ${headline(blocker.failure.message)}`)
  const ignored = total.ignored ? `; ${total.ignored} failed and ignored` : ''
  return join(words, outcome ? outcome.text + ignored : counts)
}

const totalOf = ({ hosts, others }: RunEnd): HostCount => sumCounts(Object.values({ ...hosts, ...others }))
