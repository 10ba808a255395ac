/** The edits of `editFile`, as pure functions from text to text. */
import type { Change } from '../report/events.ts'
import { type Eventual, known, Late } from '../resource/late.ts'
import { Secret, secretDigest } from '../shell/secret.ts'
import { bytes, sha256 } from './content.ts'
import { EditError, type IniEdit, setKey, withNewline } from './ini-edits.ts'
import { checkName } from './names.ts'

/** A line that the file must have. */
export interface LineEdit {
  /** The whole line, without its end. */
  readonly line: Eventual<string | Secret>
  /** The line replaces the last one that matches: `/^#?Port /`. If none does, it is inserted. */
  readonly match?: RegExp
  /**
   * Replaces the first match instead, which is the one that sshd uses. Without this option, the edit is refused if an
   * earlier line that is no comment would contradict it.
   */
  readonly first?: boolean
  /** Removes all other lines that match. */
  readonly unique?: boolean
  /** Inserts after the last line that matches. Default, and if none matches: at the end. */
  readonly after?: RegExp
  /** Inserts before the first line that matches. */
  readonly before?: RegExp
}

/** Lines between the comments `# BEGIN name` and `# END name`. */
export interface BlockEdit {
  /** The lines. An empty text removes the block. */
  readonly block: Eventual<string | Secret>
  /** Tells the blocks of a file apart. Default `andamio`. */
  readonly name?: string
  /** A comment in the file's syntax, with `{}` for its text: `<!-- {} -->`. Default `# {}`. */
  readonly comment?: string
  /** Inserts after the last line that matches. Default, and if none matches: at the end. */
  readonly after?: RegExp
  /** Inserts before the first line that matches. */
  readonly before?: RegExp
}

/** Replaces every match. */
export interface ReplaceEdit {
  /** `^` and `$` match at every line. */
  readonly replace: RegExp
  /** `$1` is the first group, except in a secret. */
  readonly with: Eventual<string | Secret>
}

/** Removes lines. */
export interface RemoveEdit {
  /** A whole line, or a pattern. */
  readonly remove: string | RegExp
}

export type Edit = LineEdit | BlockEdit | IniEdit | ReplaceEdit | RemoveEdit

/** The text that an edit writes. */
export function textOf(edit: Edit): Eventual<string | Secret> {
  if ('line' in edit) return edit.line
  if ('block' in edit) return edit.block
  if ('key' in edit)
    return edit.value instanceof Late || edit.value instanceof Secret ? edit.value : [edit.value].flat().join(', ')
  return 'replace' in edit ? edit.with : ''
}

/** Whether the file has the edit's text afterwards, whatever it had before. */
export const isInsertion = (edit: Edit): boolean =>
  'line' in edit || ('block' in edit && edit.block !== '') || ('key' in edit && !removesKey(edit))

const removesKey = ({ value }: IniEdit): boolean => Array.isArray(value) && value.length === 0

/** Describes a pending edit. Shows only what the role declares, never the text of the host's file. */
export function changeOf(edit: Edit, index: number): Change {
  if ('remove' in edit) return { attribute: `line ${edit.remove}`, before: 'present', after: 'absent' }
  if ('replace' in edit) return { attribute: `text ${edit.replace}`, before: 'present', after: describeText(edit.with) }
  if ('key' in edit) {
    const attribute = edit.section === undefined ? `key ${edit.key}` : `key [${edit.section}] ${edit.key}`
    return removesKey(edit)
      ? { attribute, before: 'present', after: 'absent' }
      : { attribute, before: 'different', after: describeText(textOf(edit)) }
  }
  if ('block' in edit) {
    const after = edit.block === '' ? 'absent' : describeText(edit.block, sha256)
    return { attribute: `block ${edit.name ?? 'andamio'}`, before: 'different', after }
  }
  return typeof edit.line === 'string'
    ? { attribute: `line ${JSON.stringify(edit.line)}`, before: 'absent', after: 'present' }
    : { attribute: `line of edit ${index + 1}`, before: 'absent', after: describeText(edit.line) }
}

function describeText(text: Eventual<string | Secret>, summarize = (value: string) => value): Change['after'] {
  const value = known(text)
  if (value === undefined) return { late: (text as Late<string>).what }
  return value instanceof Secret ? secretDigest(value.reveal()) : summarize(value)
}

/**
 * Keeps the file's byte order mark and line endings. A missing final newline is added only if a line is appended.
 * Throws `EditError`.
 */
export function applyEdit(text: string, edit: Edit): string {
  if (text.startsWith('\ufeff')) return `\ufeff${applyEdit(text.slice(1), edit)}`
  const isCrlf = text.includes('\r\n') && !/(?<!\r)\n/.test(text)
  if (!isCrlf) return editText(text, edit)
  return editText(text.replaceAll('\r\n', '\n'), edit).replace(/\r?\n/g, '\r\n')
}

