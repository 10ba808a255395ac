import { beforeEach, describe, expect, it, vi } from 'vitest'
import type { Event, Outcome, UnsentNotice } from './events.ts'
import { prettyReporter } from './pretty.ts'
import { Repeats } from './repeats.ts'
import { RunBuilder } from './samples/run-builder.ts'
import { Screen } from './samples/screen.ts'
import { Sink } from './samples/sink.ts'

beforeEach(() => void vi.stubEnv('FORCE_COLOR', undefined))

const hosts = ['cp', 'worker1', 'worker2']

interface Script {
  /** The outcome on cp in the second of four plays. With `throws`, the run ends in that play. */
  readonly outcome?: Outcome | 'throws'
  readonly check?: boolean
  readonly exit?: number
  /** Sent before the first play. */
  readonly notices?: readonly UnsentNotice[]
}

function eventsOf({ outcome = 'ok', check = false, exit = 0, notices = [] }: Script): readonly Event[] {
  const run = new RunBuilder(Date.now())
  run.emit({ type: 'run.start', playbook: 'up', lab: 'l', inventory: 'i', check, hosts })
  for (const notice of notices) run.emit(notice)
  for (const play of ['One', 'Two', 'Three', 'Four']) {
    run.emit({ type: 'play.start', play, hosts })
    for (const host of hosts) {
      const resource = { play, host, role: 'web', kind: 'file', id: '/a' }
      const own = play === 'Two' && host === 'cp' && outcome !== 'throws' ? outcome : 'ok'
      run.emit({ type: 'resource.start', ...resource })
      run.emit({ type: 'resource.end', ...resource, outcome: own, seconds: 0, changes: [] })
    }
    if (play === 'Two' && outcome === 'throws') break
    run.emit({ type: 'play.end', play, seconds: 0 })
  }
  return run.emit({ type: 'run.end', exit, seconds: 2, roundTrips: 1, memoryBytes: 1, hosts: run.counts() }).events
}

/** The output, without the rules of its headings. */
function report(script: Script, { verbose = false, repeats = new Repeats(), columns = 80 } = {}): string {
  const stream = new Sink(columns)
  const reporter = repeats.omitFrom(prettyReporter({ stream, tty: false, verbose, diff: false }))
  for (const event of eventsOf(script)) reporter.on(event)
  return stream.text.replaceAll(/ \*+$/gm, '')
}

const warning = { type: 'notice', level: 'warning', text: 'The key expires.' } as const
const advice = { ...warning, finding: 'advice', text: 'A Service is unused.' } as const
const blocker = { ...warning, finding: 'will-not-work', text: 'A Secret is missing.' } as const
const closing = { type: 'notice', level: 'info', closing: true } as const
const address = { ...closing, text: '127.0.0.1:80', entry: { kind: 'summary', key: 'app' } } as const
const next = (key: string): UnsentNotice => ({ ...closing, text: key, entry: { kind: 'next', key, purpose: 'then' } })

