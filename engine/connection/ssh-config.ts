import { homedir, userInfo } from 'node:os'
import { join } from 'node:path'
import { closest } from '../suggest.ts'
import {
  type ConfigLine,
  expand,
  expandAll,
  filesOf,
  readLines,
  sshConfigError,
  type Tokens,
} from './ssh-config-paths.ts'
import { readJump } from './ssh-jump.ts'

/** Converts OpenSSH's patterns: `*` is any text, `?` any character; nothing else is special. */
const globPattern = (pattern: string, flags = ''): RegExp =>
  new RegExp(
    `^${pattern
      .replace(/[.+^${}()|[\]\\]/g, '\\$&')
      .replace(/\*+/g, '.*')
      .replaceAll('?', '.')}$`,
    `s${flags}`,
  )

/** Whether one of the patterns matches, and none of those that begin with `!`. */
export function matchesSome(patterns: readonly string[], text: string, flags = ''): boolean {
  let matched = false
  for (const pattern of patterns) {
    if (pattern.startsWith('!') && globPattern(pattern.slice(1), flags).test(text)) return false
    matched ||= !pattern.startsWith('!') && globPattern(pattern, flags).test(text)
  }
  return matched
}

/** Supported keywords. The first value of each counts; key files add up. */
const supportedKeywords = [
  'hostname',
  'user',
  'port',
  'identityfile',
  'identitiesonly',
  'identityagent',
  'proxyjump',
  'proxycommand',
  'userknownhostsfile',
  'globalknownhostsfile',
  'revokedhostkeys',
  'hostkeyalias',
] as const
export type Keyword = (typeof supportedKeywords)[number]

export interface ConfigValue {
  readonly words: readonly string[]
  readonly place: string
}

export type ConfigValues = ReadonlyMap<Keyword, readonly ConfigValue[]>

/** ssh's own limits. */
const maxIncludeDepth = 16
const maxIdentityFiles = 100

/**
 * The settings that ssh would use for hosts: from the user's own file, then the system's; or from one file instead, as
 * with `ssh -F`. Files are read once.
 */
export class SshConfig {
  readonly #files: readonly Source[]
  readonly #lines = new Map<string, readonly ConfigLine[] | undefined>()
  /** Patterns of keywords that may be unknown, from all files read so far. */
  readonly #ignored: string[] = []

