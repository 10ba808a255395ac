import { beforeEach, expect, test, vi } from 'vitest'
import type { Progress } from '../engine/report/events.ts'
import { trackBuild } from './progress.ts'
import { buildOptions, stepOf } from './testing/fixtures.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }))

/** Twenty minutes of work on an idle machine. */
const steps = [stepOf({ name: 'long', coldSeconds: 900 }), stepOf({ name: 'short', coldSeconds: 300 })]

function startBuild(imageSeconds = 0) {
  const { emit, events } = buildOptions('/nowhere')
  const progress = trackBuild(steps, emit, 2, imageSeconds)
  /** Returns the latest overall report. */
  const after = (seconds: number, task: string, fields: Partial<Progress>) => {
    vi.advanceTimersByTime(seconds * 1000)
    progress.emit({ type: 'progress', task, seconds, ...fields })
    return events.findLast(event => event.task === 'mirror')?.detail
  }
  return { after, events, progress }
}

test('starts with the estimate, and says what Ctrl-C keeps', () => {
  expect(startBuild().after(0, 'long', {})).toBe('0 %, about 20 min left; Ctrl-C keeps the finished parts')
})

test.each([0.25, 1, 4])(
  'after a fifth of a build that takes %d times as long, the time left is right to a quarter',
  factor => {
    const { after } = startBuild()
    after(0, 'long', { done: 0, total: 900 })
    const minutes = Number(/about (\d+) min/.exec(after(240 * factor, 'long', { done: 240, total: 900 }) ?? '')?.[1])
    expect(Math.abs(minutes / (16 * factor) - 1)).toBeLessThanOrEqual(0.25)
  },
)

test('a minute of downloads at the start does not predict hours', () => {
  expect(startBuild().after(60, 'long', { detail: 'downloading' })).toMatch(/^0 %, about 2\d min left/)
})

test('the work of an interrupted build counts as done, but not for the rate', () => {
  const { after } = startBuild()
  expect(after(0, 'long', { done: 620, total: 900 })).toMatch(/^50 %, about 10 min left/)
  expect(after(300, 'short', { ended: 'ok' })).toMatch(/^75 %, about 5 min left/)
})

test('passes on the events of the steps, and ends its own task', () => {
  const { after, events, progress } = startBuild()
  after(1, 'long', { ended: 'failed' })
  progress.end('failed')
  expect(events.map(({ task, ended }) => `${task} ${ended}`)).toEqual(['long failed', 'mirror failed'])
})

test('the time left includes the images that follow', () => {
  expect(startBuild(360).after(0, 'long', {})).toContain('about 26 min left with the images')
})
