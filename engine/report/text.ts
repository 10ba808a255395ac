import { stripVTControlCharacters } from 'node:util'

/** `0.4 s`, `12 s`, `5 min`, `3 min 20 s`, `1 h 05 min`. */
export function duration(seconds: number): string {
  if (seconds < 9.95) return `${seconds.toFixed(1)} s`
  const whole = Math.round(seconds)
  if (whole < 60) return `${whole} s`
  if (whole < 3600) {
    const rest = whole % 60
    return `${Math.floor(whole / 60)} min${rest === 0 ? '' : ` ${String(rest).padStart(2, '0')} s`}`
  }
  return `${Math.floor(whole / 3600)} h ${String(Math.floor((whole % 3600) / 60)).padStart(2, '0')} min`
}

/** `1,204`. Without `Intl`, because its first use takes Node 40 ms. */
export const withThousands = (count: number): string => String(count).replace(/\B(?=(\d{3})+$)/g, ',')

/** `1,204 MB`. Only 0 bytes is `0 MB`. */
export const megabytes = (bytes: number): string => `${withThousands(Math.round(bytes / 1e6) || Math.sign(bytes))} MB`

/** `16 GiB`, `1.5 GiB`. */
export const gibibytes = (bytes: number): string => `${Number((bytes / 2 ** 30).toFixed(2))} GiB`

/** `41 MB`, `6.14 GiB`. */
export const formatSize = (bytes: number): string => (bytes < 2 ** 30 ? megabytes : gibibytes)(bytes)

/** `1 host`, `3 hosts`, `1,204 objects`. */
export const counted = (count: number, noun: string): string =>
  `${withThousands(count)} ${noun}${count === 1 || noun === '' ? '' : 's'}`

/**
 * Strips terminal control sequences from untrusted text (a host's stderr, a file's content). Keeps newlines; tabs
 * become spaces so that columns can be counted.
 */
export const printable = (text: string): string =>
  // Also the bidirectional overrides, which change the visible order of a line.
  stripVTControlCharacters(text)
    .replace(/\t/g, '    ')
    .replace(/[\0-\x09\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g, '')

const unprintable = /[\0-\x09\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/

/** Nearly all events are, and a large folder has tens of thousands, so they are not copied. */
function isPrintable(value: unknown): boolean {
  if (typeof value === 'string') return !unprintable.test(value)
  if (value === null || typeof value !== 'object') return true
  return Object.keys(value).every(key => isPrintable(key) && isPrintable(Reflect.get(value, key)))
}

/** Applies `printable` to every string in a value. Human-readable reporters call it on every event first. */
export function sanitize<T>(value: T): T {
  if (isPrintable(value)) return value
  if (typeof value === 'string') return printable(value) as T
  if (Array.isArray(value)) return value.map(sanitize) as T
  if (value === null || typeof value !== 'object') return value
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [printable(key), sanitize(part)])) as T
}

export const oneLine = (text: string): string => text.replace(/\s*\n\s*/g, ' ').trim()

/** At most `width` characters, with an ellipsis if something was cut. */
export const clip = (text: string, width: number): string =>
  text.length <= width ? text : `${text.slice(0, Math.max(0, width - 1))}…`

/** Like `clip`, but cuts the middle: a sentence starts with its subject and ends with the problem. */
export function clipMiddle(text: string, width: number): string {
  if (text.length <= width) return text
  const end = Math.floor((width - 1) * 0.4)
  return `${text.slice(0, width - 1 - end)}…${text.slice(text.length - end)}`
}

/** A command that ends a line: alone, after a colon or `run`, or with its label in a table. */
const finalCommand =
  /(^|(?<!\S)\S+ {2,}|(?<=: |\brun ))(npx|andamio|node(?= \S+\.mjs)) (?!.*[.,;]( |$)).*$|^(sudo|echo|rm) .*$/