  constructor(file?: string) {
    const own = join(homedir(), '.ssh')
    this.#files = file
      ? [{ path: file, folder: own, mayBeOpen: true }]
      : [
          { path: join(own, 'config'), folder: own, mayBeOpen: false },
          { path: '/etc/ssh/ssh_config', folder: '/etc/ssh', mayBeOpen: true },
        ]
    if (file && this.#read(file, true) === undefined) throw sshConfigError(file, 'there is no such file')
  }

  /**
   * Returns the values for `ssh HOST`, without expanding tokens. `user` and `port` are set elsewhere, `fallback` is the
   * default user: `Match user` tests either. Throws `ssh-config-invalid` (exit 64) for a line that is not supported.
   */
  valuesFor(host: string, { user, port, fallback }: Asked): ConfigValues {
    const asked = { host, originalHost: host, user, port, fallback }
    const reading: Reading = { ...asked, final: false, askedForFinal: false, values: new Map() }
    for (const source of this.#files) this.#follow(source, true, reading, 0)
    if (!reading.askedForFinal) return reading.values
    // In the second pass, `Host` matches the result of HostName.
    const found = hostNow(reading).toLowerCase()
    const [named] = reading.values.get('hostname') ?? []
    if (named) reading.values.set('hostname', [{ ...named, words: [found.replaceAll('%', '%%')] }])
    const last: Reading = { ...reading, host: found, final: true }
    for (const source of this.#files) this.#follow(source, true, last, 0)
    return last.values
  }

  #read(path: string, mayBeOpen: boolean): readonly ConfigLine[] | undefined {
    if (!this.#lines.has(path)) {
      const lines = readLines(path, mayBeOpen)
      refuseMisspelt(lines ?? [], supportedKeywords, this.#ignored)
      this.#lines.set(path, lines)
    }
    return this.#lines.get(path)
  }

  /** Files included by a block for other hosts are read, too: they may request the second pass. */
  #follow({ path, folder, mayBeOpen }: Source, above: Matched, reading: Reading, depth: number): void {
    if (above === false && (reading.askedForFinal || reading.final)) return
    let active = above
    for (const line of this.#read(path, mayBeOpen) ?? []) {
      if (line.keyword === 'host') active = above && both(above, matchHost(line, reading.host))
      else if (line.keyword === 'match') {
        reading.askedForFinal ||= asksForFinal(line)
        active = above && both(above, matchLine(line, subjectOf(reading)))
      } else if (line.keyword === 'include') {
        if (depth >= maxIncludeDepth) throw sshConfigError(line.place, 'too many files that include each other')
        for (const file of includedBy(line, folder, active, reading))
          this.#follow({ path: file, folder, mayBeOpen: false }, active, reading, depth + 1)
      } else if (active !== false) take(line, active, reading)
    }
  }
}

interface Source {
  readonly path: string
  /** Folder of relative paths in Include. */
  readonly folder: string
  /** Others may write to it: the user has named it explicitly, or it is the system's. */
  readonly mayBeOpen: boolean
}

interface Asked {
  readonly user?: string | undefined
  readonly port?: number | undefined
  readonly fallback: string
}

function includedBy(
  { words, place }: ConfigLine,
  folder: string,
  active: Matched,
  reading: Reading,
): readonly string[] {
  try {
    return words.flatMap(word => filesOf(expandAll(word, tokensOf(reading), place), folder, place))
  } catch (error) {
    if (active === false) return []
    throw error
  }
}

interface Reading {
  /** The name that `Host` lines are matched with. */
  readonly host: string
  readonly originalHost: string
  readonly user: string | undefined
  readonly port: number | undefined
  readonly fallback: string
  readonly final: boolean
  askedForFinal: boolean
  readonly values: Map<Keyword, ConfigValue[]>
}

function matchHost({ words, place }: ConfigLine, host: string): boolean {
  if (words.length === 0) throw sshConfigError(place, 'Host has no pattern')
  return matchesSome(words, host)
}

function subjectOf(reading: Reading): MatchSubject {
  return {
    host: hostNow(reading).toLowerCase(),
    originalHost: reading.originalHost.toLowerCase(),
    user: userNow(reading),
    localUser: userInfo().username,
    final: reading.final,
  }
}

const firstOf = ({ values }: Reading, keyword: Keyword): string | undefined => values.get(keyword)?.[0]?.words[0]

const userNow = (reading: Reading): string => reading.user ?? firstOf(reading, 'user') ?? reading.fallback

function hostNow(reading: Reading): string {
  const [named] = reading.values.get('hostname') ?? []
  return named ? expand(named.words[0] ?? '', { h: reading.host }, named.place) : reading.host
}

function tokensOf(reading: Reading): Tokens {
  const h = hostNow(reading)
  return {
    h,
    n: reading.originalHost,
    p: String(reading.port ?? firstOf(reading, 'port') ?? 22),
    r: userNow(reading),
    k: firstOf(reading, 'hostkeyalias') ?? h,
    j: lastJump(reading.values),
  }
}

/** Returns the jump host that another host is reached through: ProxyJump's last, without user and port. */
export function lastJump(values: ConfigValues): string {
  const text = values.get('proxyjump')?.[0]?.words.join(' ') ?? 'none'
  return text.toLowerCase() === 'none' ? '' : (readJump(text.replace(/^.*,/, ''))?.address ?? '')
}

function take({ keyword, words, place }: ConfigLine, active: Matched, reading: Reading): void {
  const known = supportedKeywords.find(name => name === keyword)
  // In the second pass, the host name is fixed.
  if (known === undefined || (known === 'hostname' && reading.final)) return
  if (words.length === 0) throw sshConfigError(place, `${known} has no value`)
  const before = reading.values.get(known)
  if (known === 'identityfile') {
    if (before?.some(value => value.words[0] === words[0])) return
    if (before?.length === maxIdentityFiles)
      throw sshConfigError(place, `${reading.host} has more than ${maxIdentityFiles} key files`)
  } else if (before !== undefined || hasRival(known, reading)) return
  if (active === 'maybe') {
    throw sshConfigError(
      place,
      `whether ${known} applies to ${reading.host} depends on a command or a network, which only ssh itself checks`,
      'Set the same in the inventory and `sshConfig: none` under `static:`, or set a file without this `Match` there.',
    )
  }
  reading.values.set(known, [...(before ?? []), { words, place }])
}

/** Of ProxyJump and ProxyCommand, the first one counts. */
const hasRival = (keyword: Keyword, { values }: Reading): boolean =>
  (keyword === 'proxyjump' && values.has('proxycommand')) || (keyword === 'proxycommand' && values.has('proxyjump'))

/** The values that a `Match` line can test. */
interface MatchSubject {
  /** Current host name: from HostName if one was read, else as given. */
  readonly host: string
  readonly originalHost: string
  readonly user: string
  readonly localUser: string
  /** Second pass: ssh reads its files again if one has `Match final`. */
  readonly final: boolean
}

/** `maybe`: it depends on something that only ssh itself can determine, such as a command's exit status. */
type Matched = boolean | 'maybe'

/** Whether the following lines apply to this host. `words` do not include `Match` itself. */
function matchLine({ words, place }: ConfigLine, subject: MatchSubject): Matched {
  if (words.length === 0) throw sshConfigError(place, 'Match needs a criterion: `all`, `host` ...')
  let matched: Matched = true
  let seen = 0
  for (let rest = words.flatMap(splitEquals); rest.length > 0; seen++) {
    const [word = '', argument, ...others] = rest
    const negated = word.startsWith('!')
    const name = word.replace(/^!/, '').toLowerCase()
    if (name === 'all') {
      if (seen > 1 || argument !== undefined)
        throw sshConfigError(place, '`all` of Match cannot be combined with others')
      return negated ? false : matched
    }
    let one: Matched
    if (name === 'final' || name === 'canonical') {
      one = subject.final
      rest = rest.slice(1)
    } else {
      if (argument === undefined || argument === '') throw sshConfigError(place, `Match ${name} has no value`)
      one = criterion(name, argument, subject)
      rest = others
    }
    matched = both(matched, one === 'maybe' ? one : one !== negated)
  }
  return matched
}

/** Whether a `Match` line makes ssh read its files a second time. */
const asksForFinal = ({ keyword, words }: ConfigLine): boolean =>
  keyword === 'match' && words.some(word => /^!?final$/i.test(word))

/** `host=a` is `host a`. */
const splitEquals = (word: string): readonly string[] => {
  const [, name, value] = word.match(/^(!?[a-z]+)=(.+)$/i) ?? []
  return name === undefined || value === undefined ? [word] : [name, value]
}

function criterion(name: string, argument: string, subject: MatchSubject): Matched {
  const patterns = argument.split(',')
  const lower = patterns.map(pattern => pattern.toLowerCase())
  if (name === 'host') return matchesSome(lower, subject.host)
  if (name === 'originalhost') return matchesSome(lower, subject.originalHost)
  if (name === 'user') return matchesSome(patterns, subject.user)
  if (name === 'localuser') return matchesSome(patterns, subject.localUser)
  return 'maybe'
}

const both = (one: Matched, other: Matched): Matched =>
  one === false || other === false ? false : one === 'maybe' || other === 'maybe' ? 'maybe' : true

/** With a higher limit, keywords that only ssh supports would look like typos. */
const maxTypos = 2

/** Obsolete keywords that differ from a current one by a digit; ssh ignores them. */
const retired = /2$/

/**
 * Refuses a keyword that is a misspelt one of `keywords`: ssh would refuse it, and ignoring it could send a login to
 * the wrong host. Other keywords may be from any version of ssh. As ssh does, it checks lines for other hosts, too;
 * patterns of IgnoreUnknown are added to `ignored`. Throws `ssh-config-invalid` (exit 64).
 */
function refuseMisspelt(lines: readonly ConfigLine[], keywords: readonly string[], ignored: string[]): void {
  const known = [...keywords, 'host', 'match', 'include', 'ignoreunknown']
  for (const { keyword, words, place } of lines) {
    if (keyword === 'ignoreunknown') ignored.push(...words.flatMap(word => word.toLowerCase().split(',')))
    if (known.includes(keyword) || retired.test(keyword)) continue
    const meant = closest(keyword, known, maxTypos)
    if (meant === undefined || matchesSome(ignored, keyword)) continue
    throw sshConfigError(
      place,
      `ssh has no keyword ${keyword}`,
      `Did you mean ${meant}? docs/guides/static.md lists what is supported.`,
    )
  }
}
