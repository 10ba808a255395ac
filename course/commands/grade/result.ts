// The result of grading: as a table for the terminal, and as the files that a student hands in.
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { type ExitCode, exitCode, fileUnwritable, usageError } from '../../../engine/errors.ts'
import type { Output } from '../../../engine/report/failures.ts'
import { refuseUnwritable, writeReport } from '../../../engine/report/file.ts'
import { junitReporter } from '../../../engine/report/junit.ts'
import { styleOf } from '../../../engine/report/layout.ts'
import { sanitize, truncateList, wrap } from '../../../engine/report/text.ts'
import { type Graded, type Mark, sumPoints, type Total } from './marks.ts'
import type { Rubric } from './rubric.ts'

export const resultFormat = 'andamio-result/1'

/** The file of `--out`. Fields are only ever added. */
export interface Result {
  readonly format: typeof resultFormat
  /** False if graded with `--submissions`. Not verified: the owner of the file can change every field. */
  readonly selfReported: boolean
  readonly student?: string | undefined
  readonly rubric: Pick<Rubric, 'name' | 'title' | 'sha256' | 'scoring'>
  readonly target: string
  /** ISO 8601. */
  readonly time: string
  /** The version of andamio. */
  readonly version: string
  readonly total: Total
  readonly checks: readonly Mark[]
  /** Set only by `--submissions`. */
  readonly submission?: {
    /** Hash of the submission's files, the rubric's checks and the inventory. */
    readonly hash: string | undefined
    readonly note: string
    /** The duration of each command, and the total as `all`. */
    readonly seconds: Readonly<Record<string, number>>
  }
}

const readBeside = (path: string): Promise<string> => readFile(new URL(path, import.meta.url), 'utf8')

export async function createResult(rubric: Rubric, { target, marks }: Graded, student?: string): Promise<Result> {
  return sanitize({
    format: resultFormat,
    selfReported: true,
    student,
    rubric: { name: rubric.name, title: rubric.title, sha256: rubric.sha256, scoring: rubric.scoring },
    target,
    time: new Date().toISOString(),
    version: JSON.parse(await readBeside('../../../package.json')).version,
    total: sumPoints(marks),
    checks: marks,
  })
}

export function exitOfResult({ checks }: Result): ExitCode {
  if (checks.some(({ outcome }) => outcome === 'failed')) return exitCode.failed
  return checks.some(({ outcome }) => outcome === 'not-graded') ? exitCode.unknownsFound : exitCode.done
}

/** `2/2`, `0/2`, and `-/2` for a check that was not graded. */
const showPoints = ({ outcome, points }: Mark): string =>
  `${{ passed: points, failed: 0, 'not-graded': '-' }[outcome]}/${points}`

export const showTotal = ({ earned, possible, notGraded }: Total): string =>
  `${earned} of ${possible} points${notGraded > 0 ? `; ${notGraded} not graded` : ''}`

export function formatResult({ rubric, target, checks, total }: Result, stream: Output): string {
  const style = styleOf(stream, Boolean(stream.isTTY))
  const paint = { passed: style.good, failed: style.bad, 'not-graded': style.warn }
  const pointsWidth = Math.max(...checks.map(mark => showPoints(mark).length))
  const idWidth = Math.max(...checks.map(({ id }) => id.length))
  const indent = pointsWidth + idWidth + 6
  const rows = checks.map(mark => {
    const hint = mark.hint ? `\nhint: ${mark.hint.trim()}` : ''
    const text = mark.outcome === 'not-graded' ? `not graded: ${mark.saw}` : mark.saw + hint
    const lines = wrap(text, Math.max(40, (stream.columns || 120) - indent)).join(`\n${' '.repeat(indent)}`)
    return `  ${paint[mark.outcome](showPoints(mark).padStart(pointsWidth))}  ${mark.id.padEnd(idWidth)}  ${lines}`
  })
  // Many ungraded checks usually share one cause, so each hint is printed once.
  const next = new Set(checks.flatMap(({ outcome, hint }) => (outcome === 'not-graded' && hint ? `next: ${hint}` : [])))
  const heading = `${rubric.title ?? rubric.name}, ${target}`
  const warnings = [...new Set(checks.flatMap(mark => mark.warnings ?? []))].map(warning => {
    const ids = checks.filter(mark => mark.warnings?.includes(warning)).map(({ id }) => id)
    return `${style.warn('warning')}: ${truncateList(ids, 3).join(', ')}: ${warning}`
  })
  return `${[heading, ...rows, ...warnings, `${style.bold(showTotal(total))} (self-reported)`, ...next].join('\n')}\n`
}

const writers = {
  out: {
    begins: /^\{\s*"format": "andamio-result\//,
    write: (file: string, result: Result) => writeReport(file, `${JSON.stringify(result, undefined, 2)}\n`),
  },
  html: { begins: /^<!doctype html>\n<!-- andamio grade -->/, write: writeHtml },
  junit: { begins: /^<\?xml [^>]*>\n<testsuites /, write: writeJunit },
}

/** Output paths, keyed by flag name. */
export type ResultFiles = Readonly<Partial<Record<keyof typeof writers, string>>>

const listFiles = (files: ResultFiles) =>
  Object.entries(writers).flatMap(([flag, writer]) => {
    const file = files[flag as keyof ResultFiles]
    return file === undefined ? [] : [{ file, ...writer }]
  })

/** Call it before grading. Only earlier results are overwritten. */
export async function requireWritableResultFiles(files: ResultFiles): Promise<void> {
  const list = listFiles(files)
  if (new Set(list.map(({ file }) => resolve(file))).size < list.length)
    throw usageError({ message: 'Two reports have the same file', next: 'Give each report a name of its own.' })
  for (const { file, begins } of list) await refuseUnwritable(file, begins)
}

/** If nothing was graded, as after `stop`, an existing file is kept: it may be the result to hand in. */
export async function writeResultFiles(
  files: ResultFiles,
  result: Result,
): Promise<Record<'written' | 'kept', readonly string[]>> {
  const isEmpty = result.checks.every(({ outcome }) => outcome === 'not-graded')
  const paths = { written: [] as string[], kept: [] as string[] }
  for (const { file, write } of listFiles(files)) {
    const isKept = isEmpty && existsSync(file)
    if (!isKept) await write(file, result).catch(error => Promise.reject(fileUnwritable(file, error)))
    paths[isKept ? 'kept' : 'written'].push(file)
  }
  return paths
}

async function writeHtml(file: string, result: Result): Promise<void> {
  const [{ Eta }, template, css] = await Promise.all([
    import('eta'),
    readBeside('result.eta'),
    readBeside('../../../engine/report/html/page.css'),
  ])
  const page = { ...result, css, showPoints, summary: showTotal(result.total) }
  await writeReport(file, new Eta({ autoEscape: true, varName: 'page' }).renderString(template, page))
}

async function writeJunit(file: string, { rubric, total, checks, time: at }: Result): Promise<void> {
  const reporter = junitReporter({ file })
  const lab = `${rubric.name}: ${showTotal(total)} (self-reported)`
  reporter.on({ type: 'run.start', at, playbook: 'grade', lab, inventory: '', check: false, hosts: [] })
  for (const { id, title, points, outcome, saw, hint } of checks)
    reporter.on({
      type: 'check.end',
      at,
      id,
      title: `${title ?? ''} [${points}]`.trim(),
      saw,
      passed: outcome !== 'failed',
      ...(outcome === 'not-graded' && { skipped: true }),
      ...(hint && { next: hint }),
    })
  await reporter.close()
}
