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
export const scalePoints = (earned: number, possible: number, scale: number | undefined): number =>
  scale === undefined || possible === 0 ? earned : Math.round((earned * scale * 100) / possible) / 100

/** Undefined if the cell has no grade, or this one. */
export const describeReplacement = (cell: string, grade: number): string | undefined =>
  /^-?$/.test(cell.trim()) || parseNumber(cell) === grade ? undefined : `${grade} replaces the grade ${cell}`

/** Warns unless the column's maximum is `outOf`, the best grade that is written. */
export function checkMaximum(roster: Roster, column: number, outOf: number): readonly string[] {
  const maxima = new Set(listMaxima(roster, column).map(cell => parseNumber(cell) ?? cell.trim()))
  if (maxima.size === 0) return [`The grades are out of ${outOf}. For a gradebook with another maximum, set --scale.`]
  return [...maxima]
    .filter(maximum => maximum !== outOf)
    .map(maximum => {
      const advice =
        typeof maximum === 'number' && maximum > 0
          ? `run this again with --scale ${maximum}, or set that maximum to ${outOf}`
          : `set that maximum to ${outOf}`
      return `warning: the grades are out of ${outOf}, but the gradebook's maximum for ${roster.head[column]} is ${maximum === '' ? 'blank' : maximum}. Before you import them, ${advice}.`
    })
}

const maximumHeading = /\bm[aáà]x|massim|bestwertung/i

/** Canvas has the maximum in a row above the students, and Moodle's worksheet in the column after the grade. */
function listMaxima({ head, rows }: Roster, column: number): readonly string[] {
  if (column >= head.length) return []
  const row = rows.find(({ cells }) => cells.some(cell => maximumRow.test(cell)))
  if (row) return [row.cells[column] ?? '']
  const columns = head.flatMap((heading, index) => (index !== column && maximumHeading.test(heading) ? index : []))
  const found = columns.length === 1 ? columns[0] : columns.find(index => index === column + 1)
  return found === undefined ? [] : rows.flatMap(({ student, cells }) => (student ? (cells[found] ?? '') : []))
}
