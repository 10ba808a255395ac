/** Secrets that are kept beside the roles, in a YAML file encrypted with age (https://age-encryption.org). */
import { existsSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isMap, isScalar, parseDocument } from 'yaml'
import { AndamioError, usageError } from '../errors.ts'
import { Secret } from '../shell/secret.ts'
import { didYouMean } from '../suggest.ts'
import { configsFolder } from './folders.ts'
import { secretFile } from './operator-secrets.ts'
import { calledFrom } from './playbook-error.ts'

/**
 * Decrypts a file of `name: value` lines, and returns a function that gives a secret by its name. The key is
 * `$ANDAMIO_AGE_KEY`, or else in `$ANDAMIO_AGE_KEY_FILE` or `~/.config/andamio/age.key`. Throws `secret-unreadable`.
 */
export async function ageSecrets(path: URL | string): Promise<(name: string) => Secret> {
  const file = path instanceof URL ? fileURLToPath(path) : path
  const unreadable = (cause: string, next: string, place = file) =>
    usageError({ code: 'secret-unreadable', message: `Cannot read a secret from ${file}`, place, cause, next })
  const text = await decrypt(file).catch((error: Error) => {
    if (error instanceof AndamioError) throw error
    throw unreadable(error.message, `Check that the file is encrypted for the key in $ANDAMIO_AGE_KEY or ${keyFile()}.`)
  })
  const values = parseValues(text)
  if (!values)
    throw unreadable(
      'it is not a YAML map of names to texts',
      'Write one name: value on each line, with the value in quotes.',
    )
  return name => {
    const value = values.get(name)
    if (value) return new Secret(value)
    throw unreadable(`it has no value for ${name}`, didYouMean(name, [...values.keys()], 'it has'), calledFrom())
  }
}

const keyFile = (): string => resolve(process.env.ANDAMIO_AGE_KEY_FILE || join(configsFolder(), 'age.key'))

async function decrypt(file: string): Promise<string> {
  const content = readFileSync(file)
  const keys = process.env.ANDAMIO_AGE_KEY || (existsSync(keyFile()) ? secretFile(keyFile()).reveal() : '')
  const identities = keys.match(/^AGE-SECRET-KEY-\S+/gm)
  if (!identities) throw new Error('there is no age key')
  const { armor, Decrypter } = await import('age-encryption')
  const decrypter = new Decrypter()
  try {
    for (const identity of identities) decrypter.addIdentity(identity)
  } catch {
    // The library's message quotes the key.
    throw new Error('the age key is damaged')
  }
  const isArmored = content.includes('-----BEGIN AGE ENCRYPTED FILE-----')
  return decrypter.decrypt(isArmored ? armor.decode(content.toString()) : content, 'text')
}

/** Every value stays text, so that 0123 keeps its zero. The parser's messages are dropped: they quote the secrets. */
function parseValues(text: string): ReadonlyMap<string, string> | undefined {
  const { contents, errors, warnings } = parseDocument(text, { schema: 'failsafe' })
  if (errors.length + warnings.length > 0 || !isMap(contents) || !contents.items.every(({ value }) => isScalar(value)))
    return undefined
  return new Map(contents.items.map(({ key, value }) => [String(key), String(value)]))
}
