import { expect, it } from 'vitest'
import type { ResourceEnd } from './events.ts'
import { prettyReporter } from './pretty.ts'
import { RunBuilder } from './samples/run-builder.ts'
import { Sink } from './samples/sink.ts'

type Result = Partial<ResourceEnd>
type Options = Partial<Record<'check' | 'verbose' | 'diff', boolean>>
const folder = { path: '/srv/a', isLast: false }
const created = (id: string, kind = 'file'): Result => ({
  id,
  kind,
  folder,
  changes: [{ attribute: 'type', before: null, after: kind }],
})
const updated: Result = { id: '/srv/a/old', folder, changes: [{ attribute: 'mode', before: '0600', after: '0644' }] }
const last: Result = { outcome: 'ok', folder: { ...folder, isLast: true } }
const parts = [created('/srv/a/d', 'directory'), created('/srv/a/d/1'), created('/srv/a/d/2'), updated]

/** The lines of a play in which both hosts have these results. */
function report(results: readonly Result[], { check = false, ...options }: Options = {}): readonly string[] {
  const hosts = ['w1', 'w2']
  const run = new RunBuilder()
    .emit({ type: 'run.start', playbook: 'up', lab: 'l', inventory: 'i', check, hosts })
    .emit({ type: 'play.start', play: 'Serve', hosts })
  const outcome = check ? 'would-change' : 'changed'
  const usual = { play: 'Serve', role: 'web', kind: 'file', id: '/b', outcome, seconds: 0, changes: [] } as const
  for (const result of results) for (const host of hosts) run.emit({ type: 'resource.end', host, ...usual, ...result })
  const stream = new Sink(120)
  const reporter = prettyReporter({ stream, tty: false, verbose: false, diff: false, ...options })
  for (const event of run.events) reporter.on(event)
  reporter.close()
  return stream.text.trimEnd().replace(/ +/g, ' ').split('\n ').slice(1)
}

it.each([
  [false, 'changed w1-2 web: uploaded'],
  [true, 'would change w1-2 web: upload'],
])('shows the changes of a folder as one line with counts (check: %s)', (check, start) => {
  expect(report([...parts, last], { check })).toEqual([
    `${start} folder /srv/a 2 new files, 1 updated file, 1 new directory`,
  ])
})

it('names a single change, and is silent about none', () => {
  expect(report([updated, last])).toEqual(['changed w1-2 web: updated file /srv/a/old mode 0600 -> 0644'])
  expect(report([last])).toEqual([])
})

it('names each removal', () => {
  const changes = ['x', 'y'].map(attribute => ({ attribute, before: 'present', after: null, deletes: true as const }))
  expect(report([...parts, { ...last, outcome: 'changed', kind: 'folder-pruned', id: '/srv/a', changes }])).toEqual([
    expect.stringContaining('uploaded folder'),
    'changed w1-2 web: pruned /srv/a',
    'deleted w1-2 x',
    'deleted w1-2 y',
  ])
})

it.each([{ verbose: true }, { diff: true }])('lists every file with %j', options => {
  const text = report([...parts, last], options).join('\n')
  for (const { id } of parts) expect(text).toContain(id)
})

it('counts what was uploaded before a failure or an interrupt', () => {
  const failed: Result = { outcome: 'failed', failure: { code: 'c', message: 'full' } }
  expect(report([...parts, failed]).slice(0, 2)).toEqual([
    expect.stringContaining('2 new files'),
    'failed w1 web: file /b full',
  ])
  expect(report(parts)).toEqual([expect.stringContaining('2 new files')])
})

it('shows unknown parts as one line with their cause', () => {
  const unknown = parts.map((part): Result => ({ ...part, outcome: 'unknown', changes: [], why: 'no answer' }))
  expect(report([...unknown, last], { check: true })).toEqual(['unknown w1-2 web: folder /srv/a 4 paths, no answer'])
})
