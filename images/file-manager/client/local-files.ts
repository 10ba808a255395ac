import { readdirSync, statSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import type { Word } from './words.ts'

interface LocalMatch {
  /** Path for messages, and for opening it from `folder`. */
  readonly path: string
  /** Found by a pattern: anything but a file is then skipped. */
  readonly byPattern: boolean
}

/** Local files that a word of a command refers to: one path, or all matches of a pattern, sorted. */
export function findLocal({ text, pattern }: Word, folder: string): readonly LocalMatch[] {
  const [path, expandedPattern] = text.startsWith('~/')
    ? [join(homedir(), text.slice(2)), join(homedir(), pattern.slice(2))]
    : [text, pattern]
  if (!isPattern(pattern) || statLocal(folder, path) !== undefined) return [{ path, byPattern: false }]
  return walk(expandedPattern, folder).map(found => ({ path: found, byPattern: true }))
}

export const statLocal = (folder: string, path: string) => {
  try {
    return statSync(pathFrom(folder, path), { throwIfNoEntry: false })
  } catch {
    return undefined // not a folder, or no permission
  }
}

export const pathFrom = (folder: string, path: string): string => (path.startsWith('/') ? path : `${folder}/${path}`)

/** Names in a folder; empty if it cannot be read. */
export function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder).sort()
  } catch {
    return []
  }
}

function walk(pattern: string, folder: string): string[] {
  let found = [pattern.startsWith('/') ? '/' : '']
  const steps = pattern.split('/').filter(step => step !== '')
  for (const [index, step] of steps.entries()) {
    const last = index === steps.length - 1
    found = found.flatMap(before => {
      const names = isPattern(step) ? namesIn(pathFrom(folder, before)).filter(matcher(step)) : [unescapePattern(step)]
      const paths = names.map(name => `${before}${name}`)
      if (last) return isPattern(step) ? paths : paths.filter(path => statLocal(folder, path) !== undefined)
      return paths.filter(path => statLocal(folder, path)?.isDirectory()).map(path => `${path}/`)
    })
  }
  return found
}

/** Shell patterns for names: `*`, `?`, `[a-z]`, `[!a-z]`; `\` escapes the next character. */

export const isPattern = (pattern: string): boolean => /[*?]|\[[^\]]+\]/.test(pattern.replace(/\\./g, ''))

/** Removes the backslashes. */
const unescapePattern = (pattern: string): string => pattern.replace(/\\(.)/g, '$1')

/** Returns a matcher for names. Hidden names only match patterns that begin with a dot. */
export function matcher(pattern: string): (name: string) => boolean {
  const tokens = pattern.match(/\\.|\[!?\]?[^\]]*\]|[\s\S]/gu) ?? []
  const expression = tryCompile(tokens.map(expressionOf).join(''))
  const showsHidden = pattern.startsWith('.')
  return name => (showsHidden || !name.startsWith('.')) && (expression?.test(name) ?? name === unescapePattern(pattern))
}

/** Undefined for an invalid pattern: `[z-a]`. */
function tryCompile(source: string): RegExp | undefined {
  try {
    return new RegExp(`^${source}$`, 'su')
  } catch {
    return undefined
  }
}

function expressionOf(token: string): string {
  if (token === '*') return '.*'
  if (token === '?') return '.'
  if (token.length > 2 && token.startsWith('[')) {
    const not = token.charAt(1) === '!'
    const set = token.slice(not ? 2 : 1, -1)
    return `[${not ? '^' : ''}${set.replace(/[\\\]^[]/g, '\\$&')}]`
  }
  return RegExp.escape(token.startsWith('\\') && token.length > 1 ? token.slice(1) : token)
}
