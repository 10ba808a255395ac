import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import type { Change, Event, Failure, HostCount, Loss } from '../engine/report/events.ts'
import type { System, Use } from '../kube/systems/system.ts'
import { upstreamVars } from '../kube/upstream.ts'
import { minorOf, versions } from '../kube/versions.ts'
import { systemsByKey as systems } from '../lab/inventory/lab-systems.ts'
import * as vocabulary from '../lab/program/vocabulary.ts'
import { fixtureOf, listReleasesWith } from '../lab/testing/releases.ts'
import { parseCommands, parseHelp, readCheckSources, readErrorCodes, type Surface } from '../lab/testing/surface.ts'
import type * as Recorded from './fixtures/releases/344e14ad/types.ts'

/*
 * What users' programs rely on, as the previous release had it. More may be added; what is recorded must keep working.
 * The compiler checks the types. Those of resources are compared in test/programs/package.e2e.ts.
 */
type Events = { [One in Event as One['type']]: One }
type WithAllFields<Types> = { [Name in keyof Types]: Required<Types[Name]> }

export const eventsAsRecorded = (events: Events): Recorded.Events => events
export const fieldsAsRecorded = (events: WithAllFields<Events>): WithAllFields<Recorded.Events> => events
export const partsAsRecorded = (
  parts: WithAllFields<[Change, Loss, Failure, HostCount]>,
): WithAllFields<[Recorded.Change, Recorded.Loss, Recorded.Failure, Recorded.HostCount]> => parts
export const systemFieldAsRecorded = (field: Recorded.SystemField): keyof System => field
export const useAsRecorded = (use: Recorded.Use): Pick<Use, keyof Recorded.Use> => use

const project = fileURLToPath(new URL('..', import.meta.url))
const runNode = async (...args: string[]) =>
  (await promisify(execFile)(process.execPath, args, { cwd: project })).stdout
const missing = (wanted: readonly string[], there: Iterable<string>) => {
  const found = new Set(there)
  return wanted.filter(name => !found.has(name))
}

const words = [...Object.keys(vocabulary), 'phases']

test('every word is on the page of playbooks', () => {
  const page = readFileSync(`${project}/docs/reference/playbooks.md`, 'utf8')
  expect(words.filter(word => !new RegExp(`\`(words.)?${word}[(\`]`).test(page))).toEqual([])
})

describe.each(listReleasesWith('surface.json'))('release %s', release => {
  const recorded: Surface = JSON.parse(readFileSync(fixtureOf(release, 'surface.json'), 'utf8'))
  const { commands, exports, inventories, checks } = recorded

  test.each(Object.entries(recorded.programs))(
    '%s still has its recorded arguments, options and exit codes',
    async (file, program) => {
      // The manual names two playbooks. The other recorded files are commands.
      const command = /^(?:playbooks|scripts)\/(?!up\.|down\.)([\w-]+)\.mjs$/.exec(file)?.[1]
      const help = await runNode(...(command ? ['playbooks/lib/cli.mjs', command] : file.split(' ')), '--help')
      const { options, exits } = parseHelp(help)
      // A flag may gain a short form.
      expect(missing(program.options, [...options, ...options.map(flags => flags.replace(/^-\w, /, ''))])).toEqual([])
      expect(missing(program.exits.map(String), exits.map(String))).toEqual([])
      expect(help).toContain(`[options]${program.args && ` ${program.args}`}`)
    },
  )

  test('playbooks still have the recorded words, roles, variables and defaults', () => {
    expect(missing(recorded.words, words)).toEqual([])
    expect(missing(recorded.resources, Object.keys(vocabulary.resources))).toEqual([])
    expect(vocabulary.roles).toMatchObject(recorded.roles)
    // All minors of Kubernetes have the same key, and it is read from the folder of the default one.
    const kubernetesKeyUrl = String(recorded.upstream.kubernetesKeyUrl).replace(
      /1\.\d+/,
      minorOf(versions.kubernetes.version),
    )
    expect(upstreamVars).toMatchObject({ ...recorded.upstream, kubernetesKeyUrl })
  })

  test('every recorded error code still has its explanation', () => {
    expect(missing(recorded.errors, readErrorCodes(project))).toEqual([])
  })

  test('the package still has its commands, exports and inventories', async () => {
    const help = await runNode('playbooks/lib/cli.mjs', '--help')
    expect(missing(commands, parseCommands(help))).toEqual([])
    const exported = await runNode('-e', "import('andamio').then(all => console.log(Object.keys(all).join()))")
    expect(missing(exports, exported.trim().split(','))).toEqual([])
    expect(missing(inventories, readdirSync(`${project}/inventory`))).toEqual([])
  })

  test('systems still have their variables, defaults and check ids', () => {
    expect(systems).toMatchObject(recorded.systems)
    const sources = readCheckSources(project)
    expect(checks.filter(id => !sources.includes(`'${id}'`))).toEqual([])
  })
})
