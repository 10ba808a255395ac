/**
 * A chart may render a new password, certificate or timestamp each time. Two renderings show which parts those are, and
 * the cluster's object has their values from the first install.
 */
import { AndamioError } from '../../../engine/errors.ts'
import type { Json } from '../../../engine/report/events.ts'
import { type AnyObject, refOf, showRef } from '../../api/objects.ts'
import { type FieldPath, fieldAt, type GeneratedField, visitLeaves } from './parsed.ts'

export function findGenerated(object: AnyObject, second: AnyObject): readonly GeneratedField[] {
  const fields: GeneratedField[] = []
  visitLeaves(object, (value, path) => {
    const other = fieldAt(second, path) ?? null
    if (other !== value) fields.push({ path, other })
  })
  return fields
}

/** The object with the generated values that the cluster already has. Throws if an edit would be lost. */
export function keepGenerated(
  object: AnyObject,
  generated: readonly GeneratedField[] | undefined,
  live: AnyObject | undefined,
): AnyObject {
  if (!live) return object
  return replaceFields(object, generated, (value, other, path) => {
    const kept = readField(live, matchByName(path, object, live))
    if (typeof value !== 'string' || typeof other !== 'string' || typeof kept !== 'string') return kept ?? value
    const merged = keepWords(value, other, kept)
    // An annotation holds a time or a checksum, and no password.
    if (path.includes('metadata')) return merged ?? kept
    if (merged !== undefined && hasFixedEnds(merged, value, other)) return merged
    throw new AndamioError({
      code: 'manifest-refused',
      message: `The edit of ${path.join('.')} in ${showRef(refOf(object))} cannot be applied`,
      cause: "the chart generates a part of this field, and that part was not found in the cluster's value",
      next: "Set the existing password in the app's `values`, or undo the edit. To get a new password, delete the object.",
    })
  })
}

/** The object without its generated values, which is the same at each rendering. */
export function withoutGenerated(object: AnyObject, generated: readonly GeneratedField[] | undefined): AnyObject {
  return replaceFields(object, generated, (value, other) => findFixedParts(String(value), String(other)).join(''))
}

function replaceFields(
  object: AnyObject,
  generated: readonly GeneratedField[] | undefined,
  replace: (value: Json, other: Json, path: FieldPath) => Json,
): AnyObject {
  if (!generated?.length) return object
  const copy = structuredClone(object)
  for (const { path, other } of generated) {
    const value = readField(object, path)
    if (value !== undefined) writeField(copy, path, replace(value, decode(object, path, other), path))
  }
  return copy
}

/** A Secret's `stringData` ends up in `data`. */
const locate = (object: AnyObject, path: FieldPath): FieldPath =>
  path[0] === 'stringData' && fieldAt(object, path) === undefined ? ['data', ...path.slice(1)] : path

function encodingOf({ kind }: AnyObject, [field]: FieldPath): BufferEncoding {
  return kind === 'Secret' && field === 'data' ? 'base64' : 'utf8'
}

/** Text is handled as one character for each byte, because a Secret may hold any bytes. */
const decode = (object: AnyObject, path: FieldPath, value: Json): Json =>
  typeof value === 'string' ? Buffer.from(value, encodingOf(object, path)).toString('latin1') : value

function readField(object: AnyObject, field: FieldPath): Json | undefined {
  const path = locate(object, field)
  const value = fieldAt(object, path)
  return value === undefined ? undefined : decode(object, path, value)
}

function writeField(object: AnyObject, field: FieldPath, value: Json): void {
  const path = locate(object, field)
  const parent = fieldAt(object, path.slice(0, -1)) as Record<string, Json>
  parent[String(path.at(-1))] =
    typeof value === 'string' ? Buffer.from(value, 'latin1').toString(encodingOf(object, path)) : value
}

/** The same field in the live object, where a container or a variable may have another index. */
function matchByName(path: FieldPath, object: AnyObject, live: AnyObject): FieldPath {
  const matched: (string | number)[] = []
  for (const [depth, key] of path.entries()) {
    const name = fieldAt(object, [...path.slice(0, depth + 1), 'name'])
    const items = fieldAt(live, matched)
    matched.push(name && Array.isArray(items) ? items.findIndex(item => item?.name === name) : key)
  }
  return matched
}

