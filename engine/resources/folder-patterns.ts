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
  'Write alternatives as {a,b} and ranges as [0-9]. Put a backslash before a bracket or brace that is part of a name.'

/** A pattern matches as a glob, and also with everything but `*` taken literally: `[id].js` is a common file name. */
export function parsePattern(option: 'keep' | 'exclude', text: string): Pattern {
  const path = typeof text === 'string' ? text.replace(/^\.\/|\/$/g, '') : ''
  if (path.split('/').some(part => ['', '.', '..'].includes(part)))
    throw new TypeError(
      `folder: ${option} takes paths within the folder, such as 'uploads', not ${JSON.stringify(text)}`,
    )
  const literal = new RegExp(`^${path.replace(/[.+?^${}()|[\]\\]/g, '\\$&').replace(/\*+/g, '.*')}$`, 's')
  const globs = compileGlob(path)
  return {
    text,
    forFind: `./${path.replace(/[\\[?]/g, '\\$&')}`,
    isMalformed: !globs,
    matches: name => literal.test(name) || (globs ?? []).some(glob => glob.test(name)),
  }
}

/** With `bash`, `*` also matches a slash. With `debug`, an invalid range throws instead of matching nothing. */
const globOptions = {
  bash: true,
  dot: true,
  posix: true,
  strictBrackets: true,
  debug: true,
  fastpaths: false,
  flags: 's',
}

/** picomatch would take these for a negation, quotes and groups, but they are common in names: `a (copy).pdf`. */
const literals = /(?<![\\[])[!"()|]/g

function compileGlob(path: string): readonly RegExp[] | undefined {
  try {
    return expandBraces(path).map(glob => picomatch.makeRe(glob.replace(literals, '\\$&'), globOptions))
  } catch {
    return undefined
  }
}

/** Braces come first, as in bash. Within them, picomatch knows no leading `**`, and reads `1..12` as `[1-12]`. */
function expandBraces(glob: string): readonly string[] {
  if (!/(?<!\\)[{}]/.test(glob)) return [glob]
  const [, before, list = '', after] = /^(.*?)(?<!\\)\{((?:\\.|[^{}\\])*)\}(.*)$/s.exec(glob) ?? []
  return listAlternatives(list).flatMap(item => expandBraces(`${before}${item}${after}`))
}

/** Throws for the slips `{a}` and `{a, b}`, which would match nothing that was meant. */
function listAlternatives(list: string): readonly string[] {
  if (list.includes(',') && !/(^|,) | (,|$)/.test(list)) return list.split(/(?<!\\),/)
  if (/^[a-z]\.\.[a-z]$/i.test(list)) return [`[${list.replace('..', '-')}]`]
  const [, from = '', to] = /^(\d{1,4})\.\.(\d{1,4})$/.exec(list) ?? []
  const length = Number(to) - Number(from) + 1
  if (!(length > 0)) throw new SyntaxError(`neither a list nor a range: {${list}}`)
  return Array.from({ length }, (_, index) => String(Number(from) + index).padStart(from.length, '0'))
}

/** For `a/b/c`, returns `a`, `a/b` and `a/b/c`. */
export const withParents = (name: string): readonly string[] =>
  name.split('/').map((_, index, parts) => parts.slice(0, index + 1).join('/'))

/** Whether a pattern matches this path, or a folder above it. */
export const covers = (patterns: readonly Pattern[], name: string): boolean =>
  patterns.some(({ matches }) => withParents(name).some(matches))
