// Joins the results that students have handed in into one CSV.
import { readdir } from 'node:fs/promises'
import { join, sep } from 'node:path'
import * as z from 'zod'
import { usageError } from '../../../engine/errors.ts'
import { clip, oneLine, printable, shortened } from '../../../engine/report/text.ts'
import { addUp, outcomes } from './marks.ts'
import { resultFormat } from './result.ts'
import type { Rubric } from './rubric.ts'
import { readSmallFile } from './small-file.ts'

/** The parts of a result that the CSV uses. Totals are added up again, and texts from clusters are left out. */
const resultShape = z.object({
  format: z.literal(resultFormat),
  student: z
    .string()
    .default('')
    .transform(name => cleanText(name)),
  rubric: z.object({ name: z.string(), sha256: z.string() }),
  target: z.string().default(''),
  time: z.iso.datetime(),
  checks: z.array(z.object({ id: z.string(), points: z.number().min(0), outcome: z.enum(outcomes) })).min(1),
})

type HandedIn = z.infer<typeof resultShape> & { readonly file: string }
type Cell = string | number

/** What must be equal for two results to be compared. */
interface Edition {
  readonly rubric: { readonly name: string; readonly sha256: string }
  readonly checks: readonly { readonly id: string; readonly points: number }[]
}

export interface Collection {
  readonly csv: string
  /** Number of results with points. */
  readonly count: number
  /** `FILE: reason`, for each file that has got no points. */
  readonly leftOut: readonly string[]
}

/** With the byte-order mark, by which spreadsheets recognize UTF-8. */
export const csvStart = /^\uFEFF"student",/

/** Without `rubric`, the one that most results have counts. Throws `no-results`. */
export async function collectResults(folder: string, rubric?: Rubric): Promise<Collection> {
  const { results, unreadable } = await readFolder(folder)
  const edition = rubric ? { rubric, checks: rubric.checks } : findMostCommon(results)
  if (edition === undefined || results.length === 0)
    throw usageError({
      code: 'no-results',
      message: `${folder} has no result of grade`,
      cause: shortened(unreadable, 10).join('\n'),
      next: 'Name the folder with the JSON files that grade --out has written. Unpack archives first.',
    })
  const others = results.filter(result => keyOf(result) !== keyOf(edition))
  const describeOther = ({ rubric: { name } }: HandedIn): string =>
    name === edition.rubric.name ? `another version of the rubric ${name}` : `another rubric: ${name}`
  const rows = results.map((result): readonly Cell[] => {
    const { student, file, time, target, checks } = result
    const { length } = results.filter(other => student !== '' && nameOf(other) === nameOf(result))
    const isOther = others.includes(result)
    const notes = [isOther && describeOther(result), length > 1 && `${length} results of this student`]
    const about = [student, file, time, notes.filter(Boolean).join('; '), target]
    if (isOther) return about
    const { earned, possible, notGraded } = addUp(checks)
    const each = checks.map(({ outcome, points }) => ({ passed: points, failed: 0, 'not-graded': '' })[outcome])
    return [...about, notGraded === possible ? '' : earned, possible, notGraded, ...each]
  })
  const head = ['student', 'file', 'time', 'note', 'lab', 'self-reported points', 'possible', 'not graded']
  return {
    csv: formatCsv([...head, ...edition.checks.map(({ id }) => id)], rows),
    count: results.length - others.length,
    leftOut: [...others.map(result => `${result.file}: ${describeOther(result)}`), ...unreadable].map(cleanText),
  }
}

const nameOf = ({ student }: HandedIn): string => student.toLowerCase()

const keyOf = ({ rubric, checks }: Edition): string =>
  JSON.stringify([rubric.sha256, checks.map(({ id, points }) => [id, points])])

function findMostCommon(results: readonly HandedIn[]): Edition | undefined {
  const groups = new Map<string, HandedIn[]>()
  for (const result of results) groups.set(keyOf(result), [...(groups.get(keyOf(result)) ?? []), result])
  return [...groups.values()].sort((a, b) => b.length - a.length)[0]?.[0]
}

async function readFolder(folder: string): Promise<{ results: readonly HandedIn[]; unreadable: readonly string[] }> {
  const results: HandedIn[] = []
  const unreadable: { readonly file: string; readonly why: string }[] = []
  const submissions = new Set<string>()
  async function visit(path: string): Promise<void> {
    for (const entry of await readdir(join(folder, path), { withFileTypes: true })) {
      if (/^(\..*|__MACOSX|node_modules)$/.test(entry.name)) continue
      const file = join(path, entry.name)
      if (path === '' && (entry.isDirectory() || /\.(html?|xml|pdf)$/i.test(file))) submissions.add(file)
      try {
        if (entry.isDirectory()) await visit(file)
        else if (entry.isSymbolicLink()) throw new Error('it is a symbolic link')
        else if (/\.(zip|tar|t?gz|rar|7z)$/i.test(file)) throw new Error('it is an archive; unpack it')
        else if (/\.json(\.txt)?$/i.test(file)) results.push({ file, ...(await readResult(join(folder, file))) })
      } catch (error) {
        unreadable.push({ file, why: (error as Error).message })
      }
    }
  }
  await visit('').catch((error: Error) => unreadable.push({ file: folder, why: error.message }))
  results.sort((a, b) => nameOf(a).localeCompare(nameOf(b), 'en') || a.time.localeCompare(b.time))
  const isIn = (list: readonly { readonly file: string }[], file: string): boolean =>
    list.some(other => submissionOf(other.file) === submissionOf(file))
  // A project beside a result has other JSON files.
  const named = unreadable.filter(({ file, why }) => why !== otherFormat || !file.includes(sep) || !isIn(results, file))
  const empty = [...submissions].filter(file => !isIn([...results, ...named], file))
  return {
    results,
    unreadable: [
      ...named.map(({ file, why }) => `${file}: ${why}`),
      ...empty.map(file => `${file}: there is no result as JSON`),
    ],
  }
}

/** `ana` for ana/result.json, ana.json and ana.html. */
const submissionOf = (file: string): string =>
  (file.includes(sep) ? file.split(sep)[0] : file.replace(/\.\w+(\.txt)?$/, '')) ?? file

const otherFormat = `it does not have the format ${resultFormat}`

async function readResult(path: string): Promise<z.infer<typeof resultShape>> {
  const text = await readSmallFile(path)
  try {
    return resultShape.parse(JSON.parse(text))
  } catch {
    throw new Error(text.includes(resultFormat) ? 'the result is damaged' : otherFormat)
  }
}

const cleanText = (text: string): string => oneLine(printable(clip(text, 300))).normalize()

/** RFC 4180. An apostrophe keeps a spreadsheet from reading a text as a formula. */
function formatCsv(head: readonly string[], rows: readonly (readonly Cell[])[]): string {
  const formatCell = (cell: Cell = ''): Cell =>
    typeof cell === 'number' || cell === ''
      ? cell
      : `"${cleanText(cell)
          .replace(/^[=+\-@]/, "'$&")
          .replaceAll('"', '""')}"`
  return `\uFEFF${[head, ...rows].map(row => `${head.map((_, i) => formatCell(row[i])).join(',')}\r\n`).join('')}`
}
