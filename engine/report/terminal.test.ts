import * as fc from 'fast-check'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { styleOf } from './layout.ts'
import { Screen } from './samples/screen.ts'
import { Sink } from './samples/sink.ts'
import { Tally } from './tally.ts'
import { createTerminal, liveLines } from './terminal.ts'

beforeEach(() => void vi.useFakeTimers())

/** A terminal with the live lines `live`; each `show` waits for the repaint. */
function setUp(columns = 40, rows = 12) {
  const screen = new Screen(columns, rows)
  const live: string[] = []
  const terminal = createTerminal(screen, () => live)
  const show = (permanent: readonly string[], lines: readonly string[] = live) => {
    live.splice(0, live.length, ...lines)
    terminal.print(permanent)
    vi.advanceTimersByTime(100)
    return screen.text
  }
  return { screen, terminal, show }
}

const many = (count: number) => Array.from({ length: count }, (_, i) => `said ${i}`)
const workers = (detailed: number) => [
  ...[1, 2, 3].flatMap(n => [`worker${n}  waits`, ...(n <= detailed ? [`         detail ${n}`] : [])]),
  'cp',
]

it('keeps permanent lines if live lines grow at the bottom of the screen', () => {
  const { terminal, show } = setUp()
  const permanent = [...many(12), 'PLAY [Join the workers]']
  show(permanent, workers(0))
  for (const detailed of [1, 2, 3]) show([], workers(detailed))
  expect(show(['changed'])).toBe([...permanent, 'changed', '', ...workers(3)].join('\n'))
  terminal.finish()
  terminal.print(['the end'])
})

it('removes all live lines and shows the cursor again', () => {
  const { screen, terminal, show } = setUp()
  show(['first'], workers(3))
  expect(screen.modes.get('25')).toBe(false)
  show([], workers(1))
  terminal.print(['last'])
  terminal.finish()
  terminal.print(['the end'])
  expect(screen.text).toBe('first\nlast\nthe end')
  expect([...screen.modes.values()]).toEqual([true, true, false])
  expect(vi.getTimerCount()).toBe(0)
  expect(screen.listenerCount('resize')).toBe(0)
})

it('shows the cursor and does not write while there are no live lines', () => {
  const { screen, show } = setUp()
  show(['first'], workers(0))
  show([], [])
  expect(screen.modes.get('25')).toBe(true)
  screen.write('Type the name: ')
  vi.advanceTimersByTime(5000)
  expect(screen.text).toBe('first\nType the name:')
})

it('does not overwrite a prompt', () => {
  const { screen, show } = setUp()
  show(['first'], workers(0))
  screen.write('Passphrase: ')
  show([], workers(3))
  expect(screen.text).toBe(['first', 'Passphrase:', ...workers(3)].join('\n'))
  screen.write('\n')
  expect(show(['second'], workers(0))).toBe(['first', 'Passphrase:', 'second', '', ...workers(0)].join('\n'))
})

it('cuts live lines that exceed the screen', () => {
  const { screen, terminal, show } = setUp(20, 6)
  show(many(10), [`${'x'.repeat(30)}`, ...many(30)])
  expect(screen.text.split('\n').slice(10)).toEqual(['', `${'x'.repeat(20)}`, ...many(4)])
  terminal.finish()
  expect(screen.text).toBe(many(10).join('\n'))
})

it('removes the live lines if the process ends in the middle', () => {
  const { screen, terminal, show } = setUp()
  const before = process.listenerCount('exit')
  show(['first'], workers(0))
  const leave = process.listeners('exit').at(-1) as () => void
  terminal.print(['second'])
  leave()
  expect(screen.text).toBe('first\nsecond')
  terminal.finish()
  expect(process.listenerCount('exit')).toBe(before - 1)
})

describe('with any permanent and live lines', () => {
  const line = fc.integer({ min: 0, max: 90 }).map(length => 'live '.repeat(18).slice(0, length))
  const step = fc.record({
    permanent: fc.integer({ min: 0, max: 4 }),
    lines: fc.array(line, { maxLength: 9 }),
    size: fc.option(fc.record({ columns: fc.integer({ min: 8, max: 80 }), rows: fc.integer({ min: 2, max: 20 }) })),
  })
  const play = (steps: readonly (typeof step extends fc.Arbitrary<infer T> ? T : never)[], resizing: boolean) => {
    const { screen, terminal, show } = setUp()
    let count = 0
    for (const { permanent, lines, size } of steps) {
      if (resizing && size) screen.resize(size.columns, size.rows)
      // Longer than some screens are wide.
      show(
        Array.from({ length: permanent }, () => `stays ${count++} stays`),
        lines,
      )
    }
    terminal.finish()
    return { text: screen.text, stays: Array.from({ length: count }, (_, i) => `stays ${i} stays`) }
  }

  it('only the permanent lines stay', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 20 }), steps => {
        const { text, stays } = play(steps, false)
        expect(text).toBe(stays.join('\n'))
      }),
    )
  })

  // Live lines that no longer fit may partly stay, too.
  it('the permanent lines stay, however often the terminal changes its size', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 20 }), steps => {
        const { text, stays } = play(steps, true)
        expect(text.replaceAll(/\n/g, '').match(/stays \d+ stays/g) ?? []).toEqual(stays)
      }),
    )
  })
})

