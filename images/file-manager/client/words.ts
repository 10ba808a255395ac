import { usageProblem } from './problem.ts'

/** One word of a command, without its quotes. */
export interface Word {
  readonly text: string
  /** `text` with `\` before each quoted glob character: only unquoted ones act as wildcards. */
  readonly pattern: string
}

interface Split {
  /** All words, except a last word with an unclosed quote. */
  readonly words: readonly Word[]
  /** The last word if it may continue, i.e. if no blank follows it. */
  readonly open: { readonly quote: Quote; readonly raw: string; readonly text: string } | undefined
}

type Quote = '' | '"' | "'"

const globCharacters = /[*?[\]\\]/

/** Splits a line like a shell: at blanks, except in quotes and after backslashes. Never throws. */
export function split(line: string): Split {
  const words: Word[] = []
  let [text, pattern, raw, quote]: [string, string, string, Quote] = ['', '', '', '']
  let inWord = false
  const add = (character: string, bare: boolean): void => {
    inWord = true
    text += character
    pattern += !bare && globCharacters.test(character) ? `\\${character}` : character
  }
  for (let at = 0; at < line.length; at++) {
    const character = line.charAt(at)
    if (quote === '' && /\s/.test(character)) {
      if (inWord) words.push({ text, pattern })
      text = pattern = raw = ''
      inWord = false
      continue
    }
    raw += character
    if (character === '\\' && quote !== "'" && at + 1 < line.length) {
      raw += line.charAt(++at)
      add(line.charAt(at), false)
    } else if (character === quote) quote = ''
    else if (quote === '' && (character === '"' || character === "'")) {
      quote = character
      inWord = true
    } else add(character, quote === '')
  }
  if (!inWord) return { words, open: undefined }
  if (quote === '') words.push({ text, pattern })
  return { words, open: { quote, raw, text } }
}

/** Words of a complete line. Throws if a quote is not closed. */
export function parseWords(line: string): readonly Word[] {
  const { words, open } = split(line)
  if (open !== undefined && open.quote !== '')
    throw usageProblem(`the quote ${open.quote} is not closed`, 'Close it, or put a \\ before it.')
  return words
}

/** A word that a shell has already parsed; it may still be a pattern if it was quoted there. */
export const wordOf = (text: string): Word => ({ text, pattern: text })

/** Quotes a name so that it stands for itself when typed. */
export function quoted(name: string, quote: Quote = ''): string {
  if (quote === "'") return name.replaceAll("'", `'\\''`)
  if (quote === '"') return name.replace(/["\\]/g, '\\$&')
  return name.replace(/[\s"'\\*?[\]]/g, '\\$&')
}

/** Formatting for people: names without control characters, sizes, times, and display widths. */

const controlCharacters = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}\p{Cs}]/gu

/** Escapes characters that could move the cursor, change colours or turn the direction of text. */
export const escapeControls = (text: string): string =>
  text.replace(controlCharacters, character => {
    const point = character.codePointAt(0) ?? 0
    return point < 256 ? `\\x${point.toString(16).padStart(2, '0')}` : `\\u{${point.toString(16)}}`
  })

const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']

/** `31 B`, `1.2 MiB`, `640 KiB`. */
export function formatSize(bytes: number): string {
  const power = bytes < 1024 ? 0 : Math.min(units.length - 1, Math.floor(Math.log2(bytes) / 10))
  const value = bytes / 1024 ** power
  return `${power === 0 || value >= 100 ? Math.round(value) : value.toFixed(1)} ${units[power]}`
}

/** `0.4 s`, `12 s`, `3 min 5 s`, `2 h 10 min`. */
export function formatDuration(seconds: number): string {
  if (seconds < 9.95) return `${seconds.toFixed(1)} s`
  const whole = Math.round(seconds)
  if (whole < 60) return `${whole} s`
  const minutes = Math.floor(whole / 60)
  return minutes < 60 ? `${minutes} min ${whole % 60} s` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`
}

/** `2026-11-21 10:53`, in local time. */
export function formatDate(milliseconds: number): string {
  const date = new Date(milliseconds)
  if (Number.isNaN(date.getTime())) return ''.padEnd(16)
  const two = (value: number): string => String(value).padStart(2, '0')
  const day = [date.getFullYear(), two(date.getMonth() + 1), two(date.getDate())].join('-')
  return `${day} ${two(date.getHours())}:${two(date.getMinutes())}`
}

/** `1 file`, `10,000 files`. */
export const pluralize = (count: number, what: string): string =>
  `${count.toLocaleString('en')} ${what}${count === 1 ? '' : 's'}`

const wide =
  /[\p{Script=Han}\p{Script=Hiragana}\p{Script=Katakana}\p{Script=Hangul}\p{Emoji_Presentation}\uff01-\uff60]/u
const zeroWidth = /[\p{Mn}\p{Me}\p{Cf}]/u

/** Width of a text in terminal columns. */
export function widthOf(text: string): number {
  let width = 0
  for (const character of text) width += wide.test(character) ? 2 : zeroWidth.test(character) ? 0 : 1
  return width
}

/** Shortens a text in its middle to fit `columns`, because the end of a name is as important as its beginning. */
export function truncateMiddle(text: string, columns: number): string {
  if (widthOf(text) <= columns) return text
  const characters = [...text]
  const half = (columns - 1) / 2
  const [head, tail] = [takeColumns(characters, Math.ceil(half)), takeColumns(characters.reverse(), Math.floor(half))]
  return `${head.join('')}…${tail.reverse().join('')}`
}

function takeColumns(characters: readonly string[], columns: number): string[] {
  let left = columns
  const end = characters.findIndex(character => {
    left -= widthOf(character)
    return left < 0
  })
  return characters.slice(0, end < 0 ? undefined : end)
}
