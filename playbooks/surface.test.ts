import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import type { Event } from '../engine/report/events.ts'
import type { System, Use } from '../kube/systems/system.ts'
import { upstreamVars } from '../kube/upstream.ts'
import * as systems from '../lab/inventory/systems.ts'
import * as vocabulary from '../lab/program/vocabulary.ts'
import type * as second from './fixtures/releases/c265968/types.ts'
import type { Event as RecordedEvent } from './fixtures/releases/f7dc5fe/events.ts'
import type { Resources } from './fixtures/releases/f7dc5fe/resources.ts'

/*
 * What users' programs rely on, as each release had it. More may be added; what is recorded here must keep working.
 * The compiler checks the types: events may get new fields, and resources may accept more.
 */
export const resourcesAsRecorded: Resources & second.Resources = vocabulary.resources
export const eventAsRecorded = (event: Event): RecordedEvent => event
export const eventFieldAsRecorded = (field: second.EventField): FieldOf<Event> => field
export const systemFieldAsRecorded = (field: second.SystemField): keyof System => field
export const useAsRecorded = (use: second.Use): Pick<Use, keyof second.Use> => use

type FieldOf<Union> = Union extends unknown ? keyof Union : never

interface Program {
  readonly args: string
  readonly options: readonly string[]
  readonly exits: readonly number[]
}
interface Surface {
  readonly programs: Readonly<Record<string, Program>>
  readonly words: readonly string[]
  readonly roles: Readonly<Record<string, { readonly name: string; readonly vars: Readonly<Record<string, unknown>> }>>
  readonly upstream: Readonly<Record<string, string>>
  readonly resources: readonly string[]
  readonly errors: readonly string[]
  /** The first release had no package and no systems. */
  readonly commands?: readonly string[]
  readonly exports?: readonly string[]
  readonly inventories?: readonly string[]
  readonly systems?: Surface['roles']
  readonly checks?: readonly string[]
}
const project = fileURLToPath(new URL('..', import.meta.url))
const releases = `${project}/playbooks/fixtures/releases`
const runNode = async (...args: string[]) =>
  (await promisify(execFile)(process.execPath, args, { cwd: project })).stdout
const missing = (wanted: readonly string[], there: Iterable<string>) => {
  const found = new Set(there)
  return wanted.filter(name => !found.has(name))
}

/** Returns the lines of one section of a help text, such as `Options:`. */
const part = (help: string, name: string): string[] => {
  const lines = help.split('\n')
  const start = lines.indexOf(`${name}:`)
  if (start < 0) return []
  const end = lines.indexOf('', start)
  return lines.slice(start + 1, end < 0 ? undefined : end)
}

const helps = new Map<string, string>()

test('a word is either on the page of playbooks, or was released before that page', () => {
  const page = readFileSync(`${project}/docs/reference/playbooks.md`, 'utf8')
  const documented = [...page.matchAll(/^\| `(\w+)/gm)].map(([, word = '']) => word)
  const { words: legacy } = JSON.parse(readFileSync(`${releases}/118efce7/surface.json`, 'utf8'))
  expect(Object.keys(vocabulary).sort()).toEqual([...new Set([...documented, ...legacy, 'internal'])].sort())
})

describe.each(readdirSync(releases))('release %s', release => {
  const recorded: Surface = JSON.parse(readFileSync(`${releases}/${release}/surface.json`, 'utf8'))

  test.each(
    Object.entries(recorded.programs),
  )('%s still has its recorded arguments, options and exit codes', async (file, program) => {
    const help = helps.get(file) ?? (await runNode(file, '--help'))
    helps.set(file, help)
    const options = part(help, 'Options').flatMap(line => /^ {2}(-.*?)(?: {2,}|$)/.exec(line)?.[1] ?? [])
    const exits = part(help, 'Exit codes').flatMap(line => /^ +(\d+) {2}/.exec(line)?.[1] ?? [])
    // A flag may gain a short form.
    expect(missing(program.options, [...options, ...options.map(flags => flags.replace(/^-\w, /, ''))])).toEqual([])
    expect(missing(program.exits.map(String), exits)).toEqual([])
    expect(help).toContain(`[options]${program.args && ` ${program.args}`}`)
  })

  test('playbooks still have the recorded words, roles, variables and defaults', () => {
    expect(missing(recorded.words, Object.keys(vocabulary))).toEqual([])
    expect(missing(recorded.resources, Object.keys(vocabulary.resources))).toEqual([])
    expect(vocabulary.roles).toMatchObject(recorded.roles)
    expect(upstreamVars).toMatchObject(recorded.upstream)
  })

  test('every recorded error code still has its explanation', () => {
    const errors = [...readFileSync(`${project}/docs/errors.md`, 'utf8').matchAll(/^## (.*)$/gm)].map(
      ([, code]) => code,
    )
    expect(missing(recorded.errors, errors as string[])).toEqual([])
  })

  const { commands, exports = [], inventories = [], checks = [] } = recorded
  if (!commands) return

  test('the package still has its commands, exports and inventories', async () => {
    const help = await runNode('playbooks/lib/cli.mjs', '--help')
    expect(
      missing(
        commands,
        help.split('\n').flatMap(line => /^ {2}(\S+)/.exec(line)?.[1] ?? []),
      ),
    ).toEqual([])
    const exported = await runNode('-e', "import('andamio').then(all => console.log(Object.keys(all).join()))")
    expect(missing(exports, exported.trim().split(','))).toEqual([])
    expect(missing(inventories, readdirSync(`${project}/inventory`))).toEqual([])
  })

  test('systems still have their variables, defaults and check ids', () => {
    expect(systems).toMatchObject(recorded.systems ?? {})
    const sources = ['systems', 'kube/checks', 'lab'].flatMap(folder =>
      readdirSync(`${project}/${folder}`, { recursive: true, encoding: 'utf8' })
        .filter(file => /(?<!\.test)\.ts$/.test(file))
        .map(file => readFileSync(`${project}/${folder}/${file}`, 'utf8')),
    )
    expect(checks.filter(id => !sources.some(source => source.includes(`'${id}'`)))).toEqual([])
  })
})
