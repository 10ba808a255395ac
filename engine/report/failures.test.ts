import { expect, it } from 'vitest'
import type { Event } from './events.ts'
import { findingsReporter } from './failures.ts'
import { reportersFor } from './reporters.ts'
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

const checked = (passed: boolean): Event => ({ type: 'check.end', at, id: 'disk', title: 'Room', passed, saw: '1 GiB' })

/** Returns the last line of the report. */
function verdict(...events: readonly Event[]): string | undefined {
  const stream = new Sink()
  const reporter = findingsReporter({ stream })
  for (const event of events) reporter.on(event)
  return stream.text.trimEnd().split('\n').at(-1)
}

it('reports success only if everything was checked', () => {
  expect(verdict(checked(true), ended(0))).toBe('Nothing would block `up`; 1 check passed, 5.4 s.')
  expect(verdict(checked(true), ended(130))).toBe(
    'Interrupted: not everything was checked; nothing so far would block `up`; 1 check passed, 5.4 s.',
  )
  expect(verdict(ended(130))).toBe('Interrupted: nothing was checked, 5.4 s.')
})

it('counts the problems found before an interrupt', () => {
  expect(verdict(checked(false), ended(70))).toBe('1 problem would block `up`; 0 checks passed, 5.4 s.')
  expect(verdict(checked(false), ended(130))).toBe(
    'Interrupted: not everything was checked; 1 problem would block `up`; 0 checks passed, 5.4 s.',
  )
})

it.each([false, true])('lets no output of a host become a command of GitHub Actions, with json %s', async json => {
  const output = ['first', '::notice::second', '\u00a0::add-mask::x', 'see ##[error]third']
  const failure = { code: 'command-failed', message: 'It failed', stderr: output }
  const [stdout, stderr] = [new Sink(), new Sink()]
  const options = { json, verbose: false, diff: false, profile: false }
  for (const reporter of await reportersFor(options, { stdout, stderr, env: { GITHUB_ACTIONS: 'true' } })) {
    reporter.on({ type: 'notice', at, level: 'info', shown: true, text: output.join('\n') })
    reporter.on({ ...ended(70), failure } as Event)
  }
  const log = `${stdout.text}${stderr.text}`
  expect(log).toContain('\\::notice::second')
  expect(log.split('\n').filter(line => /^\s*::|##\[/.test(line))).toEqual(['::error title=command-failed::It failed'])
  if (json) expect(JSON.parse(stdout.text.split('\n')[0] ?? '').text).toBe(output.join('\n'))
})
