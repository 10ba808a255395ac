import { createHash } from 'node:crypto'
import { closeSync, fstatSync, openSync, readdirSync, readFileSync } from 'node:fs'
import { homedir, hostname, userInfo } from 'node:os'
import { type AndamioError, usageError } from '../errors.ts'
import { toText } from '../state/text-file.ts'

/** An error in an ssh_config file. No host has been contacted yet. */
export const sshConfigError = (place: string, message: string, next?: string): AndamioError =>
  usageError({
    code: 'ssh-config-invalid',
    message,
    place,
    next:
      next ??
      'Fix the line, or set `sshConfig` under `static:` of the inventory to another file or to `none`; docs/guides/static.md lists what is supported.',
  })

/** One line of an ssh_config file: `Port 2222` is `{ keyword: 'port', words: ['2222'] }`. */
export interface ConfigLine {
  /** In lower case. */
  readonly keyword: string
  readonly words: readonly string[]
  /** `~/.ssh/config:12`, for messages. */
  readonly place: string
}

/** Parses an ssh_config file. Unknown keywords are kept: ssh has more of them, and new versions add others. */
function parseLines(text: string, file: string): readonly ConfigLine[] {
  return text.split('\n').flatMap((raw, index): ConfigLine[] => {
    const line = raw.trim()
    if (line === '' || line.startsWith('#')) return []
    const place = `${file}:${index + 1}`
    const [, keyword = '', rest = ''] = line.match(/^"?([^\s="]+)"?(?:\s*=\s*|\s+|$)(.*)$/s) ?? []
    return [{ keyword: keyword.toLowerCase(), words: splitWords(rest, place), place }]
  })
}

/**
 * Splits a line as OpenSSH does: words in either kind of quotes; a backslash before a quote, a backslash or, outside
 * quotes, a space; a word that begins with `#` starts a comment.
 */
function splitWords(text: string, place: string): readonly string[] {
  const words: string[] = []
  let [word, quote]: [string | undefined, string] = [undefined, '']
  for (let i = 0; i < text.length; i++) {
    const letter = text[i] as string
    const isSpace = letter === ' ' || letter === '\t'
    if (word === undefined && (isSpace || letter === '#')) {
      if (isSpace) continue
      break
    }
    word ??= ''
    const next = text[i + 1] ?? ''
    if (letter === '\\' && next !== '' && (`'"\\`.includes(next) || (quote === '' && next === ' '))) {
      word += next
      i += 1
    } else if (quote === '' && isSpace) {
      words.push(word)
      word = undefined
    } else if (quote === '' && (letter === '"' || letter === "'")) quote = letter
    else if (letter === quote) quote = ''
    else word += letter
  }
  if (quote !== '') throw sshConfigError(place, `the quote ${quote} is not closed`)
  return word === undefined ? words : [...words, word]
}

/** Shortens the home folder to `~`. */
const shortPath = (path: string): string => {
  const home = homedir()
  return path.startsWith(`${home}/`) ? `~${path.slice(home.length)}` : path
}

/**
 * Reads the lines of a file; undefined if it does not exist. Refuses a file that others may write to, as ssh does,
 * unless `skipPermissionCheck`.
 */
export function readLines(path: string, skipPermissionCheck: boolean): readonly ConfigLine[] | undefined {
  const shown = shortPath(path)
  let file: number | undefined
  try {
    file = openSync(path, 'r')
    const { uid, mode, size } = fstatSync(file)
    if (size > 16 * 2 ** 20) throw sshConfigError(shown, 'the file has more than 16 MiB')
    // Debian's ssh accepts files that the user's own group may write to, other builds do not: follow the more lenient
    // rule.
    if (!skipPermissionCheck && ((uid !== 0 && uid !== process.getuid?.()) || (mode & 0o002) !== 0))
      throw sshConfigError(
        shown,
        'others may write to this file, so ssh refuses it',
        `chmod go-w ${shown}; it must belong to you or to root.`,
      )
    return parseLines(toText(readFileSync(file), shown, { hasComments: true }), shown)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === undefined) throw error
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined
    if (code === 'EISDIR') return [] // `Include conf.d/*` may match folders
    throw sshConfigError(shown, `the file cannot be read: ${message}`)
  } finally {
    if (file !== undefined) closeSync(file)
  }
}

/** Values of ssh's `%` tokens, see TOKENS in ssh_config(5). */
export interface Tokens {
  /** The host's address. */
  readonly h: string
  /** The name as given on the command line. */
  readonly n: string
  readonly p: string
  /** Login user. */
  readonly r: string
  /** HostKeyAlias, else the name as given. */
  readonly k: string
  /** The last jump host of ProxyJump. */
  readonly j: string
}

/** Expands the given tokens in a value. */
export function expand(text: string, tokens: Partial<Tokens>, place: string): string {
  const known: Readonly<Record<string, string>> = { '%': '%', ...tokens }
  return text.replace(/%(.?)/g, (_, token: string) => tokenOf(known, token, place))
}

