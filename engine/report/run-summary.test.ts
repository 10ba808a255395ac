import { expect, it } from 'vitest'
import type { Event } from './events.ts'
import { prettyReporter } from './pretty.ts'
import { groupFailures } from './run-summary.ts'
import { runs } from './samples/runs.ts'
import { Sink } from './samples/sink.ts'
import type { LocatedFailure } from './tally.ts'

const launch = (host: string, cause = 'no space left'): LocatedFailure => ({
  where: `${host}, multipass: multipass-instance ${host}`,
  failure: { code: 'c', message: `${host} was not launched`, place: 'this machine', cause, stderr: [`launch ${host}`] },
  host,
})
const order = ['cp', 'worker1', 'worker2', 'worker3']

it('reports a failure of many hosts once, with their names in order', () => {
  const all = [launch('worker3'), launch('worker1'), launch('cp'), launch('worker2')]
  expect(groupFailures(all, order)).toEqual([
    {
      where: 'cp, worker1-3, multipass: multipass-instance <host>',
      failure: {
        code: 'c',
        message: '<host> was not launched',
        place: 'this machine',
        cause: 'no space left',
        stderr: ['launch <host>'],
      },
    },
  ])
})

it('keeps different failures apart, and those of one host or of the run unchanged', () => {
  const run: LocatedFailure = { where: '', failure: { code: 'c', message: 'cp is gone' } }
  const all = [launch('cp'), launch('worker1', 'no network'), run, run]
  expect(groupFailures(all, order)).toEqual(all)
})

it('reports hosts without access once', () => {
  const lost = (host: string): LocatedFailure => ({
    where: host,
    host,
    failure: { code: 'no-sudo', message: `ann may not become root on ${host}`, place: host },
  })
  expect(groupFailures([lost('worker1'), lost('cp')], order)).toEqual([
    { where: 'cp, worker1', failure: { code: 'no-sudo', message: 'ann may not become root on <host>' } },
  ])
})

it.each(['check', 'sideBySide'] as const)(
  'the last 25 lines of the sample %s have its warnings and addresses',
  name => {
    const events = runs[name]()
    const notice = { type: 'notice', at: events[0]?.at ?? '' } as const
    const early: Event = { ...notice, level: 'warning', text: 'The key expires.' }
    const address: Event = { ...notice, level: 'info', text: 'App shop:\nhttp://10.0.0.5:30080', closing: true }
    const stream = new Sink(80)
    const reporter = prettyReporter({ stream, tty: false, diff: false, verbose: true })
    for (const event of events.toSpliced(1, 0, early, early, address)) reporter.on(event)
    const lines = stream.text.split('\n')
    expect(lines.slice(0, -25).join()).toContain(early.text)
    expect(lines.slice(0, -25).join()).not.toContain('App shop')
    const [warning, url] = ['  ! The key expires.', '  http://10.0.0.5:30080']
    const isPlan = name === 'check'
    expect(lines.slice(-25).filter(line => /The key|http:/.test(line))).toEqual(
      isPlan ? [url, warning] : [warning, url],
    )
    expect(lines.at(-2)?.includes('; 1 warning (')).toBe(isPlan)
  },
)

it.each([0, 70])('a run with exit status %i does not repeat the warning of a wait', exit => {
  const events = runs.sideBySide().map(event => (event.type === 'run.end' ? { ...event, exit } : event))
  const text = 'pod web-0: CrashLoopBackOff'
  const warning: Event = { type: 'notice', at: events[0]?.at ?? '', level: 'warning', text, transient: true }
  const stream = new Sink(80)
  const reporter = prettyReporter({ stream, tty: false, diff: false, verbose: true })
  for (const event of events.toSpliced(1, 0, warning)) reporter.on(event)
  expect(stream.text.split('\n').filter(line => line.includes(text))).toHaveLength(1)
})
