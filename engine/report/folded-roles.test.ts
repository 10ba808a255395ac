import { expect, it } from 'vitest'
import type { ResourceEnd } from './events.ts'
import { prettyReporter } from './pretty.ts'
import { RunBuilder } from './samples/run-builder.ts'
import { Sink } from './samples/sink.ts'

const fold = { name: 'web', summary: 'Serves the page.', size: 2 }
type Result = Partial<ResourceEnd> & { readonly host: string }
const onNewHost = (host: string): Result[] => ['/a', '/b'].map(id => ({ host, id, fold }))

/** The lines of a play in which a minute passes between the results. */
function report(results: readonly Result[], options = {}): readonly string[] {
  const hosts = [...new Set(results.map(({ host }) => host))]
  const run = new RunBuilder()
    .emit({ type: 'run.start', playbook: 'up', lab: 'l', inventory: 'i', check: false, hosts })
    .emit({ type: 'play.start', play: 'Serve', hosts })
  const changes = [{ attribute: 'mode', before: '0600', after: '0644' }]
  const usual = { play: 'Serve', role: 'web', kind: 'file', id: '/a', outcome: 'changed', seconds: 0, changes } as const
  for (const [index, result] of results.entries())
    run.at(index * 60).emit({ type: 'resource.end', ...usual, ...result })
  const stream = new Sink(80)
  const reporter = prettyReporter({ stream, tty: false, verbose: false, diff: false, ...options })
  for (const event of run.events) reporter.on(event)
  reporter.close()
  return stream.text.trimEnd().replace(/ +/g, ' ').split('\n ').slice(1)
}

it('shows a role on 100 new hosts as one line, however slow some are', () => {
  const results = Array.from({ length: 100 }, (_, index) => onNewHost(`w${index + 1}`)).flat()
  expect(report(results)).toEqual(['changed w1-100 web: Serves the page'])
})

it.each([{ verbose: true }, { diff: true }])('lists every resource with %j', options => {
  expect(report(onNewHost('w1'), options)).toEqual([
    expect.stringContaining('file /a'),
    expect.stringContaining('file /b'),
  ])
})

it('lists the change of an existing host beside a new one', () => {
  expect(report([{ host: 'w1' }, ...onNewHost('w2')])).toEqual([
    'changed w1 web: updated file /a mode 0600 -> 0644',
    'changed w2 web: Serves the page',
  ])
})

it('names the resource that fails, and does not claim the role for its host', () => {
  const failed: Result = {
    host: 'w2',
    id: '/b',
    outcome: 'failed',
    changes: [],
    failure: { code: 'c', message: 'full' },
  }
  expect(report([...onNewHost('w1'), { host: 'w2', fold }, failed])).toEqual([
    'failed w2 web: file /b full',
    'changed w1 web: Serves the page',
    'changed w2 web: begun, but not finished',
  ])
})

it('does not fold a loss, or an unknown state with a cause of its own', () => {
  const changes = [
    { attribute: 'state', before: 'present', after: 'absent', loses: [{ what: 'x', consent: 'yes' }] },
  ] as const
  const unknown: Result = { host: 'w1', id: '/b', fold, outcome: 'unknown', why: 'no answer', changes: [] }
  expect(report([{ host: 'w1', fold, changes }, unknown])).toEqual([
    'changed w1 web: removed file /a',
    'unknown w1 web: file /b no answer',
  ])
})
