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
import { parseCommands, parseHelp, readCheckSources, readErrorCodes, type Surface } from '../lab/testing/surface.ts'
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

const project = fileURLToPath(new URL('..', import.meta.url))
const releases = `${project}/playbooks/fixtures/releases`
const runNode = async (...args: string[]) =>
  (await promisify(execFile)(process.execPath, args, { cwd: project })).stdout
const missing = (wanted: readonly string[], there: Iterable<string>) => {
  const found = new Set(there)
  return wanted.filter(name => !found.has(name))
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

  test.each(Object.entries(recorded.programs))(
    '%s still has its recorded arguments, options and exit codes',
    async (file, program) => {
      const help = helps.get(file) ?? (await runNode(file, '--help'))
      helps.set(file, help)
      const { options, exits } = parseHelp(help)
      // A flag may gain a short form.
      expect(missing(program.options, [...options, ...options.map(flags => flags.replace(/^-\w, /, ''))])).toEqual([])
      expect(missing(program.exits.map(String), exits.map(String))).toEqual([])
      expect(help).toContain(`[options]${program.args && ` ${program.args}`}`)
    },
  )

  test('playbooks still have the recorded words, roles, variables and defaults', () => {
    expect(missing(recorded.words, Object.keys(vocabulary))).toEqual([])
    expect(missing(recorded.resources, Object.keys(vocabulary.resources))).toEqual([])
    expect(vocabulary.roles).toMatchObject(recorded.roles)
    expect(upstreamVars).toMatchObject(recorded.upstream)
  })

  test('every recorded error code still has its explanation', () => {
    expect(missing(recorded.errors, readErrorCodes(project))).toEqual([])
  })

  const { commands, exports = [], inventories = [], checks = [] } = recorded
  if (!commands) return

  test('the package still has its commands, exports and inventories', async () => {
    const help = await runNode('playbooks/lib/cli.mjs', '--help')
    expect(missing(commands, parseCommands(help))).toEqual([])
    const exported = await runNode('-e', "import('andamio').then(all => console.log(Object.keys(all).join()))")
    expect(missing(exports, exported.trim().split(','))).toEqual([])
    expect(missing(inventories, readdirSync(`${project}/inventory`))).toEqual([])
  })

  test('systems still have their variables, defaults and check ids', () => {
    expect(systems).toMatchObject(recorded.systems ?? {})
    const sources = readCheckSources(project)
    expect(checks.filter(id => !sources.includes(`'${id}'`))).toEqual([])
  })
})
