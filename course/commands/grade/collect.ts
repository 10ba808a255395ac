// Joins the results that students have handed in into one CSV, with a row for every submission and every student.

import { usageError } from '../../../engine/errors.ts'
import { truncateList } from '../../../engine/report/text.ts'
import { checkMaximum, describeReplacement, requireMaximum, scalePoints } from './gradebook.ts'
import { sumPoints } from './marks.ts'
import { createLookup, createMatcher, listNames } from './matching.ts'
import { chooseEncoding, type Roster, type Student } from './roster.ts'
import { listShippedRubrics, loadRubric, type Rubric } from './rubric.ts'
import { cleanText, readSubmissions, type Submission, type SubmittedResult } from './submissions.ts'

export interface CollectOptions {
  readonly roster?: Roster | undefined
  /** The heading of the only column to write into the roster. */
  readonly column?: string | undefined
  /** The grade in `column` for all points. */
  readonly scale?: number | undefined
  /** The teacher's own files, which are skipped. */
  readonly ownFiles?: readonly string[]
}

export interface Collection {
  readonly csv: string
  /** Number of results with points. */
  readonly count: number
  /** `FILE: reason`, for each file that has got no points. */
  readonly leftOut: readonly string[]
  /** `STUDENT: reason`, for each student of the roster without points. */
  readonly unmarked: readonly string[]
  readonly warnings: readonly string[]
  /** What to know about the scale of the grades before an import. To be printed last. */
  readonly importWarnings: readonly string[]
}

type Cell = string | number

/** What must be equal for two results to be compared. */
interface RubricVersion {
  readonly rubric: SubmittedResult['rubric'] & Pick<Rubric, 'replaces'>
  readonly checks: readonly { readonly id: string; readonly points: number }[]
}

/** A result, or a submission that has none. */
interface Row {
  readonly submission: Submission
  readonly student: string
  readonly file: string
  readonly result?: SubmittedResult
  /** Whether the result matches the rubric, and so gets points. */
  readonly isCounted: boolean
  readonly notes: readonly string[]
}

/** Without `rubric`, the most frequently used rubric is assumed. Throws `no-results`. */
export async function collectResults(
  folder: string,
  rubric?: Rubric,
  options: CollectOptions = {},
): Promise<Collection> {
  const submissions = await readSubmissions(folder, options.ownFiles ?? [])
  const results = submissions.flatMap(submission => submission.results)
  const version = rubric ? { rubric, checks: rubric.checks } : await findMostCommon(results)
  if (version === undefined || results.length === 0)
    throw usageError({
      code: 'no-results',
      message: `${folder} has no grading results`,
      cause: truncateList(listProblems(submissions), 10).map(cleanText).join('\n'),
      next: 'Pass the folder or ZIP with the JSON files that grade --out has written. Unpack other archives first.',
    })
  return tabulateResults(submissions, version, { ...options, rubric, total: 'self-reported points' })
}

const listProblems = (submissions: readonly Submission[]): readonly string[] =>
  submissions.flatMap(({ problems }) => problems.map(({ file, why }) => `${file}: ${why}`))

/** `total` is the heading of the points column; `rubric` is set if the teacher specified a rubric. */
export function tabulateResults(
  submissions: readonly Submission[],
  version: RubricVersion,
  {
    roster,
    column,
    scale,
    rubric,
    total,
  }: CollectOptions & { readonly rubric: Rubric | undefined; readonly total: string },
): Collection {
  const results = submissions.flatMap(submission => submission.results)
  const rows = listRows(submissions, version)
  const others = rows.filter(({ result, isCounted }) => result && !isCounted)
  const head = [
    'student',
    'file',
    'time',
    'note',
    'lab',
    total,
    'possible',
    'not graded',
    ...version.checks.map(({ id }) => id),
  ]
  const { possible } = sumPoints(version.checks.map(({ points }) => ({ points, outcome: 'passed' })))
  const table = roster ? joinRoster(roster, rows, head, { column, scale, possible }) : undefined
  const otherVersions = others.flatMap(({ result }) =>
    result && result.rubric.name === rubric?.name && keyOf(result) === keyOf(version)
      ? `If ${result.rubric.sha256} is your own earlier version, add it under replaces: in the rubric.`
      : [],
  )
  return {
    csv: table?.csv ?? formatCsv([head, ...rows.map(cellsOf)]),
    count: rows.filter(({ isCounted }) => isCounted).length,
    leftOut: [
      ...others.map(({ file, notes }) => `${file}: ${notes[0]}`),
      ...listProblems(submissions),
      ...(table?.unmatched ?? []),
    ].map(cleanText),
    importWarnings: table?.importWarnings.map(cleanText) ?? [],
    unmarked: table?.unmarked.map(cleanText) ?? [],
    warnings: [
      ...results.flatMap(result => (describeEdit(result) ? `${result.file}: ${describeEdit(result)}` : [])),
      ...new Set(otherVersions),
      ...(table?.warnings ?? []),
    ].map(cleanText),
  }
}

