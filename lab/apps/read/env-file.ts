/** Env files as Compose reads them: docs.docker.com/reference/compose-file/services/#env_file */

import { existsSync, lstatSync } from 'node:fs'
import { join } from 'node:path'
import { usageError } from '../../../engine/errors.ts'
import { cleanText } from '../../../engine/state/text-file.ts'
import { readText } from '../../../kube/manifest/read/files.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'

const blank = /[ \t]*(?:#.*)?\n/
const variable = /[ \t]*(?:export[ \t]+)?([-\p{L}\p{N}_.[\]]+)[ \t]*/u
const quotedValue = /[ \t]*(?:"((?:\\[\s\S]|[^"\\])*)"|'((?:\\'|[^'])*)')/
const plainValue = /(?![ \t]*["'])([^\n]*)\n/
const statement = new RegExp(
  `${blank.source}|${variable.source}(?:\\n|[=:](?:${quotedValue.source}${blank.source}|${plainValue.source}))`,
  'uy',
)

const escapes: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', '"': '"', '\\': '\\', $: '$$' }

/** What `${NAME}` may refer to, before the file's own lines. The shell does not count, as the project may be untrusted. */
interface Scope {
  /** Of the project, whose `.env` supplies values. */
  readonly folder?: string | undefined
  /** From the files that are listed before this one. */
  readonly earlier?: Readonly<Record<string, string>>
  readonly warn?: (warning: string) => void
}

/** Throws for a line that it cannot read. No message quotes a value. */
export function readEnvFile(path: string, { folder, earlier, warn }: Scope = {}): Record<string, string> {
  const text = `${cleanText(readText(path))}\n`
  const file = showPath(path)
  const variables = new Map<string, string>()
  let outer: ReadonlyMap<string, string> | undefined
  function lookUp(name: string): string | undefined {
    outer ??= new Map(Object.entries({ ...readProjectVariables(folder, path), ...earlier }))
    return outer.get(name) ?? variables.get(name)
  }
  for (let offset = 0, number = 1; offset < text.length;) {
    statement.lastIndex = offset
    const [line, name, double, single, plain] = statement.exec(text) ?? []
    const place = `${file}:${number}`
    const refuse = (message: string, next: string) => usageError({ code: 'app-invalid', message, place, next })
    if (line === undefined)
      throw refuse(
        'This line of the env file is not NAME=value',
        'Close every quote, and put a value of several lines in quotes.',
      )
    offset += line.length
    number += line.split('\n').length - 1
    if (name === undefined) continue
    if ((double ?? single ?? plain) === undefined) {
      // Compose would take the value from its environment. The name is not printed: it may be part of a secret.
      warn?.(`${place}: this line has no value, and is skipped. Write NAME=value`)
      continue
    }
    const value =
      double?.replace(/\\(.)/g, (written, letter: string) => escapes[letter] ?? written) ??
      single?.replaceAll("\\'", "'") ??
      String(plain)
        .replace(/[ \t]#.*/, '')
        .trim()
    if (value.includes('\ufffd')) throw refuse(`The value of ${name} is not UTF-8`, 'Save the file as UTF-8.')
    const onUnset = (isRequired: boolean): void => {
      if (isRequired)
        throw refuse(`The value of ${name} requires a variable that is not set`, 'Set it above this line.')
      warn?.(
        `${place}: the value of ${name} refers to a variable that no env file sets before it. Set that variable, or use single quotes for a literal $`,
      )
    }
    const expanded = single === undefined ? interpolate(value, lookUp, onUnset) : value
    if (expanded.length > maxValueLength)
      throw refuse(`The value of ${name} is longer than 1 MiB`, 'A Secret cannot hold it: put it into a volume.')
    variables.set(name, expanded)
  }
  return Object.fromEntries(variables)
}

/** A link may lead out of the project. */
function readProjectVariables(folder: string | undefined, reader: string): Record<string, string> {
  const file = folder && join(folder, '.env')
  return file && file !== reader && lstatSync(file, { throwIfNoEntry: false })?.isFile() ? readEnvFile(file) : {}
}

const maxValueLength = 2 ** 20

/** `$$`, `$NAME`, `${NAME}` and `${NAME:-word}`, whose word may have two more levels of braces. */
const reference = /\$(?:\$|([a-z_]\w*)|\{([a-z_]\w*)(?:(:?)([-+?])((?:[^{}]|\{(?:[^{}]|\{[^{}]*\})*\})*))?\})/gi

/** Compose drops an unknown `$word`. Here it stays, because it is usually a part of a password. */
function interpolate(
  text: string,
  lookUp: (name: string) => string | undefined,
  onUnset: (isRequired: boolean) => void,
): string {
  let length = 0
  function substitute(written: string, bare?: string, braced?: string, colon?: string, operator?: string, word = '') {
    const name = bare ?? braced
    if (name === undefined) return '$'
    const value = lookUp(name)
    const isSet = colon ? Boolean(value) : value !== undefined
    if (operator === '+') return isSet ? interpolate(word, lookUp, onUnset) : ''
    if (isSet) return value ?? ''
    if (operator === '-') return interpolate(word, lookUp, onUnset)
    onUnset(operator === '?')
    return bare ? written : ''
  }
  return text.replace(reference, (written, bare, braced, colon, operator, word) => {
    // The caller refuses such a value, which could otherwise fill the memory.
    const part = length > maxValueLength ? '' : substitute(written, bare, braced, colon, operator, word)
    length += part.length
    return part
  })
}

/** The template that a project commits instead of the env file: `.env.example`, `.env.dev-sample`. */
export const findExample = (file: string): string | undefined =>
  ['example', 'sample', 'template', 'dist']
    .flatMap(suffix => ['.', '-', '_', ''].map(separator => file + separator + suffix))
    .find(existsSync)
