/** The patterns of the options `keep` and `exclude` of `folder`. */
import picomatch from 'picomatch'

export interface Pattern {
  readonly text: string
  /** For `find -path`, which matches some of the same paths, and no others. */
  readonly forFind: string
  /** It is no valid glob, so only its `*` has a meaning. */
  readonly isMalformed: boolean
  /** `name` is a path within the folder. */
  matches(name: string): boolean
}

export const malformedAdvice: string =
  'Check its brackets, braces and ranges. Put a backslash before a bracket or brace that is part of a name.'

/** A pattern matches as a glob, and also with everything but `*` taken literally: `[id].js` is a common file name. */
export function parsePattern(option: 'keep' | 'exclude', text: string): Pattern {
  const path = typeof text === 'string' ? text.replace(/^\.\/|\/$/g, '') : ''
  if (path.split('/').some(part => ['', '.', '..'].includes(part)))
    throw new TypeError(
      `folder: ${option} takes paths within the folder, such as 'uploads', not ${JSON.stringify(text)}`,
    )
  const literal = new RegExp(`^${path.replace(/[.+?^${}()|[\]\\]/g, '\\$&').replace(/\*+/g, '.*')}$`, 's')
  const glob = compileGlob(path)
  return {
    text,
    forFind: `./${path.replace(/[\\[?]/g, '\\$&')}`,
    isMalformed: !glob,
    matches: name => literal.test(name) || glob?.test(name) === true,
  }
}

/** With `bash`, `*` also matches a slash. With `debug`, an invalid range throws instead of matching nothing. */
const globOptions = { bash: true, dot: true, posix: true, strictBrackets: true, debug: true, flags: 's', expandRange }

function compileGlob(path: string): RegExp | undefined {
  const syntax = path.replace(/\\.|\[.+?\]/g, '')
  if (syntax.split('{').length !== syntax.split('}').length) return undefined
  // picomatch would take these for a negation, for quotes, and for the groups of a regular expression.
  const literals = /[@?+*]\(/.test(syntax) ? /(?<![\\[])[!"]/g : /(?<![\\[])[!"()|]/g
  try {
    return picomatch.makeRe(path.replace(literals, '\\$&'), { ...globOptions, fastpaths: false })
  } catch {
    return undefined
  }
}

/** By itself, picomatch reads `{1..12}` as `[1-12]`. */
function expandRange(from: string, to: string): string {
  if (from.length === 1 && to.length === 1) return `[${from}-${to}]`
  const length = Number(to) - Number(from) + 1
  if (!(length > 0 && length <= 10_000)) throw new RangeError(`not a range: ${from}..${to}`)
  const numbers = Array.from({ length }, (_, index) => String(Number(from) + index).padStart(from.length, '0'))
  return `(?:${numbers.join('|')})`
}

/** For `a/b/c`, returns `a`, `a/b` and `a/b/c`. */
export const withParents = (name: string): readonly string[] =>
  name.split('/').map((_, index, parts) => parts.slice(0, index + 1).join('/'))

/** Whether a pattern matches this path, or a folder above it. */
export const covers = (patterns: readonly Pattern[], name: string): boolean =>
  patterns.some(({ matches }) => withParents(name).some(matches))