/** A command in backticks that begins a line, as in the hints at the end of a run. */
const leadingCommand = /^`[^`]*`\S*/

function splitWords(line: string): readonly string[] {
  const [leading] = leadingCommand.exec(line) ?? []
  if (leading) return [leading, ...line.slice(leading.length).split(' ').slice(1)]
  const command = finalCommand.exec(line)
  if (!command) return line.split(' ')
  return [...line.slice(0, command.index).split(' ').slice(0, -1), command[0]]
}

/**
 * Breaks at spaces and keeps the indentation. A word longer than `width` stays whole, and so does a command at either
 * end of a line, so that both can be copied.
 */
export function wrap(text: string, width: number): string[] {
  return text.split('\n').flatMap(line => {
    const [indent = ''] = /^ */.exec(line) ?? []
    const lines: string[] = []
    let current = ''
    for (const word of splitWords(line.slice(indent.length))) {
      if (current !== '' && indent.length + current.length + 1 + word.length > width) {
        lines.push(current)
        current = word
      } else current = current === '' ? word : `${current} ${word}`
    }
    return [...lines, current].map(text => (text === '' ? '' : indent + text))
  })
}

/** Breaks `a, b, c` after its commas; an item longer than `width`, at its spaces. */
export function wrapList(items: readonly string[], width: number): string[] {
  const lines: string[] = []
  let current = ''
  for (const item of items.filter(text => text !== '')) {
    if (current !== '' && current.length + item.length + 3 > width) {
      lines.push(`${current},`)
      current = ''
    }
    current = current === '' ? item : `${current}, ${item}`
  }
  return [...lines, current].flatMap(line => wrap(line, width))
}

/** Splits a name with a number at its end: `worker12` is `worker` and 12, `worker007` has none. */
function splitNumber(name: string): { readonly stem: string; readonly number: number } | undefined {
  const [, stem = '', digits = ''] = /^(.*\D|)(0|[1-9]\d*)$/.exec(name) ?? []
  return digits === '' ? undefined : { stem, number: Number(digits) }
}

/** The first items of a long list, and `and 12 more` for the rest. */
export const truncateList = (items: readonly string[], limit: number): readonly string[] =>
  items.length > limit ? [...items.slice(0, limit), `and ${items.length - limit} more`] : items

/** `cp, worker1-3`: names in their order, consecutive numbers as a range. */
export function formatNameRanges(names: readonly string[]): string {
  const ranges: { first: string; last: string }[] = []
  for (const name of names) {
    const range = ranges.at(-1)
    const [before, current] = [range && splitNumber(range.last), splitNumber(name)]
    if (range && before && current && before.stem === current.stem && current.number === before.number + 1)
      range.last = name
    else ranges.push({ first: name, last: name })
  }
  return ranges
    .map(({ first, last }) => (first === last ? first : `${first}-${splitNumber(last)?.number ?? last}`))
    .join(', ')
}

/** Joins the items of several hosts that have the same key; `host` is then `cp, worker1-3`. */
export function joinHosts<T extends { readonly host: string }>(
  items: readonly T[],
  keyOf: (item: T) => string,
): readonly T[] {
  const groups = new Map<string, { readonly item: T; readonly hosts: Set<string> }>()
  for (const item of items)
    groups.set(keyOf(item), { item, hosts: (groups.get(keyOf(item))?.hosts ?? new Set<string>()).add(item.host) })
  return [...groups.values()].map(({ item, hosts }) => ({ ...item, host: formatNameRanges([...hosts]) }))
}

/** The default lab is named `lab`, which would look like a doubled word. */
export const labelLab = (name: string): string => (name === 'lab' ? 'lab "lab"' : `lab ${name}`)

/** Replaces a host's own name by `<host>` where it is a word, so that texts of several hosts can be compared. */
export function maskHostName(text: string, host: string): string {
  if (!text.includes(host)) return text
  const name = RegExp.escape(host)
  return text.replace(new RegExp(`(?<![\\w.-])${name}(?![\\w.-])`, 'g'), '<host>')
}

/**
 * Escapes text for XML and HTML, in content and in quoted attributes. Characters that XML 1.0 does not allow become
 * U+FFFD.
 */
export const escapeMarkup = (text: string): string =>
  text
    .replace(/\p{Surrogate}/gu, '\ufffd')
    .replace(/[\0-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\ufffe\uffff]/g, '\ufffd')
    .replace(/[&<>"']/g, at => `&#${at.charCodeAt(0)};`)

export const upperFirst = (text: string): string => text.replace(/^./, letter => letter.toUpperCase())
