/** Sets a key in the lines of an INI file. Libraries parse and print the whole file, which changes other lines too. */
import { type Eventual, Late } from '../resource/late.ts'
import { Secret } from '../shell/secret.ts'
import { closest } from '../suggest.ts'
import { checkName } from './names.ts'

/** A key of an INI file or a systemd unit. Comments, order and spacing stay. */
export interface IniEdit {
  /** Without brackets. It is added if it is missing. Default: the lines before the first section. */
  readonly section?: string
  /** A new key follows its commented-out example, or else the section's last key. */
  readonly key: string
  /** Written as it is, without added quotes. A list gives one line for each item; `[]` removes the key. */
  readonly value: Eventual<string | Secret> | number | readonly string[]
  /**
   * With `ini`, a comment may follow a value. With the others, a final backslash continues a line; `samba` also ignores
   * case. Default: `systemd` or `samba` below a folder of that name, else `ini`.
   */
  readonly syntax?: 'ini' | 'systemd' | 'samba'
}

/** The text cannot be edited as declared. */
export class EditError extends Error {}

/** Validates an edit of the file at `path`, and adds its default syntax. */
export function completeIniEdit(edit: IniEdit, path: string): IniEdit {
  const {
    section,
    key,
    value,
    syntax = (['systemd', 'samba'] as const).find(name => path.includes(`/${name}/`)) ?? 'ini',
  } = edit
  if (section !== undefined) checkName('section name without brackets', section, /^(?!\s)[^[\]\r\n]+(?<!\s)$/)
  checkName('key', key, /^(?![\s;#[])[^=\r\n]+(?<!\s)$/)
  checkName('syntax (ini, systemd or samba)', syntax, /^(ini|systemd|samba)$/)
  const isScalar = (item: unknown) => typeof item === 'string' || Number.isFinite(item)
  if (!(value instanceof Late || value instanceof Secret || [value].flat().every(isScalar)))
    throw new TypeError(`the value of ${key} must be a string, a number or a list of strings; [] removes the key`)
  return { ...edit, syntax }
}

const header = /^[ \t]*\[[ \t]*([^\]]*?)[ \t]*\][ \t]*(?:[;#].*)?\s*$/
const commentMark = /^[ \t]*[;#]+/
const isSetting = (line: string): boolean => /^[ \t]*[^\s;#]/.test(line)
const indentOf = (line: string): string => /^[ \t]*/.exec(line)?.[0] ?? ''
export const withNewline = (line: string): string => (line.endsWith('\n') ? line : `${line}\n`)

/** Sets the key to exactly these values. Lines include their newline. Throws `EditError`. */
export function setKey(rawLines: readonly string[], values: readonly string[], edit: IniEdit): readonly string[] {
  const { section, key, syntax = 'ini' } = edit
  if (values.some(value => /[\r\n]/.test(value) || (syntax !== 'ini' && value.endsWith('\\'))))
    throw new EditError(`the value of ${key} must fit on one line`)
  const lines = syntax === 'ini' ? rawLines : joinContinued(rawLines)
  const range = findSection(lines, edit)
  if (!range) {
    if (values.length === 0) return lines
    const similar = listSections(lines).find(name => name.toLowerCase() === section?.toLowerCase())
    if (similar) throw new EditError(`the section [${section}] is spelled [${similar}] there`)
    const gap = /\S/.test(lines.at(-1) ?? '') ? ['\n'] : []
    return [...lines.map(withNewline), ...gap, `[${section}]\n`, ...renderLike(lines, key, values)]
  }
  const [start, end] = range
  const body = lines.slice(start, end)
  const pattern = keyPattern(edit)
  if (body.some(line => pattern.test(line)))
    return [...lines.slice(0, start), ...replaceValues(body, values, edit), ...lines.slice(end)]
  if (values.length === 0) return lines
  const isInSection = () => lines.slice(end).some(line => pattern.test(line.replace(commentMark, '')))
  if (section === undefined && !body.some(isSetting) && (syntax === 'systemd' || isInSection()))
    throw new EditError(`${key} needs its section: this file has no keys outside of one`)
  const at = start + findInsertionIndex(body, pattern)
  const added = renderLike(body.some(isSetting) ? body : lines, key, values)
  return [...lines.slice(0, at).map(withNewline), ...added, ...lines.slice(at)]
}

const listSections = (lines: readonly string[]): readonly string[] =>
  lines.flatMap(line => header.exec(line)?.[1] ?? [])

/** Warns of each new section whose name is one typo away from that of an existing one. */
export function findMisspelledSections(path: string, before: string, after: string): readonly string[] {
  const existing = listSections(before.split('\n'))
  return listSections(after.split('\n')).flatMap(name => {
    const intended = !existing.includes(name) && closest(name, existing, 1)
    return intended ? `${path} gets a new section [${name}]. Did you mean [${intended}]?` : []
  })
}

/** systemd.syntax(7): comments within a continued line are skipped. */
function joinContinued(lines: readonly string[]): readonly string[] {
  const joined: string[] = []
  let continues = false
  for (const line of lines) {
    joined.push(continues ? joined.pop() + line : line)
    if (!commentMark.test(line)) continues = /(?<!\\)(\\\\)*\\\r?\n$/.test(line)
  }
  return joined
}

/** Returns the range of the lines below the section's header. */
function findSection(lines: readonly string[], { section, syntax }: IniEdit): readonly [number, number] | undefined {
  const fold = (name: string | undefined) => (syntax === 'samba' ? name?.toLowerCase() : name)
  const names = lines.map(line => fold(header.exec(line)?.[1]))
  const starts = section === undefined ? [0] : names.flatMap((name, index) => (name === fold(section) ? index + 1 : []))
  if (starts.length > 1) {
    const lineNumbers = starts.map(
      start =>
        lines
          .slice(0, start - 1)
          .join('')
          .split('\n').length,
    )
    throw new EditError(`the section [${section}] appears more than once, in lines ${lineNumbers.join(' and ')}`)
  }
  const [start] = starts
  if (start === undefined) return undefined
  const end = names.findIndex((name, index) => index >= start && name !== undefined)
  return [start, end < 0 ? lines.length : end]
}

/** Groups: indent and key; the separator, which a bare key lacks; the value; the end of the line. */
function keyPattern({ key, syntax = 'ini' }: IniEdit): RegExp {
  const name = key.replace(/[^\w ]/g, '\\$&')
  const separator = syntax === 'ini' ? '[=:]' : '='
  return new RegExp(
    `^([ \\t]*${name})(?:([ \\t]*${separator}[ \\t]*)(.*?))?([ \\t]*\\r?\\n?)$`,
    syntax === 'samba' ? 'si' : 's',
  )
}

function replaceValues(body: readonly string[], values: readonly string[], edit: IniEdit): readonly string[] {
  const { key, syntax = 'ini' } = edit
  const pattern = keyPattern(edit)
  const indexes = body.flatMap((line, index) => (pattern.test(line) ? index : []))
  if (indexes.length > 1 && !Array.isArray(edit.value))
    throw new EditError(`${key} is set ${indexes.length} times in its section; pass a list to replace them all`)
  return body.flatMap((line, index) => {
    const occurrence = indexes.indexOf(index)
    if (occurrence < 0) return line
    const next = body[index + 1] ?? ''
    if (syntax === 'ini' && isSetting(next) && indentOf(next).length > indentOf(line).length)
      throw new EditError(
        `the value of ${key} may continue on the next line, which is indented; use a line or replace edit`,
      )
    const value = values[occurrence]
    if (value === undefined) return []
    const [, name = '', separator = '=', old = '', end = ''] = pattern.exec(line) ?? []
    const comment = syntax === 'ini' && commentOf(value) === '' ? commentOf(old) : ''
    const edited = name + separator + value + (value !== '' && /^;/.test(comment) ? ' ' : '') + comment + end
    const more = occurrence === indexes.length - 1 ? values.slice(indexes.length) : []
    return more.length > 0 ? [withNewline(edited), ...renderLike([line], key, more)] : edited
  })
}

/** The comment after a value, outside its quotes. */
const commentOf = (value: string): string =>
  [...value.matchAll(/"[^"]*"|'[^']*'|(^; .*|[ \t]+[;#].*)/g)].find(match => match[1])?.[1] ?? ''

/** Ignores commented-out keys below a commented-out section header: they belong to that other section. */
function findInsertionIndex(body: readonly string[], pattern: RegExp): number {
  const uncommented = body.map(line => line.replace(commentMark, ''))
  const commentedHeader = uncommented.findIndex(line => header.test(line))
  const example = uncommented.findLastIndex(
    (line, index) => (commentedHeader < 0 || index < commentedHeader) && pattern.exec(line)?.[2]?.includes('='),
  )
  return 1 + (example >= 0 ? example : body.findLastIndex(isSetting))
}

/** New lines, indented and spaced as the first key with a value in `lines`. */
function renderLike(lines: readonly string[], key: string, values: readonly string[]): readonly string[] {
  const model = lines.find(line => isSetting(line) && /=[ \t]*\S/.test(line)) ?? '='
  return values.map(value => `${indentOf(model)}${key}${/ ?= ?/.exec(model)?.[0]}${value}\n`)
}
