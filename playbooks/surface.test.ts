import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import type { Event } from '../engine/report/events.ts'
import { upstreamVars } from '../kube/upstream.ts'
import type { Event as RecordedEvent } from './fixtures/surface-events.ts'
import type { Resources } from './fixtures/surface-resources.ts'
import * as vocabulary from './lib/program/vocabulary.ts'

/*
 * What users' programs rely on, as in the first release. More may be added; what is recorded here must keep working.
 * The compiler checks the types: events may get new fields, and resources may accept more.
 */
export const resourcesAsRecorded: Resources = vocabulary.resources
export const eventAsRecorded = (event: Event): RecordedEvent => event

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
}
const project = fileURLToPath(new URL('..', import.meta.url))
const recorded: Surface = JSON.parse(readFileSync(`${project}/playbooks/fixtures/surface.json`, 'utf8'))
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

test.each(
  Object.entries(recorded.programs),
)('%s still has its recorded arguments, options and exit codes', async (file, program) => {
  const { stdout: help } = await promisify(execFile)(process.execPath, [file, '--help'], { cwd: project })
  const options = part(help, 'Options').flatMap(line => /^ {2}(-.*?)(?: {2,}|$)/.exec(line)?.[1] ?? [])
  const exits = part(help, 'Exit codes').flatMap(line => /^ +(\d+) {2}/.exec(line)?.[1] ?? [])
  expect(missing(program.options, options)).toEqual([])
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
  const errors = [...readFileSync(`${project}/docs/errors.md`, 'utf8').matchAll(/^## (.*)$/gm)].map(([, code]) => code)
  expect(missing(recorded.errors, errors as string[])).toEqual([])
})
