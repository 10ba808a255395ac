/** The `env` of a user's script, as shell text. */
import { type Eventual, known } from '../resource/late.ts'
import { quote } from '../shell/quote.ts'
import { Secret } from '../shell/secret.ts'
import { checkName } from './names.ts'

type Environment = Readonly<Record<string, Eventual<string | number | Secret>>>

export function checkEnvironment(subject: string, env: Environment = {}): void {
  for (const [name, value] of Object.entries(env)) {
    checkName('environment variable', name, /^[A-Za-z_]\w*$/)
    if (value === undefined || value === null) throw new TypeError(`${subject}: env.${name} is ${value}`)
  }
}

export const exportPublic = (env: Environment = {}): readonly string[] =>
  Object.entries(env).flatMap(([name, eventual]) => {
    const value = known(eventual)
    return value === undefined || value instanceof Secret ? [] : `export ${name}=${quote(String(value))}`
  })

export const exportSecrets = (env: Environment = {}): readonly string[] =>
  Object.entries(env).flatMap(([name, eventual]) => {
    const value = known(eventual)
    return value instanceof Secret ? `export ${name}=${quote(value.reveal())}` : []
  })

/**
 * Shell text that runs lines with secrets, for a script that travels on stdin, as a probe does. The encoded lines
 * become a secret themselves, so the exec log masks even a value that is too short to be masked alone.
 */
export function conceal(lines: readonly string[]): string {
  if (lines.length === 0) return ''
  const encoded = new Secret(Buffer.from(lines.join('\n')).toString('base64'))
  return `eval "$(echo ${encoded.reveal()} | base64 -d)"\n`
}
