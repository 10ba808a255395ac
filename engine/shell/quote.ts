/** Words that need no quotes. Excludes `=` (an assignment) and plain numbers (a file descriptor before `>`). */
const plainWord = /^(?![0-9]+$)[A-Za-z0-9_/.,:@%+-]+$/
const reserved = new Set('if then else elif fi do done case esac while until for in function select time'.split(' '))

/**
 * Quotes `value` as one literal word of POSIX sh. Uses single quotes, which dash and bash read alike because nothing is
 * special in them; `$'...'` is bash's own and an injection under dash.
 *
 * Throws `TypeError` for NUL, which no argument can contain.
 */
export function quote(value: string): string {
  if (value.includes('\0')) throw new TypeError('a shell word cannot contain NUL')
  return plainWord.test(value) && !reserved.has(value) ? value : `'${value.replaceAll("'", "'\\''")}'`
}

/**
 * Whether a script may be the argument of `sh -c`. Linux allows 128 KiB for one argument; half of that is left for what
 * wraps the script, which is quoted twice on its way through SSH.
 */
export const fitsInArgument = (script: string): boolean => Buffer.byteLength(quote(quote(script))) <= 64 * 1024
