// The column of a gradebook that gets the points: its maximum, and the grades that it has already.
import { usageError } from '../../../engine/errors.ts'
import { maximumRow, type Roster } from './roster.ts'

/** `7.5`, `7,5`, `1,000.00` or `1.000,00`; undefined for any other text. */
function parseNumber(text: string): number | undefined {
  const plain = text.trim().replace(/[.,\s](?=\d{3}[.,]\d)/g, '')
  return /^\d+([.,]\d+)?$/.test(plain) ? Number(plain.replace(',', '.')) : undefined
}

/** Parses the value of `--scale`. Throws a usage error. */
export function parseScale(text: string | undefined): number | undefined {
  const scale = parseNumber(text ?? '')
  // 1,000 may be one or a thousand.
  if (text === undefined || (scale && !/[.,]\d{3}$/.test(text))) return scale
  throw usageError({
    message: `--scale ${text} is not a number above 0 with at most two decimals`,
    next: "Give the gradebook's maximum, such as 100 or 7.5.",
  })
}

/** Gradebooks show two decimals. */
export const scalePoints = (earned: number, possible: number, scale: number): number =>
  scale === possible || possible === 0 ? earned : Math.round((earned * scale * 100) / possible) / 100

/** Undefined if the cell has no grade, or this one. */
export const describeReplacement = (cell: string, grade: number): string | undefined =>
  /^-?$/.test(cell.trim()) || parseNumber(cell) === grade ? undefined : `${grade} replaces the grade ${cell}`

/** The maximum that the roster states for the column. Throws a usage error if it states none, or several. */
export function requireMaximum(roster: Roster, column: number, possible: number): number {
  const [maximum, ...others] = new Set(listMaxima(roster, column).flatMap(cell => parseNumber(cell) || []))
  if (maximum !== undefined && others.length === 0) return maximum
  const heading = roster.head[column] ?? 'a new column'
  throw usageError({
    message:
      maximum === undefined
        ? `The roster states no maximum for ${heading}, so the grade for full marks is unknown`
        : `The roster has several maxima for ${heading}: ${[maximum, ...others].join(', ')}`,
    next: `Give the gradebook's maximum, such as --scale 100. To keep the rubric's points, give --scale ${possible}.`,
  })
}

/** Says what the grades are out of, if that is not the rubric's total or not the column's maximum. */
export function checkMaximum(roster: Roster, column: number, outOf: number, possible: number): readonly string[] {
  const maxima = new Set(listMaxima(roster, column).map(cell => parseNumber(cell) ?? cell.trim()))
  const other = [...maxima].find(maximum => maximum !== outOf)
  if (other !== undefined)
    return [
      `warning: the grades are out of ${outOf}, but the gradebook's maximum for ${roster.head[column]} is ${other === '' ? 'blank' : other}. Before you import them, set that maximum to ${outOf}.`,
    ]
  return outOf === possible ? [] : [`The rubric's ${possible} points are scaled to the gradebook's maximum, ${outOf}.`]
}

/** Moodle's gradebook has the grades of an assignment under a heading such as `Max flow (Real)`. */
const maximumHeading = /(\bm[aáà]x|massim|bestwertung)(?!.*\(Real\)$)/i

/** Canvas has the maximum in a row above the students, and Moodle's worksheet in the column after the grade. */
function listMaxima({ head, rows }: Roster, column: number): readonly string[] {
  if (column >= head.length) return []
  const row = rows.find(({ cells }) => cells.some(cell => maximumRow.test(cell)))
  if (row) return [row.cells[column] ?? '']
  const columns = head.flatMap((heading, index) => (index !== column && maximumHeading.test(heading) ? index : []))
  const found = columns.length === 1 ? columns[0] : columns.find(index => index === column + 1)
  return found === undefined ? [] : rows.flatMap(({ student, cells }) => (student ? (cells[found] ?? '') : []))
}
