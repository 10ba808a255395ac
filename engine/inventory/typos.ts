import type { Problem } from '../errors.ts'
import { providerFields } from './provider-fields.ts'

/** The likely mistake behind an error of the parser or the schema. */
export interface Typo extends Problem {
  /** The typo's offset in the text, if it differs from the error's. */
  readonly offset?: number
}

const fields = Object.values(providerFields).flatMap(({ settings, host }) => [settings, host].flatMap(Object.keys))
const keys = new Set(['lab', 'provider', 'source', 'hosts', 'groups', 'vars', 'children', ...fields])

/** Ansible's variables that have another name in an andamio inventory. */
const ansibleNames: Readonly<Record<string, string>> = {
  ansible_host: 'address',
  ansible_ssh_host: 'address',
  ansible_port: 'port',
  ansible_ssh_port: 'port',
  ansible_user: 'user',
  ansible_ssh_user: 'user',
  ansible_ssh_private_key_file: 'key',
  access_ip: 'internal',
  ip: 'internal',
}

const lookalikes: readonly (readonly [RegExp, string, string])[] = [
  [/[\u00A0\u2000-\u200A\u202F\u205F\u3000]/, 'a non-ASCII space', 'replace it by an ordinary space'],
  [/[\u200B-\u200F\u2060\uFEFF\u00AD]/, 'an invisible character', 'remove it, or type the line again'],
  [/[\u2018-\u201F\u00AB\u00BB]/, 'a typographic quotation mark', 'replace it by " or leave it out'],
  [/[\u2010-\u2015\u2212]/, 'a typographic dash', 'replace it by an ordinary hyphen'],
  [/[\uFF01-\uFF5E]/, 'a full-width character', 'replace it by the ordinary one'],
  [/\uFFFD/, 'a character that is not UTF-8', 'save the file as UTF-8'],
]

/** Finds a character that looks like another one, or is invisible. */
export function findLookalike(text: string): (Typo & { readonly offset: number }) | undefined {
  const found = lookalikes.flatMap(([pattern, what, next]) => {
    const at = text.search(pattern)
    if (at < 0) return []
    const code = text.charCodeAt(at).toString(16).toUpperCase().padStart(4, '0')
    return [{ offset: at, message: `there is ${what} (U+${code}) here`, next }]
  })
  return found.sort((one, other) => one.offset - other.offset)[0]
}

/** Explains an invalid key: a value joined to it, a character that looks like another one, or Ansible's name for it. */
export function findTypoInKey(key: string, known: readonly string[] = []): Typo | undefined {
  const [, name, separator, value = ''] = /^([\w-]+)\s*([:=])\s*(\S*)/.exec(key) ?? []
  const next = `write ${name}: ${/^[{[]/.test(value) ? '...' : value}`
  if (separator === '=') return { message: 'a colon is missing', next }
  const typo = findLookalike(key)
  if (typo) return { message: typo.message, next: typo.next }
  if (separator === ':') return { message: 'a space is missing after the colon', next }
  const field = Object.hasOwn(ansibleNames, key) ? ansibleNames[key] : undefined
  return field && known.includes(field) ? { message: 'unknown key', next: `it is called ${field} here` } : undefined
}

/** Explains a string where a map was expected: `cp w1` for two lines without their colons. */
export function findTypoInMap(text: string): Typo | undefined {
  const names = text.split(/\s+/)
  if (/[:=]/.test(text)) return findTypoInKey(text)
  if (!names.every(name => /^[\w.[\]-]+$/.test(name))) return undefined
  return {
    message: names.length === 1 ? `a colon is missing after ${text}` : 'colons are missing after these names',
    next: `write ${names[0]}: { ... }`,
  }
}

/** Finds the mistake behind an error of the YAML parser at `offset`, which only shows where the parser stopped. */
export function findTypoInSyntax(text: string, offset: number, error: string): Typo | undefined {
  const start = text.lastIndexOf('\n', offset - 1) + 1
  const line = /^.*/.exec(text.slice(start))?.[0] ?? ''
  const code = line.replace(/(^|\s)#.*$/, '')
  const typo = findLookalike(code)
  if (typo) return { ...typo, offset: start + typo.offset }

  const open = findUnclosed(text, offset)
  if (open && (/^Missing closing|must be sufficiently indented|and end with a/.test(error) || open.quote))
    return { message: `this ${text[open.offset]} is not closed`, next: 'close it, or remove it', offset: open.offset }
  const findKey = (pattern: RegExp) => {
    const match = [...code.matchAll(pattern)].find(([, key = '']) => keys.has(key))
    return match && { key: match[1], offset: start + match.index + match[0].indexOf(match[1] ?? '') }
  }
  const noSpace = findKey(/(?:^\s*|[{,]\s*)([a-zA-Z]+):(?=[^\s,}\]])/g)
  if (noSpace)
    return { message: 'a space is missing after the colon', next: `write ${noSpace.key}: ...`, offset: noSpace.offset }
  const noComma = open && findKey(/[^\s{,:]\s+([a-zA-Z]+):(?=\s)/g)
  if (noComma) return { message: `a comma is missing before ${noComma.key}`, next: 'add it', offset: noComma.offset }
  const range = [...code.matchAll(/[\w.-]+\[\w+:\w+(:\w+)?\][\w.-]*/g)].find(
    ({ index, 0: { length } }) => start + index <= offset && offset < start + index + length,
  )
  if (open && range) return { message: 'a range needs quotes here', next: `write "${range[0]}"` }
  if (/^Tabs are not allowed/.test(error))
    return { message: 'this line begins with a tab', next: 'indent it by spaces' }
  const isName = /followed by map values|on a single line/.test(error) && !/[:=]/.test(code)
  return isName ? findTypoInMap(code.trim()) : undefined
}

/** Rephrases the YAML parser's errors for users. */
export function explainSyntaxError(error: string): Typo {
  const [, message = error, next = 'check indentation, colons and quotes here'] =
    syntaxErrors.find(([pattern]) => pattern.test(error)) ?? []
  return { message, next }
}

const syntaxErrors: readonly (readonly [pattern: RegExp, message: string, next: string])[] = [
  [/start at the same column/, 'this line is indented differently from those before it', 'align them'],
  [/^Unexpected flow-(map|seq)-end/, 'this bracket has no opening one', 'remove it, or add the one that it closes'],
]

/** Returns the last bracket or quotation mark before `end` that is not closed. */
function findUnclosed(text: string, end: number): { readonly offset: number; readonly quote: boolean } | undefined {
  const brackets: number[] = []
  for (let i = 0; i < end; i++) {
    const char = text[i] as string
    const startsToken = i === 0 || /[\s[{,:]/.test(text[i - 1] as string)
    if (char === '#' && startsToken) i = indexOrEnd(text.indexOf('\n', i), end)
    else if ((char === '"' || char === "'") && startsToken) {
      const from = i
      do i = indexOrEnd(text.indexOf(char, i + 1), end)
      while (i < end && char === '"' && text[i - 1] === '\\')
      if (i >= end) return { offset: from, quote: true }
    } else if (char === '[' || char === '{') brackets.push(i)
    else if (char === ']' || char === '}') brackets.pop()
  }
  const last = brackets.at(-1)
  return last === undefined ? undefined : { offset: last, quote: false }
}

const indexOrEnd = (found: number, end: number): number => (found < 0 ? end : found)