/** What can be generated inside a longer text: a PEM block, a bcrypt hash, a time, or a run of base64 or UUID digits. */
const word = String.raw`-----BEGIN [^-]+-----[^-]+-----END [^-]+-----|\$2[aby]\$[\w$./]+|\d{4}-\d\d-\d\d[T ][\d:.]+(?: ?[-+][\d:]+|Z)?(?: \S+ m=\S+)?|[\w+/-]+`

/** The text before, between and after the words in which two renderings differ. Empty if all of it is generated. */
function findFixedParts(text: string, other: string): readonly string[] {
  const separator = new RegExp(`(${word})`)
  const [parts, otherParts] = [text.split(separator), other.split(separator)]
  if (parts.length !== otherParts.length || parts.some((part, index) => index % 2 === 0 && part !== otherParts[index]))
    return []
  const fixed = ['']
  for (const [index, part] of parts.entries()) {
    if (part === otherParts[index]) fixed[fixed.length - 1] += part
    else fixed.push('')
  }
  return /\w{2}/.test(fixed.join('')) ? fixed : []
}

/**
 * Takes each generated word from the live text, so that the rest of a URL or a configuration file can still change.
 * Undefined if one is not found.
 */
function keepWords(text: string, other: string, live: string): string | undefined {
  const fixed = findFixedParts(text, other)
  if (fixed.length === 0) return live
  const withGaps = (gap: string): RegExp => new RegExp(`^${fixed.map(RegExp.escape).join(`(${gap})`)}$`)
  const generated = withGaps(word).exec(text)?.slice(1) ?? []
  let result = ''
  let rest = live
  for (const [index, before] of fixed.slice(0, -1).entries()) {
    const after = fixed[index + 1] ?? ''
    const match = findWord(rest, before, after)
    if (!match) return undefined
    const [, found = ''] = match
    rest = rest.slice(match.index + match[0].length)
    // A password that was once set by hand may go on after a punctuation mark.
    if (found.length !== generated[index]?.length) {
      if (withGaps('.+').test(live)) return live
      if (!/^\r?(\n|$)/.test(rest) && rest[0] !== after[0]) return undefined
    }
    result += before + found
  }
  return result + fixed.at(-1)
}

/** Prefers the longer context: all text before the word, its line, its key, or the marks around a URL's password. */
function findWord(live: string, before: string, after: string): RegExpExecArray | undefined {
  const findAll = (pattern: string): readonly RegExpExecArray[] => [...live.matchAll(new RegExp(pattern, 'gm'))]
  for (const context of [before, before.slice(before.trimEnd().lastIndexOf('\n') + 1)]) {
    const [match] = findAll(`^${RegExp.escape(context)}(${word})`)
    if (match) return match
  }
  const isUrl = before.endsWith(':') && after.startsWith('@')
  const [key] = /\w+[^\w\n]+$/.exec(before) ?? []
  const matches = isUrl ? findAll(`:(?!//)(${word})(?=@)`) : key ? findAll(`\\b${RegExp.escape(key)}(${word})`) : []
  return matches.length === 1 ? matches[0] : undefined
}

/**
 * Whether the result begins and ends as both renderings do. This notices an edit where the generated part has
 * punctuation, or shares its word with fixed text. Only whole words count, because a few characters agree by chance.
 */
function hasFixedEnds(result: string, text: string, other: string): boolean {
  const reverse = (value: string): string => [...value].reverse().join('')
  const startsAlike = ([merged = '', one = '', two = '']: readonly string[]): boolean => {
    const common = one.slice(
      0,
      [...one].findIndex((character, index) => character !== two[index]),
    )
    return merged.startsWith(/^.*[a-z]{3}(?=\W)/s.exec(common)?.[0] ?? '')
  }
  return startsAlike([result, text, other]) && startsAlike([result, text, other].map(reverse))
}
