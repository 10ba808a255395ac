import { statSync } from 'node:fs'
import { isAbsolute } from 'node:path'
import { AndamioError, exitCode, usageError } from '../../errors.ts'
import { Secret } from '../../shell/secret.ts'
import { expandHome } from '../../state/home.ts'
import { readText } from '../../state/text-file.ts'
import { promptFor } from '../consent/prompt.ts'
import { RunStopped } from '../ending/stop.ts'

/**
 * Reads a secret from a file on this machine, without the line break at its end:
 * `secretFile('~/.config/site/password')`. Throws `secret-unreadable` if the file is missing, empty, or readable for
 * others, and `file-encoding` if it is not text.
 */
export function secretFile(path: string): Secret {
  const file = expandHome(path)
  try {
    if (!isAbsolute(file)) throw new Error('its path is relative: give an absolute path, or one that starts with ~/')
    if ((statSync(file).mode & 0o077) !== 0) throw new Error('others may read it: chmod 600 it')
    const text = readText(file).replace(/\n$/, '')
    if (text === '') throw new Error('it is empty')
    return new Secret(text)
  } catch (error) {
    if (error instanceof AndamioError) throw error
    throw usageError({
      code: 'secret-unreadable',
      message: `Cannot read a secret from ${path}`,
      place: path,
      cause: (error as Error).message,
      next: 'Write the secret to that file, with mode 0600, and run again.',
    })
  }
}

/**
 * Asks for a secret on the terminal, without echo: `await askSecret('Password of the database')`. Throws `cannot-ask`
 * without a terminal.
 */
export async function askSecret(what: string): Promise<Secret> {
  if (!process.stdin.isTTY)
    throw usageError({
      code: 'cannot-ask',
      message: 'This needs an answer, but there is no terminal',
      cause: what,
      next: 'Run it on a terminal, or read the secret from a file (docs/guides/roles.md).',
    })
  const secret = await readSecret(`${what}: `, new AbortController().signal).catch(error => {
    throw error instanceof RunStopped ? notGiven(what) : error
  })
  if (secret.reveal() === '') throw notGiven(what)
  return secret
}

const notGiven = (what: string): AndamioError =>
  new AndamioError(
    { code: 'not-confirmed', message: `${what}: nothing was typed, and nothing was done`, next: 'Run again.' },
    exitCode.interrupted,
  )

/** Asks on the terminal for the passphrase of a key file, without echo. Returns undefined without a terminal. */
export const askPassphrase = async (file: string, signal: AbortSignal): Promise<Secret | undefined> =>
  process.stdin.isTTY ? readSecret(`Passphrase for ${file}: `, signal) : undefined

async function readSecret(question: string, signal: AbortSignal): Promise<Secret> {
  try {
    return new Secret(await promptFor(question, { echo: false }, signal))
  } finally {
    process.stderr.write('\n')
  }
}