describe('plays and the recap', () => {
  it('are one line each if nothing changes, and the end says nothing twice', () => {
    const notices = [warning, { ...warning, closing: true } as const, address, next('forward'), next('logs')]
    expect(report({ notices }).split('\n')).toEqual([
      'up  lab l - i - 3 hosts',
      '  warning       The key expires.',
      '4 PLAYS without changes',
      'PLAY RECAP cp, worker1-2 : ok=12 changed=0 unreachable=0 failed=0',
      '  app  127.0.0.1:80',
      'Next:',
      '  then:  forward',
      '',
      'Nothing to do: 12 ok (2.0 s)',
      '',
    ])
  })

  it('count the targets whose names do not fit', () => {
    expect(report({}, { columns: 62 })).toContain('\nPLAY RECAP 3 targets : ok=12 changed=0 unreachable=0 failed=0\n')
  })

  it.each([
    ['changed', false, 0],
    ['failed', false, 70],
    ['would-change', true, 2],
    ['unknown', true, 3],
  ] as const)('keep a play with the outcome %s', (outcome, check, exit) => {
    const text = report({ outcome, check, exit })
    expect(text.match(/^.*PLAY.*/gm)).toEqual(['PLAY [Two]', '3 PLAYS without changes', 'PLAY RECAP'])
    expect(text.match(/^\S+(?= +: ok=)/gm)).toEqual(check ? ['cp', 'worker1-2'] : hosts)
  })

  it.each([false, true])('name a play that an error has ended, check %s', check => {
    expect(report({ outcome: 'throws', check, exit: 70 })).toContain('PLAY [Two] did not finish\nPLAY [One] no changes')
  })

  it('are complete with --verbose, as is what an earlier run has said', () => {
    const notices = [
      { ...address, routine: true },
      { type: 'notice', level: 'info', text: 'App shop', routine: true },
    ] as const
    expect(report({ notices })).not.toMatch(/App shop|127/)
    const text = report({ notices }, { verbose: true })
    expect([text.match(/^PLAY \[/gm)?.length, text.match(/: ok=4 /g)?.length]).toEqual([4, 3])
    expect(text).toMatch(/App shop.*127/s)
  })

  it('on a terminal, show a slow play while it runs, and still fold it', () => {
    vi.useFakeTimers()
    const stream = new Screen(80, 24)
    const reporter = prettyReporter({ stream, tty: true, verbose: false, diff: false })
    const events = eventsOf({})
    const pause = events.findIndex(event => event.type === 'resource.end' && event.play === 'Two')
    for (const event of events.slice(0, pause)) reporter.on(event)
    vi.advanceTimersByTime(10_000)
    expect(stream.text).toMatch(/PLAY \[Two\]\n +cp +web: file \/a +10 s/)
    for (const event of events.slice(pause)) reporter.on(event)
    expect(stream.text).toMatch(/^up .*\n4 PLAYS without changes .*\nPLAY RECAP .*\n\nNothing to do.*$/)
  })
})

describe('a finding is printed once', () => {
  const order = (script: Script) =>
    report({ ...script, notices: [advice, blocker] }).match(/A Se\w+|PLAY \[Two\]|PLAY RECAP/g)

  it.each([0, 70, 130])('a blocker before the first change, and advice at the end; exit %i', exit => {
    expect(order({ outcome: 'changed', exit })).toEqual(['A Secret', 'PLAY [Two]', 'PLAY RECAP', 'A Service'])
  })

  it('at the end of a plan', () => {
    expect(order({ outcome: 'would-change', check: true, exit: 2 })).toEqual([
      'PLAY [Two]',
      'PLAY RECAP',
      'A Service',
      'A Secret',
    ])
  })

  it('also if a later step finds it again', () => {
    const entry = { kind: 'warning', key: 'unused' } as const
    const notices = [
      { ...advice, entry },
      { ...warning, text: `shop: ${advice.text}`, closing: true, entry },
    ] as const
    expect(report({ notices }).match(/^.*unused.*/gm)).toEqual(['  ! shop: A Service is unused.'])
  })
})

it('a round of --watch repeats blockers, and otherwise says what the previous one has not', () => {
  const repeats = new Repeats()
  const round = (exit: number, ...notices: readonly UnsentNotice[]) =>
    report({ outcome: 'changed', exit, notices }, { repeats }).match(/A Se\w+|127|forward/g)
  expect(round(70, blocker, advice, next('forward'))).toEqual(['A Secret', 'A Service'])
  expect(round(0, blocker, advice, address, next('forward'))).toEqual(['A Secret', '127', 'forward'])
  expect(round(0, address, next('forward'))).toBeNull()
  expect(round(0, advice, address)).toEqual(['A Service'])
})

it('a round of --watch that fails repeats the error of another build', () => {
  const repeats = new Repeats()
  const other = { ...warning, text: 'Another build has failed too', closing: true } as const
  const round = (exit: number) => report({ outcome: 'changed', exit, notices: [other] }, { repeats })
  expect([70, 70, 130, 0].map(exit => round(exit).includes(other.text))).toEqual([true, true, false, false])
})
