/**
 * Rule for names, which are used in templates, shells, file names and DNS. The strictest syntax applies here, so that
 * no later code has to check them.
 */
export interface NameRule {
  readonly pattern: RegExp
  readonly what: string
}

export const labName: NameRule = {
  pattern: /^[a-z][a-z0-9-]{0,19}$/,
  what: 'a lab name: up to 20 lower-case letters, digits and hyphens, a letter first',
}
/** A DNS label, so that the name can be the machine's hostname. */
export const hostName: NameRule = {
  pattern: /^(?!localhost$)[a-z](?:[a-z0-9-]{0,61}[a-z0-9])?$/,
  what: 'a host name: lower-case letters, digits and hyphens, a letter first, at most 63, not localhost',
}
export const groupName: NameRule = {
  pattern: /^(?!all$)[a-z][a-z0-9-]{0,39}$/,
  what: 'a group name: lower-case letters, digits and hyphens, a letter first, at most 40; `all` is every host',
}

/** Returns the nearest name that `rule` allows, as a hint: `control-plane` for `Control_Plane`. */
export function suggestValidName(name: string, rule: NameRule): string | undefined {
  const normalized = name.toLowerCase().replace(/[_.\s]+/g, '-')
  return normalized !== name && rule.pattern.test(normalized) ? `such as ${normalized}` : undefined
}

/** A typical lab has five hosts, a large one fifty. More is probably a typo, and expensive in a cloud. */
export const MAX_HOSTS = 250
/** Limit for existing hosts (the provider static): the largest number that `npm run bench:scale` has measured. */
export const MAX_STATIC_HOSTS = 1000

/** Whether a key under `hosts:` can be a host name or a range. */
export function isValidHostPattern(key: string): boolean {
  const names = expandRange(key)
  return typeof names !== 'string' && names.every(name => hostName.pattern.test(name))
}

/**
 * Expands `worker[1:3]` to worker1, worker2, worker3; `w[01:10]-a` keeps the zeros, `w[1:9:2]` uses steps, `[a:f]`
 * letters; of several ranges the last changes fastest. Text without a range is returned as it is. Returns an error
 * message for an invalid range.
 */
export function expandRange(text: string): readonly string[] | string {
  if (text.length > 1024 && text.includes('[')) return 'too long for a range'
  const [, before = '', inside, after = ''] = /^([^[\]]*)\[([^[\]]*)\](.*)$/s.exec(text) ?? []
  if (inside === undefined) return /[[\]]/.test(text) ? 'a range is written name[1:3]' : [text]
  const [steps, rest] = [listRangeValues(inside), expandRange(after)]
  if (typeof steps === 'string') return steps
  if (typeof rest === 'string') return rest
  if (steps.length * rest.length > MAX_STATIC_HOSTS) return tooMany
  return steps.flatMap(step => rest.map(end => `${before}${step}${end}`))
}

/** The smaller limit for hosts that andamio creates, `MAX_HOSTS`, is checked for the lab as a whole. */
const tooMany = `more than ${MAX_STATIC_HOSTS} hosts`

function listRangeValues(range: string): readonly string[] | string {
  const [, from = '', to = '', step = '1'] =
    /^(\d{1,9}|[a-z]|[A-Z]):(\d{1,9}|[a-z]|[A-Z])(?::(\d{1,9}))?$/.exec(range) ?? []
  const inLetters = /^[a-z]+$/i.test(from)
  if (from === '' || inLetters !== /^[a-z]$/i.test(to) || Number(step) === 0) return 'a range is written name[1:3]'
  const [first, last] = inLetters ? [from.charCodeAt(0), to.charCodeAt(0)] : [Number(from), Number(to)]
  if (last < first) return `the range runs backwards: ${from} is more than ${to}`
  const length = Math.floor((last - first) / Number(step)) + 1
  if (length > MAX_STATIC_HOSTS) return tooMany
  const width = from.startsWith('0') ? from.length : 0
  const format = (n: number) => (inLetters ? String.fromCharCode(n) : String(n).padStart(width, '0'))
  return Array.from({ length }, (_, i) => format(first + i * Number(step)))
}
