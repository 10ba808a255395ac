import { expect, test, vi } from 'vitest'
import { backoff, notYet, pollUntil } from './poll.ts'

/** Advances only when something sleeps. */
function fakeTimer() {
  const slept: number[] = []
  const monotonic = () => slept.reduce((sum, milliseconds) => sum + milliseconds, 0)
  return { slept, monotonic, sleep: async (milliseconds: number) => void slept.push(milliseconds) }
}

test('returns the first result, and reports each wait and each change', async () => {
  const states = ['absent', 'absent', 'starting']
  const [onWait, onChange] = [vi.fn(), vi.fn()]
  const polling = { limitSeconds: 60, everySeconds: 2, timer: fakeTimer(), onWait, onChange }
  expect(await pollUntil(polling, async () => (states.length > 0 ? notYet(states.shift()) : 'up'))).toBe('up')
  expect(onWait.mock.calls).toEqual([
    ['absent', 0],
    ['absent', 2],
    ['starting', 4],
  ])
  expect(onChange.mock.calls).toEqual([['absent'], ['starting']])
})

test('makes its last attempt at the limit, and throws the error for that state', async () => {
  const timer = fakeTimer()
  const timeoutError = (state: string) => new Error(state)
  const polling = { limitSeconds: 10, everySeconds: backoff(1, 4, 2), timer, timeoutError }
  await expect(pollUntil(polling, async (left: number) => notYet(`${left} s left`))).rejects.toThrow(/^0 s left/)
  expect(timer.slept).toEqual([1000, 2000, 4000, 3000])
})

test('without an error for the limit, returns the last state', async () => {
  expect(await pollUntil({ limitSeconds: 0, everySeconds: 1 }, async () => notYet('absent'))).toBe('absent')
})

test('an interrupt ends the pause', async () => {
  const interrupt = new AbortController()
  const polling = { limitSeconds: 600, everySeconds: 600, signal: interrupt.signal, onWait: () => interrupt.abort() }
  await expect(pollUntil(polling, async () => notYet())).rejects.toMatchObject({ name: 'AbortError' })
})

test('setting the clock does not end a wait', async () => {
  vi.useFakeTimers({ toFake: ['Date'] })
  let attempts = 0
  const attempt = async () => {
    vi.setSystemTime(Date.now() + 86_400_000)
    return ++attempts === 3 || notYet(false)
  }
  expect(await pollUntil({ limitSeconds: 600, everySeconds: 0 }, attempt)).toBe(true)
})
