import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { writeFolder } from '../testing/scratch.ts'
import { driftReporter } from './drift.ts'
import type { Event } from './events.ts'
import { Sink } from './samples/sink.ts'

const at = '2026-01-12T09:00:00.000Z'
const ended = (exit: number): Event => ({
  type: 'run.end',
  at,
  exit,
  seconds: 5.4,
  roundTrips: 0,
  memoryBytes: 0,
  hosts: {},
})
const checked: Event = {
  type: 'resource.end',
  at,
  play: 'p',
  host: 'cp',
  role: 'base',
  kind: 'file',
  id: '/etc/hosts',
  outcome: 'ok',
  changes: [],
  seconds: 0,
}

it('reports no difference only if everything was checked, also on the page of a workflow', () => {
  const folder = writeFolder()
  const output = (name: string, ...events: readonly Event[]) => {
    const stream = new Sink()
    const page = join(folder, name)
    const env = { GITHUB_STEP_SUMMARY: page }
    const reporter = driftReporter({ stream, env, quiet: false, fix: 'up' })
    for (const event of events) reporter.on(event)
    return [
      stream.text.trimEnd().split('\n').at(-1),
      /^(Nothing|Interrupted).*$/m.exec(readFileSync(page, 'utf8'))?.[0],
    ]
  }
  expect(output('whole', checked, ended(0))).toEqual([
    'Nothing differs: 1 resource checked in 5.4 s.',
    'Nothing differs.',
  ])
  expect(output('cut', checked, ended(130))).toEqual([
    'Interrupted: not everything was checked; nothing so far differs: 1 resource checked in 5.4 s.',
    'Interrupted: not everything was checked.',
  ])
})

it('writes the same text into the table of a workflow as to the terminal, with any characters', () => {
  const folder = writeFolder()
  const page = join(folder, 'page')
  const reporter = driftReporter({ stream: new Sink(), env: { GITHUB_STEP_SUMMARY: page }, quiet: false, fix: 'up' })
  const changes = [{ attribute: 'mode', before: '0777', after: '0644' }]
  reporter.on({ ...checked, id: '/srv/a|b_*<c>', outcome: 'would-change', changes } as Event)
  reporter.on(ended(2))
  const [row] = readFileSync(page, 'utf8')
    .split('\n')
    .filter(line => line.startsWith('| cp'))
  expect(row).toBe('| cp | file /srv/a\\|b\\_\\*&#60;c&#62; | mode 0777 -&#62; 0644 |')
})

it('prints the diff of a file below its line', () => {
  const stream = new Sink()
  const reporter = driftReporter({ stream, env: {}, quiet: false, fix: 'up' })
  const changes = [{ attribute: 'content', before: 'a', after: 'b', text: '-old\n+new\n' }]
  reporter.on({ ...checked, outcome: 'would-change', changes } as Event)
  reporter.on(ended(2))
  expect(stream.text).toMatch(/file \/etc\/hosts .*\n {6}-old\n {6}\+new\n/)
})
