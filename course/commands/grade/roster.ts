// Reads a class roster, exported by a learning platform or a spreadsheet.
import { isUtf8 } from 'node:buffer'
import { parse } from 'csv-parse/sync'
import { usageError } from '../../../engine/errors.ts'
import { decodeTextFile } from '../../../engine/state/text-file.ts'
import { readBytes } from './small-file.ts'
import type { Sender } from './submissions.ts'

export interface Roster {
  readonly delimiter: string
  readonly head: readonly string[]
  /** The indexes of the columns that identify a student. */
  readonly identifying: readonly number[]
  readonly rows: readonly RosterRow[]
  /** The file, if it is not Unicode. It has been read as Windows-1252, which `chooseEncoding` may correct. */
  readonly legacyBytes?: Uint8Array
}

export interface RosterRow {
  readonly cells: readonly string[]
  /** Undefined for a row that is not a student, such as Canvas's "Points Possible". */
  readonly student: Student | undefined
}

export interface Student {
  /** For messages: `Ana Muñoz (00123)`. */
  readonly label: string
  /** The words of the name, if the roster has one. */
  readonly words: readonly string[]
  /** The student's names and ids, normalized by `keyOf`. */
  readonly keys: ReadonlySet<string>
  readonly ids: Readonly<Record<Sender['platform'], string | undefined>>
}