/** Expands all tokens in a value, including those of this machine, and `${NAME}` from the environment. */
export function expandAll(text: string, tokens: Partial<Tokens>, place: string): string {
  const known: Readonly<Record<string, string>> = { '%': '%', ...tokens, ...localTokens(tokens) }
  return text.replace(/%(.?)|\$\{([^}]*)\}/g, (_, token: string | undefined, name: string) => {
    if (token !== undefined) return tokenOf(known, token, place)
    const value = process.env[name]
    if (value === undefined) throw sshConfigError(place, `the environment variable ${name} is not set`)
    return value
  })
}

/** Expands `~`, `~USER`, then all tokens in a path. Relative paths start at the current folder, as with ssh. */
export const expandPath = (text: string, tokens: Tokens, place: string): string =>
  expandAll(expandHome(text, place), tokens, place)

function tokenOf(known: Readonly<Record<string, string>>, token: string, place: string): string {
  const value = known[token]
  if (value === undefined) throw sshConfigError(place, `%${token} is not supported here`)
  return value
}

function localTokens({ h, p, r, j }: Partial<Tokens>): Readonly<Record<string, string>> {
  const { username, uid } = userInfo()
  const l = hostname()
  const hash = [l, h, p, r, j].some(part => part === undefined)
    ? {}
    : { C: createHash('sha1').update([l, h, p, r, j].join('')).digest('hex') }
  return { d: homedir(), i: String(uid), l, L: l.replace(/\..*$/, ''), u: username, ...hash }
}

function expandHome(path: string, place: string): string {
  const [, user, rest = ''] = path.match(/^~([^/]*)\/*(.*)$/s) ?? []
  if (user === undefined) return path
  return `${user === '' ? homedir() : homeOf(user, place)}/${rest}`
}

function homeOf(user: string, place: string): string {
  const entry = readFileSync('/etc/passwd', 'utf8')
    .split('\n')
    .find(line => line.startsWith(`${user}:`))
  const home = entry?.split(':')[5]
  if (!home) throw sshConfigError(place, `cannot resolve ~${user}: /etc/passwd has no user ${user}`)
  return home
}

/**
 * Returns the files that match the path of an Include, by glob(7), sorted by path; relative ones are in `folder`. As in
 * ssh, a character is a byte.
 */
export function filesOf(path: string, folder: string, place: string): readonly string[] {
  const absolute = path.startsWith('~') ? expandHome(path, place) : path.startsWith('/') ? path : `${folder}/${path}`
  return bytesOf(absolute)
    .split('/')
    .filter(part => part !== '')
    .reduce<readonly string[]>((found, part) => found.flatMap(parent => entriesOf(parent, part, place)), [''])
    .toSorted()
    .map(file => Buffer.from(file, 'latin1').toString())
}

const bytesOf = (text: string): string => Buffer.from(text).toString('latin1')

function entriesOf(parent: string, part: string, place: string): readonly string[] {
  if (!/[*?[]/.test(part)) return [`${parent}/${part.replace(/\\(.)/gs, '$1')}`]
  const pattern = namePattern(part, place)
  // A wildcard does not match a leading dot.
  const names = namesIn(`${parent}/`).filter(
    name => pattern.test(name) && (/^\\?\./.test(part) || !name.startsWith('.')),
  )
  return names.map(name => `${parent}/${name}`)
}

function namesIn(folder: string): readonly string[] {
  try {
    return readdirSync(Buffer.from(folder, 'latin1'), 'latin1')
  } catch {
    return [] // as with ssh, an Include without matches is ignored
  }
}

/** POSIX classes as parts of regular expressions. */
const classes: Readonly<Record<string, string>> = {
  alnum: '0-9A-Za-z',
  alpha: 'A-Za-z',
  blank: ' \\t',
  cntrl: '\\0-\\x1f\\x7f',
  digit: '0-9',
  graph: '!-~',
  lower: 'a-z',
  print: ' -~',
  punct: '!-\\/:-@[-`{-~',
  space: ' \\t-\\r',
  upper: 'A-Z',
  xdigit: '0-9A-Fa-f',
}

/** Supports `*`, `?`, `[a-f]`, `[!0-9]`, `[[:alpha:]]`, and a backslash as escape character. */
function namePattern(glob: string, place: string): RegExp {
  const source = glob.replace(
    /\\(.)|\[(!?)(\]?(?:\[:[a-z]+:\]|\\.|[^\]\\])*)\]|([*?])|(.)/gs,
    (_, escaped?: string, not?: string, set?: string, wildcard?: string, other?: string) => {
      if (set !== undefined) return `[${not ? '^' : ''}${set.replace(/\[:([a-z]+):\]|\\?(.)/gs, inSet)}]`
      if (wildcard !== undefined) return wildcard === '*' ? '.*' : '.'
      return RegExp.escape(escaped ?? other ?? '')
    },
  )
  try {
    return new RegExp(`^${source}$`, 's')
  } catch {
    throw sshConfigError(place, `the pattern ${glob} is not supported here`)
  }
}

const inSet = (_: string, name?: string, letter?: string): string =>
  name === undefined ? (letter ?? '').replace(/[\\\]^[]/, '\\$&') : (classes[name] ?? '')
