import { expect, it } from 'vitest'
import {
  conclude,
  offerRecovery,
  reportBlocker,
  resolveWarning,
  suggest,
  summarize,
  warnAtEnd,
} from '../../engine/play/ending/closing.ts'
import type { Emit, HostLoss } from '../../engine/report/events.ts'
import { prettyReporter } from '../../engine/report/pretty.ts'
import { RunBuilder } from '../../engine/report/samples/run-builder.ts'
import { Sink } from '../../engine/report/samples/sink.ts'
import { emptyCount } from '../../engine/report/tally.ts'

type Steps = (run: { emit: Emit }) => void

/** The lines after the first one, at 80 columns. */
function report(steps: Steps, { exit = 0, changed = 1, recap = false } = {}): readonly string[] {
  const run = new RunBuilder()
  run.emit({ type: 'run.start', playbook: 'up', lab: 'l', inventory: 'i', check: exit === 3, hosts: ['cp'] })
  steps({ emit: event => run.emit(event) })
  const hosts = { cp: { ...emptyCount(), ok: 1, changed } }
  const failure = exit === 70 && { failure: { code: 'c', message: 'etcd has no data.' } }
  run.emit({ type: 'run.end', exit, seconds: 12, roundTrips: 1, memoryBytes: 1, hosts, ...failure })
  const stream = new Sink(80)
  const reporter = prettyReporter({ stream, tty: false, verbose: false, diff: false, recap })
  for (const event of run.events) reporter.on(event)
  return stream.text.split('\n').slice(1).filter(Boolean)
}

it.each([
  [{}, 'Done: it runs (12 s)'],
  [{ changed: 0 }, 'Nothing to do: it runs (12 s)'],
  [{ exit: 3 }, 'Checked: it runs (12 s)'],
  [{ exit: 70 }, 'Failed (exit 70): etcd has no data (12 s)'],
  [{ exit: 130 }, 'Interrupted: up has not finished; so far 1 changed, 1 ok (12 s)'],
])('the last line keeps its first words, and has the outcome only after a success: %j', (end, line) => {
  expect(report(run => conclude(run, 'it runs'), end).at(-1)).toBe(line)
})

it('orders entries by rank, replaces those of the same key, and prints three commands', () => {
  const lines = report(run => {
    summarize(run, 'price', '1 USD', 1)
    summarize(run, 'hosts', 'none')
    summarize(run, 'hosts', 'cp')
    for (const rank of [4, 1, 3, 1, 2]) suggest(run, `do ${rank}`, 'now', rank)
  })
  expect(lines.slice(0, -1)).toEqual([
    '  hosts  cp',
    '  price  1 USD',
    'Next:',
    '  now:  do 1',
    '  now:  do 2',
    '  now:  do 3',
  ])
})

it('never breaks a command', () => {
  const command = `andamio restore '${'Prácticas de redes/'.repeat(5)}lab.tar.age'`
  expect(report(run => suggest(run, command, 'to go back')).slice(1, 3)).toEqual(['  to go back:', `    ${command}`])
})

it('does not repeat a warning whose cause the run has repaired', () => {
  const lines = report(run => {
    warnAtEnd(run, 'parts', 'parts.json is damaged.')
    warnAtEnd(run, 'disk', 'The disk is nearly full.')
    resolveWarning(run, 'parts', 'parts.json is restored.')
  })
  expect(lines.slice(1, -1)).toEqual(['  ! The disk is nearly full.'])
})

it('ends a blocked plan with what blocks it first, and does not suggest applying it', () => {
  const steps: Steps = run => {
    reportBlocker(run, { code: 'b', message: 'No keys', cause: 'offline' })
    reportBlocker(run, { code: 'a', message: 'vagrant is not installed', next: 'Install it.' }, -1)
    suggest(run, 'andamio up', 'to apply this plan')
    conclude(run, 'up would build the lab')
  }
  expect(report(steps, { exit: 3 }).slice(1)).toEqual([
    '  x vagrant is not installed',
    '    Install it.',
    '  x No keys: offline',
    'Checked: up cannot start: vagrant is not installed (12 s)',
  ])
})

it('offers the way back after a failure, in place of the next commands', () => {
  const steps: Steps = run => {
    suggest(run, 'andamio status', 'to look')
    offerRecovery(run, 'andamio checkpoint revert monday', 'newest')
  }
  expect(report(steps, { exit: 70 }).filter(line => line.includes('andamio '))).toEqual([
    '  newest:  andamio checkpoint revert monday',
  ])
})

it.each([
  [0, false, ['  destroying    w1-3  its disk', 'Destroyed on w1-3: its disk. Newest backup: none.']],
  [0, true, ['Destroyed on w1-3: its disk. Newest backup: none.']],
  [130, true, ['May be lost on w1-3: its disk. Newest backup: none.']],
  [3, false, ['  would destroy  w1-3  its disk']],
])('names a loss of many hosts once before it, and once after: exit %i, asked %s', (exit, confirmed, expected) => {
  const steps: Steps = ({ emit }) => {
    for (const host of ['w1', 'w2', 'w3']) {
      const loss: HostLoss = { host, what: 'its disk', consent: 'yes' }
      emit({
        type: 'notice',
        level: 'warning',
        text: '',
        loss,
        newestBackup: { summary: 'none' },
        ...(confirmed && { confirmed }),
      })
    }
  }
  expect(report(steps, { exit }).filter(line => line.includes('its disk'))).toEqual(expected)
})

it.each([true, false])('has a recap: %s', recap => {
  expect(report(() => undefined, { recap }).some(line => line.includes('changed=1'))).toBe(recap)
})
