// Reads what users' programs rely on, to record it for a release and to compare it later.
import { readdirSync, readFileSync } from 'node:fs'

interface Program {
  readonly args: string
  readonly options: readonly string[]
  readonly exits: readonly number[]
}

export interface Surface {
  readonly programs: Readonly<Record<string, Program>>
  readonly words: readonly string[]
  readonly roles: Readonly<Record<string, { readonly name: string; readonly vars: Readonly<Record<string, unknown>> }>>
  readonly upstream: Readonly<Record<string, string>>
  readonly resources: readonly string[]
  readonly errors: readonly string[]
  readonly commands: readonly string[]
  readonly exports: readonly string[]
  readonly inventories: readonly string[]
  readonly systems: Surface['roles']
  readonly checks: readonly string[]
}

/** Returns the lines of one section of a help text, such as `Options:`. */
const part = (help: string, name: string): string[] => {
  const lines = help.split('\n')
  const start = lines.indexOf(`${name}:`)
  if (start < 0) return []
  const end = lines.indexOf('', start)
  return lines.slice(start + 1, end < 0 ? undefined : end)
}

export function parseHelp(help: string): Program {
  const options = [...part(help, 'Options'), ...part(help, 'More options')].flatMap(
    line => /^ {2}(-.*?)(?: {2,}|$)/.exec(line)?.[1] ?? [],
  )
  const exits = part(help, 'Exit codes').flatMap(line => /^ +(\d+) {2}/.exec(line)?.[1] ?? [])
  return { args: /\[options\] ?(.*)/.exec(help)?.[1] ?? '', options, exits: exits.map(Number) }
}

export const parseCommands = (help: string): readonly string[] => help.match(/(?<=^ {2})[a-z][a-z-]*(?= {2})/gm) ?? []

export const readErrorCodes = (project: string): readonly string[] =>
  readFileSync(`${project}/docs/errors.md`, 'utf8').match(/(?<=^## ).*/gm) ?? []

/** All sources that may define the id of a check. */
export const readCheckSources = (project: string): string =>
  ['systems', 'course', 'kube/checks', 'lab']
    .flatMap(folder =>
      readdirSync(`${project}/${folder}`, { recursive: true, encoding: 'utf8' })
        .filter(file => /(?<!\.test)\.ts$/.test(file))
        .map(file => readFileSync(`${project}/${folder}/${file}`, 'utf8')),
    )
    .join('\n')