const cause = 'kube-controller-manager on cp is in CrashLoopBackOff (4 restarts)'
const missing = `${cause}; PersistentVolumeClaim probe/probe-claim: it is Pending, not Bound`
const at = (minute: number, second: number) => new Date(Date.UTC(2026, 0, 12, 9, minute, second)).toISOString()

/** The live lines of a wait that began two minutes ago and has a new detail. */
function waiting(detail: string, columns: number, rows: number): readonly string[] {
  const tally = new Tally()
  tally.on({ type: 'play.start', at: at(0, 0), play: 'Apply', hosts: ['cluster'] })
  const wait = { type: 'wait', host: 'cluster', what: 'probe/20-volume.yaml to be ready', limitSeconds: 600 } as const
  tally.on({ ...wait, at: at(0, 0), seconds: 0 })
  tally.on({ ...wait, at: at(1, 0), seconds: 0, detail })
  const style = styleOf(new Sink(), true)
  const lines = liveLines(tally, { style, columns, rows, now: Date.parse(at(2, 26)) })
  for (const line of lines) expect(line.length).toBeLessThan(columns)
  return lines.map(line => line.trimEnd())
}

it('puts the missing part into its own row if it does not fit beside the wait', () => {
  expect(waiting(missing, 100, 24)).toEqual([
    expect.stringMatching(
      /^ {2}cluster {2}waiting for probe\/20-volume.yaml to be ready +2 min 26 s of at most 10 min$/,
    ),
    `           ${cause}; PersistentV…t Bound`,
  ])
  expect(waiting(missing, 80, 24)[1]).toBe(`           ${cause}…`)
  expect(waiting(cause, 80, 24)[1]).toContain(cause)
})

it('without another row, shortens the wait, then the middle of the missing part', () => {
  expect(waiting('PVC: it is Pending', 100, 5)).toEqual([
    expect.stringMatching(/^ {2}cluster {2}waiting for probe\/20-volume.yaml to b…: PVC: it is Pending +2 min 26 s/),
  ])
  expect(waiting(missing, 80, 5)).toEqual([
    expect.stringMatching(/^ {2}cluster {2}kube-controller-manager…f \(4 restarts\) +2 min 26 s/),
  ])
})

it('does not change lines that fit', () => {
  expect(waiting('Pending', 120, 24)).toEqual([
    expect.stringMatching(/^ {2}cluster {2}waiting for probe\/20-volume.yaml to be ready: Pending +2 min 26 s/),
  ])
})

it('shows the running check, and removes it and its wait when it has ended', () => {
  const tally = new Tally()
  const lines = () =>
    liveLines(tally, { style: styleOf(new Sink(), true), columns: 100, rows: 24, now: Date.parse(at(0, 40)) })
  const check = { id: 'S1-A9', title: 'Equal through every NodePort' }
  tally.on({ type: 'check.start', at: at(0, 0), ...check })
  expect(lines()[0]).toMatch(/^ {2}S1-A9 {2}Equal through every NodePort +40 s$/)
  tally.on({ type: 'wait', at: at(0, 1), host: 'cluster', what: 'pods', limitSeconds: 60, seconds: 0 })
  tally.on({ type: 'check.end', at: at(0, 2), ...check, passed: true, saw: 'all' })
  expect(lines()).toEqual([])
})

it('names the host that is slow to answer, if no host has an activity', () => {
  const tally = new Tally()
  const lines = (second: number) =>
    liveLines(tally, { style: styleOf(new Sink(), true), columns: 80, rows: 24, now: Date.parse(at(0, second)) })
  const place = { play: 'Start', host: 'cp', role: 'r', kind: 'k', id: 'i' }
  tally.on({ type: 'play.start', at: at(0, 0), play: 'Start', hosts: ['cp', 'nfs'] })
  expect(lines(1).join()).not.toContain('told')
  tally.on({ type: 'host.unreachable', at: at(0, 1), host: 'nfs', failure: { code: 'x', message: 'gone' } })
  expect(lines(34)).toEqual([expect.stringMatching(/^ {2}cp {4}has not answered yet +34 s$/), expect.anything()])
  expect(lines(34)[1]).not.toContain('told')
  tally.on({ type: 'resource.start', at: at(0, 35), ...place })
  expect(lines(40)[0]).toMatch(/^ {2}cp {4}r: k i +5 s$/)
  tally.on({ type: 'resource.end', at: at(0, 41), ...place, outcome: 'ok', seconds: 1, changes: [] })
  expect(lines(50)[0]).toMatch(/^ {2}cp {4}1 ok/)
})