const keyOf = ({ checks }: RubricVersion): string => JSON.stringify(checks.map(({ id, points }) => [id, points]))

const isReplaced = (result: RubricVersion, { rubric }: RubricVersion): boolean =>
  rubric.replaces?.includes(result.rubric.sha256) === true

function belongsTo(result: RubricVersion, version: RubricVersion): boolean {
  const [{ sha256, scoring }, wanted] = [result.rubric, version.rubric]
  const isSame = sha256 === wanted.sha256 || (scoring !== undefined && scoring === wanted.scoring)
  return (isSame || isReplaced(result, version)) && keyOf(result) === keyOf(version)
}

/** Results of a shipped rubric's earlier versions count towards that rubric. */
async function findMostCommon(results: readonly SubmittedResult[]): Promise<RubricVersion | undefined> {
  const names = listShippedRubrics().filter(name => results.some(({ rubric }) => rubric.name === name))
  const shipped = (await Promise.all(names.map(loadRubric))).map(rubric => ({ rubric, checks: rubric.checks }))
  const distinct = new Map(results.map(result => [JSON.stringify(result.rubric) + keyOf(result), result]))
  return [...distinct.values(), ...shipped]
    .map(version => ({ version, count: results.filter(result => belongsTo(result, version)).length }))
    .sort((a, b) => b.count - a.count)[0]?.version
}

function describeEdit({ total, checks }: SubmittedResult): string {
  const { earned } = sumPoints(checks)
  return total && total.earned !== earned ? `edited: its total is ${total.earned}, but its checks give ${earned}` : ''
}

/** The results sorted by student, then the submissions without a result. */
function listRows(submissions: readonly Submission[], version: RubricVersion): readonly Row[] {
  const named = submissions.flatMap(({ results }) => results.filter(({ student }) => student !== ''))
  const resultsOf = createLookup(named, ({ student }) => [student.toLowerCase()])
  function describeVersion(result: SubmittedResult): string {
    const { name } = result.rubric
    if (belongsTo(result, version)) return isReplaced(result, version) ? 'an earlier version of the rubric' : ''
    return name === version.rubric.name ? `another version of the rubric ${name}` : `another rubric: ${name}`
  }
  const graded = submissions.flatMap(submission =>
    submission.results.map(result => {
      const { length } = resultsOf(result.student.toLowerCase())
      const notes = [
        describeVersion(result),
        describeEdit(result),
        result.submission?.note ?? '',
        length > 1 ? `${length} results of this student` : '',
      ]
      const student = result.student || submission.sender?.name || ''
      return { submission, student, file: result.file, result, isCounted: belongsTo(result, version), notes }
    }),
  )
  graded.sort(
    (a, b) =>
      a.student.toLowerCase().localeCompare(b.student.toLowerCase(), 'en') ||
      a.result.time.localeCompare(b.result.time),
  )
  const empty = submissions
    .filter(({ results }) => results.length === 0)
    .map(submission => {
      const notes = [...new Set(submission.problems.map(({ why }) => why))]
      return { submission, student: submission.name, file: submission.path, isCounted: false, notes }
    })
  return [...graded, ...empty]
}