function editText(text: string, edit: Edit): string {
  const written = String(bytes(textOf(edit)))
  if ('replace' in edit) {
    const pattern = new RegExp(edit.replace, `${edit.replace.flags.replace(/[gm]/g, '')}gm`)
    return known(edit.with) instanceof Secret ? text.replace(pattern, () => written) : text.replace(pattern, written)
  }
  // Each line keeps its newline.
  const lines = text.match(/[^\n]*\n|[^\n]+/g) ?? []
  if ('remove' in edit) return lines.filter(line => !matches(line, edit.remove)).join('')
  if ('key' in edit) return setKey(lines, Array.isArray(edit.value) ? edit.value.map(String) : [written], edit).join('')
  return ('line' in edit ? setLine(lines, written, edit) : setBlock(lines, written, edit)).join('')
}

const withoutEnd = (line: string): string =>
  line.endsWith('\n') ? line.slice(0, line.endsWith('\r\n') ? -2 : -1) : line

/** Uses `search`, which ignores the `lastIndex` of a global pattern. */
function matches(line: string, pattern: string | RegExp | undefined): boolean {
  return pattern instanceof RegExp ? withoutEnd(line).search(pattern) >= 0 : withoutEnd(line) === pattern
}

function setLine(lines: readonly string[], desired: string, edit: LineEdit): readonly string[] {
  if (/[\r\n]/.test(desired)) throw new EditError('a line contains a line break; use a block for several lines')
  const isCandidate = (line: string) => matches(line, desired) || matches(line, edit.match)
  const at = edit.first ? lines.findIndex(isCandidate) : lines.findLastIndex(isCandidate)
  if (at < 0) return insert(lines, `${desired}\n`, edit)
  const old = lines[at] ?? ''
  const edited = lines.with(at, desired + old.slice(withoutEnd(old).length))
  return edit.unique ? edited.filter((line, index) => index === at || !isCandidate(line)) : edited
}

/** Throws `EditError` if an edit of `text` leaves an earlier setting in force, or keeps it only in a later section. */
export function refuseEarlierMatch(text: string, edit: Edit): void {
  if (!('line' in edit) || !edit.match || edit.first !== undefined || known(edit.line) === undefined) return
  const desired = String(bytes(edit.line))
  const lines = text.replace(/^\ufeff/, '').split(/\r?\n/)
  const isCandidate = (line: string) => line === desired || matches(line, edit.match)
  const isActive = (line: string) => isCandidate(line) && !/^\s*(#|;|\/\/|$)/.test(line)
  const last = lines.findLastIndex(isCandidate)
  const earlier = lines.slice(0, Math.max(0, last))
  const at = earlier.findIndex(line => isActive(line) && (edit.unique || !isSameSetting(line, desired)))
  if (at < 0 || (edit.unique && !earlier.slice(at).some(line => /^\s*(Match\s|Host\s|\[)/i.test(line)))) return
  const effect = edit.unique
    ? `would be removed, and only line ${last + 1}, in a later section, would be set`
    : `would stay as it is, and may override line ${last + 1}`
  throw new EditError(
    `line ${at + 1} also matches ${edit.match}: it ${effect}. ` +
      'To change the first match, which is the one that sshd uses, set first: true; for the last one, set first: false',
  )
}

const isSameSetting = (one: string, other: string): boolean =>
  one.trim().split(/\s+/).join() === other.trim().split(/\s+/).join()

function setBlock(lines: readonly string[], body: string, edit: BlockEdit): readonly string[] {
  const [begin, end] = markersOf(edit)
  const positions = (marker: string) => lines.flatMap((line, index) => (matches(line, marker) ? index : []))
  const [begins, ends] = [positions(begin), positions(end)]
  if (begins.length + ends.length === 0)
    return body === '' ? lines : insert(lines, `${begin}\n${withNewline(body)}${end}\n`, edit)
  const [[first = 0], [last = 0]] = [begins, ends]
  if (begins.length !== 1 || ends.length !== 1 || last < first)
    throw new EditError(`the lines "${begin}" and "${end}" must each occur once, in this order`)
  return body === ''
    ? lines.toSpliced(first, last - first + 1)
    : lines.toSpliced(first + 1, last - first - 1, withNewline(body))
}

function markersOf({ name = 'andamio', comment = '# {}' }: BlockEdit): readonly [begin: string, end: string] {
  checkName('single-line comment containing {}', comment, /^.*\{\}.*$/)
  return [comment.replace('{}', () => `BEGIN ${name}`), comment.replace('{}', () => `END ${name}`)]
}

function insert(lines: readonly string[], text: string, { after, before }: LineEdit | BlockEdit): readonly string[] {
  const previous = lines.findLastIndex(line => matches(line, after))
  const next = lines.findIndex(line => matches(line, before))
  const at = previous >= 0 ? previous + 1 : next >= 0 ? next : lines.length
  return [...lines.slice(0, at).map(withNewline), text, ...lines.slice(at)]
}
