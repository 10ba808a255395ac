import { beforeEach, expect, it, vi } from 'vitest'
import type { Event } from './events.ts'
import { renderPage } from './html/html.ts'
import { prettyReporter } from './pretty.ts'
import { emitResourceEnd } from './samples/parts.ts'
import { RunBuilder } from './samples/run-builder.ts'
import { Sink } from './samples/sink.ts'

beforeEach(() => void vi.stubEnv('FORCE_COLOR', undefined))

/** A check of two hosts: one exists; for the other there is only the record of its image. */
function checkRun(absent: 'ok' | 'assumed'): readonly Event[] {
  const script = new RunBuilder()
  const play = 'Prepare'
  const hosts = ['here', 'later']
  script.emit({ type: 'run.start', playbook: 'up', lab: 'demo', inventory: 'demo.yaml', check: true, hosts })
  script.emit({ type: 'play.start', play, hosts })
  emitResourceEnd(script, play, 'here', 'base', 'assertion disk', 'ok')
  emitResourceEnd(script, play, 'later', 'base', 'assertion disk', absent)
  emitResourceEnd(script, play, 'later', 'base', 'swap off', absent)
  script.emit({ type: 'play.end', play, seconds: 0.1 })
  const end = { exit: 0, seconds: 0.1, roundTrips: 1, memoryBytes: 9e7, hosts: script.counts() }
  script.emit({ type: 'run.end', ...end })
  return script.events
}

function output(events: readonly Event[], verbose: boolean): string {
  const stream = new Sink(100)
  const reporter = prettyReporter({ stream, tty: false, columns: 100, diff: false, verbose, profile: false })
  for (const event of events) reporter.on(event)
  reporter.close()
  return stream.text
}

it('does not count assumed resources as ok', () => {
  const text = output(checkRun('assumed'), false)
  expect(text).toMatch(/^here +: ok=1 .* assumed=0$/m)
  expect(text).toMatch(/^later +: ok=0 .* assumed=2$/m)
  expect(text).toContain('Checked: 2 assumed, 1 ok')
  expect(text).not.toContain('assertion disk')
})

it('lists them as assumed on request, and has no column for them if there are none', () => {
  expect(output(checkRun('assumed'), true)).toMatch(/^ +assumed +later +base: swap off$/m)
  expect(output(checkRun('ok'), false)).not.toContain('assumed')
})

it('shows them on the page, too', async () => {
  expect(await renderPage(checkRun('assumed'))).toMatch(/<th>assumed/)
  expect(await renderPage(checkRun('ok'))).not.toMatch(/<th>assumed/)
})