function cellsOf({ student, file, result, isCounted, notes }: Omit<Row, 'submission'>): readonly Cell[] {
  const about = [student, file, result?.time ?? '', notes.filter(Boolean).join('; '), result?.target ?? '']
  if (!result || !isCounted) return about.map(cleanText)
  const { earned, possible, notGraded } = sumPoints(result.checks)
  const each = result.checks.map(({ outcome, points }) => ({ passed: points, failed: 0, 'not-graded': '' })[outcome])
  return [...about.map(cleanText), notGraded === possible ? '' : earned, possible, notGraded, ...each]
}

/** Keeps the roster's order. Without `column`, appends the submissions that match no student with certainty. */
function joinRoster(
  asRead: Roster,
  rows: readonly Row[],
  head: readonly string[],
  { column, scale, possible }: CollectOptions & { readonly possible: number },
) {
  const submissions = [...new Set(rows.map(({ submission }) => submission))]
  const decoded = chooseEncoding(asRead, [column ?? '', ...submissions.flatMap(listNames)])
  const roster = decoded ?? asRead
  const findStudent = createMatcher(roster)
  const matches = new Map(submissions.map(submission => [submission, findStudent(submission)]))
  const matchOf = ({ submission }: Row) => matches.get(submission) ?? { candidates: [] }
  const unmatched = rows
    .filter(row => !matchOf(row).student)
    .map(row => ({ ...row, notes: [describeCandidates(matchOf(row).candidates), ...row.notes] }))
  const rowsOf = createLookup(rows, row => [matchOf(row).student])
  const doubtfulRowsOf = createLookup(unmatched, row => matchOf(row).candidates)
  const columnIndex = column === undefined ? undefined : findColumn(roster, column)
  const outOf = scale ?? (columnIndex === undefined ? possible : requireMaximum(roster, columnIndex, possible))
  const unmarked: string[] = []
  const warnings = [
    !decoded && 'The roster was read as Windows-1252. If its names look wrong, save it as CSV UTF-8.',
    unmatched.length > 0 && describeColumns(roster),
    columnIndex === roster.head.length && `The roster has no column ${column}, so it was added.`,
  ].filter(text => text !== false)

  const lines = roster.rows.map(({ cells, student }): readonly Cell[] => {
    if (student === undefined) return cells
    const own = rowsOf(student)
    const row = chooseRow(own, doubtfulRowsOf(student))
    const obstacle = whyUnmarked(row, columnIndex !== undefined)
    if (obstacle) unmarked.push(`${student.label}: ${obstacle}`)
    else if (own.length > 1) warnings.push(`${student.label}: ${row.notes.at(-1)}`)
    if (columnIndex === undefined) return [...cells, ...cellsOf(row)]
    if (obstacle || !row.result) return cells
    const grade = scalePoints(sumPoints(row.result.checks).earned, possible, outOf)
    const replacement = describeReplacement(cells[columnIndex] ?? '', grade)
    if (replacement) warnings.push(`${student.label}: ${replacement}`)
    return [...cells.slice(0, columnIndex), grade, ...cells.slice(columnIndex + 1)]
  })
  const table =
    columnIndex === undefined
      ? [[...roster.head, ...head], ...lines, ...unmatched.map(row => [...roster.head.map(() => ''), ...cellsOf(row)])]
      : [columnIndex < roster.head.length ? roster.head : [...roster.head, `${column}`], ...lines]
  return {
    csv: formatCsv(table, {
      delimiter: roster.delimiter,
      decimalMark: findDecimalMark(roster),
      formula: columnIndex === undefined ? formulaStart : activeFormula,
    }),
    unmatched: unmatched.map(({ file, notes }) => `${file}: ${notes[0]}`),
    unmarked,
    warnings,
    importWarnings: columnIndex === undefined ? [] : checkMaximum(roster, columnIndex, outOf, possible),
  }
}

const describeColumns = ({ head, identifying }: Roster): string =>
  `The roster identifies students by ${identifying.map(index => head[index]).join(', ')}. If that lacks a column, head it First name, Surname, Email or ID.`

function describeCandidates(candidates: readonly Student[]): string {
  const labels = truncateList(
    candidates.map(({ label }) => label),
    3,
  )
  return labels.length === 0 ? 'not in the roster' : `not sure whose it is: ${labels.join(' or ')}`
}

