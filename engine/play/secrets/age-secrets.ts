/** Secrets that are kept beside the roles, in a YAML file encrypted with age (https://age-encryption.org). */
import { existsSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isMap, isScalar, LineCounter, type Node, parseDocument, type Scalar } from 'yaml'
import { AndamioError, usageError } from '../../errors.ts'
import { Secret } from '../../shell/secret.ts'
import { configsFolder } from '../../state/folders.ts'
import { decodeTextFile } from '../../state/text-file.ts'
import { didYouMean } from '../../suggest.ts'
import { callerLocation } from '../ending/playbook-error.ts'
import { secretFile } from './operator-secrets.ts'

/**
 * Decrypts a file of `name: value` lines, and returns a function that gives a secret by its name. The key is
 * `$ANDAMIO_AGE_KEY`, or else in `$ANDAMIO_AGE_KEY_FILE` or `~/.config/andamio/age.key`. Throws `secret-unreadable`.
 */
export async function ageSecrets(path: URL | string): Promise<(name: string) => Secret> {
  const file = path instanceof URL ? fileURLToPath(path) : path
  const values = parseSecrets(await decryptFile(file))
  if (typeof values === 'string')
    throw unreadable(file, `it is not a YAML map of names to strings: ${values}`, secretsFormatHint)
  return name => {
    const value = values.get(name)
    if (value) return new Secret(value)
    if (value === '') throw unreadable(file, `its value for ${name} is empty`, secretsFormatHint, callerLocation())
    throw unreadable(
      file,
      `it has no value for ${name}`,
      didYouMean(name, [...values.keys()], 'it has'),
      callerLocation(),
    )
  }
}

export const secretsFormatHint = 'Write one name: value on each line, with the value in quotes.'

const unreadable = (file: string, cause: string, next: string, place = file): AndamioError =>
  usageError({ code: 'secret-unreadable', message: `Cannot read a secret from ${file}`, place, cause, next })

export const ageKeyFile = (): string => resolve(process.env.ANDAMIO_AGE_KEY_FILE || join(configsFolder(), 'age.key'))

/** The user's private keys; none if there is no key yet. */
export function readIdentities(): readonly string[] {
  const keys = process.env.ANDAMIO_AGE_KEY || (existsSync(ageKeyFile()) ? secretFile(ageKeyFile()).reveal() : '')
  return keys.match(/^AGE-SECRET-KEY-\S+/gm) ?? []
}

/** Returns the plain text. Throws `secret-unreadable`. */
export async function decryptFile(file: string): Promise<string> {
  try {
    return await decrypt(await readEncrypted(file), readIdentities())
  } catch (error) {
    if (error instanceof AndamioError) throw error
    const next = existsSync(file)
      ? `Check that the file is encrypted for the key in $ANDAMIO_AGE_KEY or ${ageKeyFile()}.`
      : 'Correct its name, or create it with andamio secrets edit.'
    throw unreadable(file, (error as Error).message, next)
  }
}

/** Returns the file in age's binary form. */
export async function readEncrypted(file: string): Promise<Uint8Array> {
  const content = readFileSync(file)
  const { armor } = await import('age-encryption')
  const text = decodeTextFile(content)
  return text.includes('-----BEGIN AGE ENCRYPTED FILE-----') ? armor.decode(text) : content
}

export async function decrypt(content: Uint8Array, identities: readonly string[]): Promise<string> {
  // The library's message would quote the first line of a file that is plain text.
  if (!Buffer.from(content).includes('age-encryption.org/')) throw new Error('it is not encrypted with age')
  if (identities.length === 0) throw new Error('there is no age key')
  const { Decrypter } = await import('age-encryption')
  const decrypter = new Decrypter()
  try {
    for (const identity of identities) decrypter.addIdentity(identity)
  } catch {
    // The library's message quotes the key.
    throw new Error('the age key is damaged')
  }
  return decrypter.decrypt(content, 'text')
}

/**
 * Returns the values, or an error message. Every value stays text, so that 0123 keeps its zero. The parser's messages
 * are dropped: they quote the secrets. `warn` gets the values that YAML may have altered.
 */
export function parseSecrets(text: string, warn?: (text: string) => void): ReadonlyMap<string, string> | string {
  if (text.length > 16 * 2 ** 20) return 'it has more than 16 MiB'
  const lineCounter = new LineCounter()
  // The parser's own search for repeated keys takes quadratic time.
  const { contents, errors, warnings } = parseDocument(text, { schema: 'failsafe', lineCounter, uniqueKeys: false })
  const line = (offset = 0) => `line ${lineCounter.linePos(offset).line}`
  const [mistake] = [...errors, ...warnings]
  if (mistake) return `${line(mistake.pos[0])} is not valid YAML`
  if (!isMap(contents)) return 'it has no `name: value` line'
  const values = new Map<string, string>()
  for (const { key, value } of contents.items) {
    const place = line((key as Node | null)?.range?.[0])
    if (values.has(String(key))) return `${place} repeats a name`
    if (!isScalar(value)) return `the value in ${place} is not text`
    values.set(String(key), String(value))
    const pitfall = describePitfall(value)
    if (pitfall) warn?.(`The value of ${key} in ${place} ${pitfall}.`)
  }
  return values
}

function describePitfall({ value, type, anchor, comment }: Scalar): string | undefined {
  if (value === '') return 'is empty'
  if (anchor) return 'loses its first word, which YAML reads as an anchor because of the &'
  return type === 'PLAIN' && comment ? 'ends before the #, which begins a comment' : undefined
}
