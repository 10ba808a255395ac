/** Which variables, options and parts of a URL hold a secret value. engine/archive/secret-files.ts has the files. */
import type { Json } from '../../engine/report/events.ts'
import { maskUrls } from '../../engine/shell/redact.ts'
import { secretDigest } from '../../engine/shell/secret.ts'

/** `DB_PASS`, `PGPASSWORD`, `secretKeyBase`; but not `BYPASS_CACHE`, `PASSWORD_FILE`, or a key that can be issued again. */
export function isPasswordKey(key: string): boolean {
  const words = key.replace(/([a-z])([A-Z])/g, '$1_$2').toLowerCase()
  if (/^tls\.key$|[_.-](url|uri|file|path|dir|name|id|length|prefix|enabled)$/.test(words)) return false
  return words
    .split(/[^a-z]+/)
    .some(word =>
      /^keys?$|(?<!by|com)pass$|passw|passphrase|pwd|secrets?$|(api|app|access|master|secret|private|encryption)key/.test(
        word,
      ),
    )
}

/** Extracts the passwords of `postgres://ana:PASSWORD@db` and of `Server=db;Password=PASSWORD`. */
export const passwordsIn = (text: string): readonly string[] =>
  [...text.matchAll(/:\/\/[^\s:/@]*:([^\s/]+)@|(?:password|pwd)=([^\s;&]+)/gi)].flatMap(
    ([, url, pair]) => url ?? pair ?? [],
  )

/** Whether the value of this variable or option must not be shown. Unlike a password, a token can be issued again. */
export const isSecretName = (name: string): boolean => isPasswordKey(name) || /token$/i.test(name)

/** The secret values of a variable. A switch, a reference to another variable and the path of a file are none. */
export const secretsOf = (name: string, value: string): readonly string[] =>
  isSecretName(name) && !/^(true|false|\$[({]?\w+[)}]?|\/[\w/.-]+\.\w+|)$/i.test(value) ? [value] : passwordsIn(value)

/** Clients whose options do not say what they take. Each pattern matches the words of a command, one on each line. */
const shortOptions = [
  /(?:redis|valkey)-cli$.*?^-a\n([^\n]+)/gms,
  /(?:mysql|mariadb)[\w-]*$.*?^-p([^\n]+)/gms,
  /(?:mongo\w*|sshpass)$.*?^-p\n([^\n]+)/gms,
  /(?:sqlcmd|mosquitto_[ps]ub)$.*?^-P\n([^\n]+)/gms,
  /curl$.*?^(?:-u|--user)\n[^\n:]*:([^\n]+)/gms,
]

/** The secret values of a command line, such as that of `--requirepass X`, also inside a script for `sh -c`. */
export function secretsInCommand(words: readonly string[]): readonly string[] {
  const inWords = words.flatMap((word, index) => {
    const option = /^--?([\w.-]+)$/.exec(words[index - 1] ?? '')?.[1]
    if (option && isSecretName(option) && !word.startsWith('-')) return secretsOf(option, word)
    const [, name, value = ''] = /^(?:-D|--?)([\w.-]+)=(.*)/s.exec(word) ?? /^([\w.]+)=(\S*)$/.exec(word) ?? []
    if (name && isSecretName(name)) return secretsOf(name, value)
    const credentials = /^Authorization: *\w+ +([^\s$]+)$/i.exec(word)?.[1]
    if (credentials) return credentials
    const inner = splitWords(word)
    return inner.length > 1 ? secretsInCommand(inner) : passwordsIn(word)
  })
  const lines = words.join('\n')
  const inOptions = shortOptions.flatMap(pattern =>
    [...lines.matchAll(pattern)].flatMap(([, value = '']) => secretsOf('password', value)),
  )
  return [...inWords, ...inOptions]
}

const splitWords = (script: string): readonly string[] =>
  (script.match(/(?:"[^"]*"|'[^']*'|[^\s;"'])+/g) ?? []).map(word => word.replace(/"([^"]*)"|'([^']*)'/g, '$1$2'))

/** For a text such as a log, whose secrets are unknown: masks the passwords in URLs, and the values of secret options. */
export const maskPasswordsIn = (text: string): string =>
  maskUrls(text)
    .replace(/((?:password|pwd)=)[^\s;&"\\]+/gi, '$1***')
    .replace(/(--([\w.-]+)[= ])([^\s"\\\]-][^\s"\\\]]*)/g, (whole, option, name, value) =>
      isSecretName(name) && secretsOf(name, value).length > 0 ? `${option}***` : whole,
    )

/**
 * An object as plans and diffs show it: each line that holds a secret value is a keyed digest, so a change still shows.
 * Those are in variables, headers, command lines, a ConfigMap's data, and the URLs and connection strings of any field.
 */
export function withoutPasswords(value: Json, isData = false): Json {
  if (typeof value === 'string') return hide(value, passwordsIn(value))
  if (value === null || typeof value !== 'object') return value
  if (Array.isArray(value)) return value.map((item: Json) => withoutPasswords(item))
  const fields = value as Readonly<Record<string, Json>>
  const { name, kind, command, args } = fields
  const inCommand = secretsInCommand([command, args].filter(Array.isArray).flat().map(String))
  function show(key: string, part: Json): Json {
    if (inCommand.length > 0 && (key === 'command' || key === 'args') && Array.isArray(part))
      return part.map((word: Json) => (typeof word === 'string' ? hide(word, inCommand) : word))
    if (typeof part !== 'string') return withoutPasswords(part, kind === 'ConfigMap' && key === 'data')
    if (key === 'value' && typeof name === 'string')
      return hide(part, [...secretsOf(name, part), ...secretsInCommand([`${name}: ${part}`])])
    return hide(part, isData ? secretsOf(key, part) : passwordsIn(part))
  }
  return Object.fromEntries(Object.entries(fields).map(([key, part]) => [key, show(key, part)]))
}

/** Replaces whole lines: a mask within a word such as `postgres` would give the value away. */
function hide(text: string, found: readonly string[]): string {
  const secrets = found.filter(secret => secretsOf('password', secret).length > 0 && text.includes(secret))
  if (secrets.length === 0) return text
  if (secrets.some(secret => secret.includes('\n'))) return secretDigest(text)
  return text.replace(/[^\n]+/g, line => (secrets.some(secret => line.includes(secret)) ? secretDigest(line) : line))
}