/** Merges a student's submissions into one row. If their results differ, none is chosen. */
function chooseRow(own: readonly Row[], doubtful: readonly Row[]): Omit<Row, 'submission'> {
  const counted = own.filter(({ isCounted }) => isCounted)
  const row = counted.at(-1) ?? own[0]
  const listFiles = (rows: readonly Row[]) =>
    truncateList(
      rows.map(({ file }) => file),
      10,
    ).join(', ')
  if (row === undefined) {
    const note = doubtful.length > 0 ? `no certain submission; see ${listFiles(doubtful)}` : 'no submission'
    return { student: '', file: '', isCounted: false, notes: [note] }
  }
  // The roster tells apart two students with one name.
  const notes = row.notes.filter(note => !note.endsWith('results of this student'))
  if (new Set(counted.map(({ result }) => JSON.stringify(result?.checks))).size > 1)
    return {
      student: row.student,
      file: '',
      isCounted: false,
      notes: [`results differ; keep one: ${listFiles(counted)}`],
    }
  const rest = own.filter(other => other !== row)
  return { ...row, notes: rest.length > 0 ? [...notes, `also handed in ${listFiles(rest)}`] : notes }
}

/** Returns why a row gets no mark, or ''. A gradebook cannot show notes, so it gets only complete, unedited totals. */
function whyUnmarked({ result, isCounted, notes }: Omit<Row, 'submission'>, isGradebook: boolean): string {
  if (!result || !isCounted) return notes.filter(Boolean).join('; ')
  const { earned, possible, notGraded } = sumPoints(result.checks)
  if (notGraded === possible && notGraded > 0) return 'nothing was graded'
  if (!isGradebook) return ''
  return describeEdit(result) || (notGraded > 0 ? `${earned} points, but ${notGraded} more were not graded` : '')
}

/** Returns the column's index, or `head.length` for a new one. Canvas appends an id to an assignment's name. */
function findColumn({ head, identifying }: Roster, column: string): number {
  const wanted = column.trim().toLowerCase()
  const columnIndex = head.findIndex(name =>
    [name, name.replace(/ \(\d+\)$/, '')].some(one => one.toLowerCase() === wanted),
  )
  if (identifying.includes(columnIndex))
    throw usageError({
      message: `The column ${column} of the roster identifies students`,
      next: 'Choose the column for the points, such as Grade.',
    })
  return columnIndex < 0 ? head.length : columnIndex
}

/** Follows the roster's own numbers. Otherwise, a semicolon as delimiter implies a decimal comma. */
function findDecimalMark({ rows, delimiter }: Roster): string {
  const number = rows.flatMap(({ cells }) => cells).find(cell => /^\d+[.,]\d\d?$/.test(cell))
  return number?.replace(/\d/g, '') ?? (delimiter === ';' ? ',' : '.')
}

/** Text that a spreadsheet reads as a formula. */
const formulaStart = /^(?!-$|[+-]?[\d.,]+$)[=+\-@]/
/**
 * A formula that calls a function or a program. A gradebook would store an apostrophe, so a file for an import keeps
 * the roster's other texts as they are: `- good work`, `+34 600 000 000`.
 */
const activeFormula = /^=|^[+\-@](\s*\S*[a-z]\(|.*\|.*!)/is

/** RFC 4180, with the byte-order mark by which spreadsheets recognize UTF-8. The first row has the headings. */
function formatCsv(
  rows: readonly (readonly Cell[])[],
  { delimiter = ',', decimalMark = '.', formula = formulaStart } = {},
): string {
  // An apostrophe makes a formula a text.
  const quoteText = (text: string): string => `"${formula.test(text) ? "'" : ''}${text.replaceAll('"', '""')}"`
  function formatCell(cell: Cell = ''): string {
    if (typeof cell === 'string') return cell && quoteText(cell)
    const number = String(cell).replace('.', decimalMark)
    return number.includes(delimiter) ? quoteText(number) : number
  }
  const [head = []] = rows
  return `\uFEFF${rows.map(row => `${head.map((_, i) => formatCell(row[i])).join(delimiter)}\r\n`).join('')}`
}

/** Matches the start of a CSV from an earlier `--collect`, which may be overwritten. */
export const csvStart = (roster: Roster | undefined): RegExp =>
  roster ? /^\uFEFF("[^\n]*"|[,;\t|])/ : /^\uFEFF"student",/
