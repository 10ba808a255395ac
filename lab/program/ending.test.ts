import { expect, it } from 'vitest'
import { Ending } from '../../engine/play/ending/ending.ts'
import type { Emit, HostLoss } from '../../engine/report/events.ts'
import { prettyReporter } from '../../engine/report/pretty.ts'
import { RunBuilder } from '../../engine/report/samples/run-builder.ts'
import { Sink } from '../../engine/report/samples/sink.ts'
import { emptyCount } from '../../engine/report/tally.ts'

type Steps = (run: { emit: Emit; ending: Ending }) => void

/** The lines after the first one, at 80 columns. */
function report(steps: Steps, { exit = 0, changed = 1, recap = false } = {}): readonly string[] {
  const run = new RunBuilder()
  run.emit({ type: 'run.start', playbook: 'up', lab: 'l', inventory: 'i', check: exit === 3, hosts: ['cp'] })
  const emit: Emit = event => run.emit(event)
  steps({ emit, ending: new Ending({ emit }) })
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
  expect(report(run => run.ending.conclude('it runs'), end).at(-1)).toBe(line)
})

it('orders entries by rank, replaces those of the same key, and prints three commands', () => {
  const lines = report(run => {
    run.ending.summarize('price', '1 USD', 1)
    run.ending.summarize('hosts', 'none')
    run.ending.summarize('hosts', 'cp')
    for (const rank of [4, 1, 3, 1, 2]) run.ending.suggest(`do ${rank}`, 'now', rank)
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
  expect(report(run => run.ending.suggest(command, 'to go back')).slice(1, 3)).toEqual([
    '  to go back:',
    `    ${command}`,
  ])
})

it('does not repeat a warning whose cause the run has repaired', () => {
  const lines = report(run => {
    run.ending.warn('parts.json is damaged.', { key: 'parts' })
    run.ending.warn('The disk is nearly full.', { key: 'disk' })
    run.ending.resolveWarning('parts', 'parts.json is restored.')
  })
  expect(lines.slice(1, -1)).toEqual(['  ! The disk is nearly full.'])
})

it('ends a blocked plan with what blocks it first, and does not suggest applying it', () => {
  const steps: Steps = run => {
    run.ending.reportBlocker({ code: 'b', message: 'No keys', cause: 'offline' })
    run.ending.reportBlocker({ code: 'a', message: 'vagrant is not installed', next: 'Install it.' }, -1)
    run.ending.suggest('andamio up', 'to apply this plan')
    run.ending.conclude('up would build the lab')
  }
  expect(report(steps, { exit: 3 }).slice(1)).toEqual([
    '  x vagrant is not installed',
    '    Install it.',
    '  x No keys: offline',
    'Checked: up cannot start: vagrant is not installed (12 s)',
  ])
})

it.each([
  ['advice', true],
  ['will-not-work', false],
] as const)('with a finding of the class %s, a plan suggests applying it: %s', (finding, isSuggested) => {
  const steps: Steps = run => {
    run.emit({ type: 'notice', level: 'warning', finding, text: 'a.yaml: Secret default/db is missing' })
    run.ending.suggest('andamio up', 'to apply this plan')
  }
  expect(report(steps, { exit: 3 }).includes('  to apply this plan:  andamio up')).toBe(isSuggested)
})

it('offers the way back after a failure, in place of the next commands', () => {
  const steps: Steps = run => {
    run.ending.suggest('andamio status', 'to look')
    run.ending.offerRecovery('andamio checkpoint revert monday', 'newest')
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
