import { stripVTControlCharacters } from 'node:util'
import { revealedSecrets } from './secret.ts'

/** Shorter values are too common: masking them would make every log unreadable. */
const minSecretLength = 4

/** Every encoding of every secret, indexed by prefix, so that one scan of a text finds all secrets. */
type Forms = ReadonlyMap<string, readonly string[]>
let cache: { readonly count: number; readonly forms: Forms } = { count: 0, forms: new Map() }

/**
 * Masks all revealed secrets in `text`: the values themselves, single lines of them, and their base64, hexadecimal, URL
 * and JSON forms.
 */
export function redact(text: string, secrets?: Iterable<string>): string {
  const forms = secrets ? indexByPrefix(secrets) : formsOfRevealed()
  if (forms.size === 0) return text
  let redacted = ''
  let copied = 0
  let hiddenTo = 0
  for (let at = 0; at + minSecretLength <= text.length; at++) {
    const found = forms.get(text.slice(at, at + minSecretLength))?.find(form => text.startsWith(form, at))
    if (found === undefined) continue
    // Two overlapping secrets share one mask, so that no part of either stays visible.
    if (at >= hiddenTo) redacted += `${text.slice(copied, at)}***`
    hiddenTo = Math.max(hiddenTo, at + found.length)
    copied = hiddenTo
  }
  return redacted + text.slice(copied)
}

/**
 * Cleans untrusted output for a log or a terminal: first removes escape sequences and control characters, so that a
 * host cannot control the screen, then masks secrets, which an escape sequence could have split.
 */
export function sanitizeForLog(text: string, secrets?: Iterable<string>): string {
  return redact(stripControls(text), secrets)
}

/**
 * Like `redact`, but keeps control characters, unless one of them splits a secret: removing it later would restore the
 * secret.
 */
export function redactKeepingControls(text: string, secrets?: Iterable<string>): string {
  const redacted = redact(text, secrets)
  if (!controlCharacters.test(redacted)) return redacted
  const shown = stripControls(redacted)
  const clean = redact(shown, secrets)
  return clean === shown ? redacted : clean
}

/**
 * Masks the secrets of each URL in `text`: its password; for HTTP a user without one, which is how tokens are given; and
 * parameters such as `access_token`. Placeholders such as `USER:PASSWORD` and `${TOKEN}` stay.
 */
export const maskUrls = (text: string): string =>
  text.replace(/\b(\w{1,20}):\/\/[^\s"<>`]+/g, (url, scheme: string) =>
    url
      .replace(/(?<=:\/\/)[^/?#]+(?=@)/g, login => maskLogin(login, scheme))
      .replace(/(?<=[?&][\w-]{0,30}(token|signature|sig|secret|password|api_?key)=)[^&#']+/gi, maskValue),
  )

const maskValue = (value: string): string => (/^(PASSWORD|TOKEN|\$[{(]?[A-Z_]+[)}]?)$/.test(value) ? value : '***')

function maskLogin(login: string, scheme: string): string {
  const [user = '', ...rest] = login.split(':')
  const password = rest.join(':')
  if (/^https?$/i.test(scheme) && /^(x-oauth-basic)?$/.test(password)) return maskValue(user)
  return password === '' ? login : `${user}:${maskValue(password)}`
}

const controlCharacters = /[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/

function stripControls(text: string): string {
  return stripVTControlCharacters(text)
    .replace(/\r\n?/g, '\n')
    .replace(/[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g, '')
}

/** Rebuilt when another secret has been revealed; none is ever removed. */
function formsOfRevealed(): Forms {
  const revealed = revealedSecrets()
  if (revealed.size !== cache.count) cache = { count: revealed.size, forms: indexByPrefix(revealed) }
  return cache.forms
}

function indexByPrefix(secrets: Iterable<string>): Forms {
  const forms = new Map<string, string[]>()
  for (const form of new Set([...secrets].filter(({ length }) => length >= minSecretLength).flatMap(formsOf))) {
    const prefix = form.slice(0, minSecretLength)
    const group = forms.get(prefix) ?? []
    group.push(form)
    forms.set(prefix, group)
  }
  for (const group of forms.values()) group.sort((a, b) => b.length - a.length)
  return forms
}

function formsOf(secret: string): readonly string[] {
  // A key of several lines is printed line by line; its BEGIN and END lines are not secret.
  const lines = secret.split('\n').filter(line => line.length >= 16 && !line.startsWith('-----'))
  return [...new Set([secret.trim(), ...lines])].flatMap(encodings).filter(form => form.length >= minSecretLength)
}

function encodings(value: string): readonly string[] {
  const bytes = Buffer.from(value)
  const url = encodeURIComponent(value)
  return [
    value,
    url,
    url.replaceAll('%20', '+'),
    JSON.stringify(value).slice(1, -1),
    value.replaceAll("'", "'\\''"),
    bytes.toString('hex'),
    ...base64Within(bytes, 'base64'),
    ...base64Within(bytes, 'base64url'),
  ]
}

/**
 * Within a longer base64 text a value has one of three forms, depending on its offset; only the characters that the
 * value alone determines are compared. This finds the password in `Authorization: Basic`.
 */
function base64Within(bytes: Buffer, encoding: 'base64' | 'base64url'): readonly string[] {
  return [0, 1, 2].map(offset => {
    const encoded = Buffer.concat([Buffer.alloc(offset), bytes])
      .toString(encoding)
      .replace(/=+$/, '')
    const first = Math.ceil((offset * 8) / 6)
    const last = Math.floor(((offset + bytes.length) * 8) / 6)
    return encoded.slice(first, last)
  })
}
