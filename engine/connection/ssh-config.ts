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

/** Supported keywords. The first value of each wins, except that IdentityFile values accumulate. */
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
  /** IgnoreUnknown patterns from all files read so far. */
  readonly #ignored: string[] = []

  constructor(file?: string) {
    const own = join(homedir(), '.ssh')
    this.#files = file
      ? [{ path: file, folder: own, skipPermissionCheck: true }]
      : [
          { path: join(own, 'config'), folder: own, skipPermissionCheck: false },
          { path: '/etc/ssh/ssh_config', folder: '/etc/ssh', skipPermissionCheck: true },
        ]
    if (file && this.#read(file, true) === undefined) throw sshConfigError(file, 'there is no such file')
  }

  /**
   * Returns the values for `ssh HOST`, without expanding tokens. `user` and `port` are explicit overrides; `Match user`
   * tests `fallback` if no user is set. Throws `ssh-config-invalid` (exit 64) for a line that is not supported.
   */
  valuesFor(host: string, { user, port, fallback }: LoginOverrides): ConfigValues {
    const query = { host, originalHost: host, user, port, fallback }
    const state: ParseState = { ...query, final: false, askedForFinal: false, values: new Map() }
    for (const source of this.#files) this.#evaluate(source, true, state, 0)
    if (!state.askedForFinal) return state.values
    // In the second pass, `Host` matches the result of HostName.
    const found = currentHost(state).toLowerCase()
    const [hostNameSetting] = state.values.get('hostname') ?? []
    if (hostNameSetting) state.values.set('hostname', [{ ...hostNameSetting, words: [found.replaceAll('%', '%%')] }])
    const last: ParseState = { ...state, host: found, final: true }
    for (const source of this.#files) this.#evaluate(source, true, last, 0)
    return last.values
  }

  #read(path: string, skipPermissionCheck: boolean): readonly ConfigLine[] | undefined {
    if (!this.#lines.has(path)) {
      const lines = readLines(path, skipPermissionCheck)
      refuseMisspelt(lines ?? [], supportedKeywords, this.#ignored)
      this.#lines.set(path, lines)
    }
    return this.#lines.get(path)
  }

  /** Files included by a block for other hosts are read, too: they may request the second pass. */
  #evaluate({ path, folder, skipPermissionCheck }: Source, enclosing: Matched, state: ParseState, depth: number): void {
    if (enclosing === false && (state.askedForFinal || state.final)) return
    let active = enclosing
    for (const line of this.#read(path, skipPermissionCheck) ?? []) {
      if (line.keyword === 'host') active = enclosing && both(enclosing, matchHost(line, state.host))
      else if (line.keyword === 'match') {
        state.askedForFinal ||= asksForFinal(line)
        active = enclosing && both(enclosing, matchLine(line, subjectOf(state)))
      } else if (line.keyword === 'include') {
        if (depth >= maxIncludeDepth) throw sshConfigError(line.place, 'Include is nested too deeply')
        for (const file of includedBy(line, folder, active, state))
          this.#evaluate({ path: file, folder, skipPermissionCheck: false }, active, state, depth + 1)
      } else if (active !== false) storeValue(line, active, state)
    }
  }
}

interface Source {
  readonly path: string
  /** Folder of relative paths in Include. */
  readonly folder: string
  /** Accept the file even if others can write to it: true for an explicitly selected file and the system-wide one. */
  readonly skipPermissionCheck: boolean
}

interface LoginOverrides {
  readonly user?: string | undefined
  readonly port?: number | undefined
  readonly fallback: string
}

function includedBy(
  { words, place }: ConfigLine,
  folder: string,
  active: Matched,
  state: ParseState,
): readonly string[] {
  try {
    return words.flatMap(word => filesOf(expandAll(word, tokensOf(state), place), folder, place))
  } catch (error) {
    if (active === false) return []
    throw error
  }
}

interface ParseState {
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

function subjectOf(state: ParseState): MatchSubject {
  return {
    host: currentHost(state).toLowerCase(),
    originalHost: state.originalHost.toLowerCase(),
    user: currentUser(state),
    localUser: userInfo().username,
    final: state.final,
  }
}

const firstOf = ({ values }: ParseState, keyword: Keyword): string | undefined => values.get(keyword)?.[0]?.words[0]

const currentUser = (state: ParseState): string => state.user ?? firstOf(state, 'user') ?? state.fallback

function currentHost(state: ParseState): string {
  const [hostNameSetting] = state.values.get('hostname') ?? []
  return hostNameSetting ? expand(hostNameSetting.words[0] ?? '', { h: state.host }, hostNameSetting.place) : state.host
}

function tokensOf(state: ParseState): Tokens {
  const h = currentHost(state)
  return {
    h,
    n: state.originalHost,
    p: String(state.port ?? firstOf(state, 'port') ?? 22),
    r: currentUser(state),
    k: firstOf(state, 'hostkeyalias') ?? h,
    j: lastJump(state.values),
  }
}

/** Returns the jump host that another host is reached through: ProxyJump's last, without user and port. */
export function lastJump(values: ConfigValues): string {
  const text = values.get('proxyjump')?.[0]?.words.join(' ') ?? 'none'
  return text.toLowerCase() === 'none' ? '' : (readJump(text.replace(/^.*,/, ''))?.address ?? '')
}

function storeValue({ keyword, words, place }: ConfigLine, active: Matched, state: ParseState): void {
  const known = supportedKeywords.find(name => name === keyword)
  // In the second pass, the host name is fixed.
  if (known === undefined || (known === 'hostname' && state.final)) return
  if (words.length === 0) throw sshConfigError(place, `${known} has no value`)
  const before = state.values.get(known)
  if (known === 'identityfile') {
    if (before?.some(value => value.words[0] === words[0])) return
    if (before?.length === maxIdentityFiles)
      throw sshConfigError(place, `${state.host} has more than ${maxIdentityFiles} key files`)
  } else if (before !== undefined || hasOtherProxy(known, state)) return
  if (active === 'maybe') {
    throw sshConfigError(
      place,
      `whether ${known} applies to ${state.host} depends on a command or a network, which only ssh itself checks`,
      'Under `static:`, set `sshConfig` to a file without this `Match`, or to `none` and configure the login there.',
    )
  }
  state.values.set(known, [...(before ?? []), { words, place }])
}

/** ProxyJump and ProxyCommand exclude each other: whichever comes first wins. */
const hasOtherProxy = (keyword: Keyword, { values }: ParseState): boolean =>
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
        throw sshConfigError(place, '`Match all` cannot be combined with other criteria')
      return negated ? false : matched
    }
    let criterionResult: Matched
    if (name === 'final' || name === 'canonical') {
      criterionResult = subject.final
      rest = rest.slice(1)
    } else {
      if (argument === undefined || argument === '') throw sshConfigError(place, `Match ${name} has no value`)
      criterionResult = criterion(name, argument, subject)
      rest = others
    }
    matched = both(matched, criterionResult === 'maybe' ? criterionResult : criterionResult !== negated)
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
const obsolete = /2$/

/**
 * Refuses a misspelling of one of `keywords`: ssh would refuse it, and ignoring it could send a login to
 * the wrong host. Other keywords may be from any version of ssh. As ssh does, it checks lines for other hosts, too;
 * patterns of IgnoreUnknown are added to `ignored`. Throws `ssh-config-invalid` (exit 64).
 */
function refuseMisspelt(lines: readonly ConfigLine[], keywords: readonly string[], ignored: string[]): void {
  const known = [...keywords, 'host', 'match', 'include', 'ignoreunknown']
  for (const { keyword, words, place } of lines) {
    if (keyword === 'ignoreunknown') ignored.push(...words.flatMap(word => word.toLowerCase().split(',')))
    if (known.includes(keyword) || obsolete.test(keyword)) continue
    const meant = closest(keyword, known, maxTypos)
    if (meant === undefined || matchesSome(ignored, keyword)) continue
    throw sshConfigError(
      place,
      `ssh has no keyword ${keyword}`,
      `Did you mean ${meant}? docs/guides/static.md lists what is supported.`,
    )
  }
}