/** Splits into words, ignoring case, accents, punctuation and leading zeros. */
export const splitWords = (text: string): readonly string[] =>
  text
    .normalize('NFKD')
    .replace(/[\p{M}'’]/gu, '')
    .toLowerCase()
    .match(/[\p{L}\p{N}]+/gu)
    ?.map(word => word.replace(/^0+(?=\d+$)/, '')) ?? []

/** Equal for `Muñoz, Ana` and `ana munoz`. Word order matters only in an email address or an id. */
export const keyOf = (text: string): string =>
  (/[@\d]/.test(text) ? splitWords(text) : splitWords(text).toSorted()).join(' ')

/** Column types by heading, in English, Spanish, Portuguese, French and German; the first match counts. */
const headings = {
  other:
    /\b(group|team|section|course|file|grupo|curso|groupe|gruppe|list|roster|real|percentage|letter)\b|(?<!apellido|cognom|name) \d+$/,
  id: /\b(id|identifier|e ?mail|login|user ?name|student (number|no)|identificador|correo|correu|adreca electronica|usuario|dni|ni[aup]|matricula|identifiant|courriel|matrikelnummer)\b/,
  part: /\b((first|last|given|family|middle) ?names?|(surname|apellido|cognom)[s12]?|sobrenome|prenom|nom de famille|vorname|nachname)\b/,
  name: /^((full|student) )?(name|nombres?|nome|nom)( completo| complet)?$/,
  /** Such as `Nombre del alumno`, but also `Tutor name`. */
  'some name': /\b(name|student|nombres?|alumn[oa]|estudiante|nome|nom)\b/,
}

type ColumnType = keyof typeof headings

const typeOf = (heading: string): ColumnType =>
  (Object.keys(headings) as ColumnType[]).find(type => headings[type].test(splitWords(heading).join(' '))) ?? 'other'

/** The indexes of the columns that describe a student. */
interface Columns {
  readonly ids: readonly number[]
  /** Each set of columns has a student's name. */
  readonly names: readonly (readonly number[])[]
  /** Each set may have the name, because no list of headings has every language: `Nome` with `Cognome`. */
  readonly possibleNames: readonly (readonly number[])[]
}

const emailOrCode = /^(\S+@\S+\.\S+|\p{L}*\d{5,}\p{L}?)$/u
const onlyWords = /^\p{L}[\p{L}\p{M}\s'’.,·ªº-]*$/u

/** Headings decide where they are known, and the cells elsewhere. */
function findColumns(head: readonly string[], records: readonly (readonly string[])[]): Columns {
  const types = head.map(typeOf)
  const ofType = (...wanted: readonly ColumnType[]) => types.flatMap((type, i) => (wanted.includes(type) ? i : []))
  const valuesOf = (column: number) => records.map(cells => cells[column] ?? '').filter(isFilled)
  function hasIds(column: number): boolean {
    const values = valuesOf(column)
    return new Set(values).size === records.length && values.every(value => emailOrCode.test(value))
  }
  const certain = ofType('part', 'name')
  const named = certain.length > 0 ? certain : ofType('some name')
  // Beside a column of surnames, Name is only the first name.
  const names = types.includes('part') ? [named] : named.map(column => [column])
  const unknown = ofType('other', 'some name').filter(
    column => !named.includes(column) && valuesOf(column).some(value => onlyWords.test(value)),
  )
  // A first name and two surnames take three columns.
  const runs = unknown.flatMap(first =>
    [1, 2, 3]
      .map(length => Array.from({ length }, (_, offset) => first + offset))
      .filter(run => run.every(column => unknown.includes(column))),
  )
  const possibleNames = runs.map(run => [...named, ...run].sort((a, b) => a - b))
  return { ids: [...ofType('id'), ...ofType('other').filter(hasIds)], names, possibleNames }
}

/** Throws a usage error. */
export async function loadRoster(file: string): Promise<Roster> {
  try {
    const bytes = await readBytes(file)
    if (bytes[0] === 0x50 && bytes[1] === 0x4b && bytes[2] === 3) throw new Error('it is a workbook, not CSV')
    const text = decodeTextFile(bytes)
    if (text.includes('\0')) throw new Error('it is binary, or UTF-16 without a byte order mark')
    if (isUtf8(bytes) || !text.includes('\uFFFD')) return parseRoster(text)
    return { ...parseRoster(decodeTextFile(bytes, 'windows-1252')), legacyBytes: bytes }
  } catch (error) {
    throw usageError({
      message: 'The roster cannot be used',
      place: file,
      cause: (error as Error).message,
      next: 'Save it as CSV, with one student in each row, below headings such as Name, Email or ID.',
    })
  }
}

/** Excel saves a plain CSV in the code page of its language: Western, Central, Cyrillic, Greek, Turkish or Baltic. */
const codePages = [1252, 1250, 1251, 1253, 1254, 1257].map(number => `windows-${number}`)

const listAccentedWords = (text: string): readonly string[] =>
  text
    .normalize()
    .toLowerCase()
    .match(/\p{L}+/gu)
    ?.filter(word => /\P{ASCII}/u.test(word)) ?? []

/**
 * Reads a roster in the code page that gives the most words of `names`, which are Unicode. A statistical detector has
 * too little text here, and takes Muñoz for the Polish Muńoz. Undefined if no word shows the code page.
 */
export function chooseEncoding(roster: Roster, names: readonly string[]): Roster | undefined {
  const { legacyBytes } = roster
  if (!legacyBytes) return roster
  const known = new Set(names.flatMap(listAccentedWords))
  const [best] = codePages
    .map(codePage => decodeTextFile(legacyBytes, codePage))
    .map(text => ({ text, hits: known.intersection(new Set(listAccentedWords(text))).size }))
    .sort((a, b) => b.hits - a.hits)
  return best?.hits ? parseRoster(best.text) : undefined
}

function parseRoster(text: string): Roster {
  // The right delimiter gives the most headings. The comma loses ties, because headings often contain one.
  const [best] = ['\t', ';', '|', ',']
    .map(delimiter => parseTable(text, delimiter))
    .sort((a, b) => b.head.length - a.head.length)
  const { delimiter = ',', head = [], records = [], error } = best ?? {}
  if (error) throw error
  if (head.length === 0) throw new Error('no line has a column heading for a name, an email address or an id')
  const columns = findColumns(head, records)
  const rows = records.map(cells => {
    if (cells.slice(head.length).some(isFilled)) throw new Error(`the row of ${cells[0]} has more cells than headings`)
    return { cells: head.map((_, i) => cells[i] ?? ''), student: readStudent(head, columns, cells) }
  })
  if (!rows.some(({ student }) => student)) throw new Error('it has no students')
  const identifying = [...columns.ids, ...columns.names.flat()].sort((a, b) => a - b)
  return { delimiter: head.length > 1 ? delimiter : ',', head, identifying, rows }
}

const isHeading = (cell: string): boolean => typeOf(cell) !== 'other' && !cell.includes('@')
const isFilled = (cell: string): boolean => cell.trim() !== ''

/** Leaves out empty rows, and the titles above the headings: they fill fewer cells than a student's row. */
function parseTable(text: string, delimiter: string) {
  const all: string[][] = []
  let error: Error | undefined
  try {
    const keep = (cells: string[]) => void (cells.some(isFilled) && all.push(cells))
    parse(text, { delimiter, relax_column_count: true, relax_quotes: true, trim: true, on_record: keep })
  } catch (thrown) {
    error = thrown as Error
  }
  const widths = all.map(cells => cells.filter(isFilled).length)
  const usual = widths.toSorted((a, b) => a - b)[Math.floor(widths.length / 2)] ?? 0
  const at = all.findIndex((cells, i) => (widths[i] ?? 0) >= usual && cells.some(isHeading))
  const head = all[at] ?? []
  return { delimiter, head, records: all.slice(at + 1).filter(cells => `${cells}` !== `${head}`), error }
}

/** Canvas has this in place of a student's name. */
export const maximumRow = /^\s*(points possibles?|puntos posibles)$/i

function readStudent(head: readonly string[], columns: Columns, cells: readonly string[]): Student | undefined {
  const cellsOf = (indexes: readonly number[]) =>
    indexes.map(index => cells[index] ?? '').filter(cell => splitWords(cell).length > 0)
  const ids = cellsOf(columns.ids)
  const parts = cellsOf(columns.names.flat())
  if (ids.length + parts.length === 0 || maximumRow.test(parts[0] ?? '')) return undefined
  const possibleNames = columns.possibleNames.map(cellsOf).filter(name => name.flatMap(splitWords).length > 1)
  const names = [...columns.names.map(cellsOf), ...possibleNames].flatMap(listSpellings)
  return {
    label: parts.length > 0 ? `${parts.join(' ')}${ids[0] ? ` (${ids[0]})` : ''}` : (ids[0] ?? ''),
    words: [...new Set(parts.flatMap(splitWords))],
    keys: new Set([...ids, ...names].map(keyOf).filter(Boolean)),
    ids: {
      moodle: ids.map(id => /^(?:Participante?|Teilnehmer\S*?) ?(\d+)$/.exec(id)?.[1]).find(Boolean),
      canvas: head.includes('SIS Login ID') ? cells[head.indexOf('ID')] : undefined,
    },
  }
}

function listSpellings(parts: readonly string[]): readonly string[] {
  const words = parts.flatMap(splitWords)
  return [
    parts.join(' '),
    // One column may repeat another.
    [...new Set(words)].join(' '),
    // Canvas joins the words of a name in file names: munozana.
    words.join(''),
    parts.toReversed().flatMap(splitWords).join(''),
  ]
}
