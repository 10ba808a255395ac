import { once } from 'node:events'
import { expect, onTestFinished, test, vi } from 'vitest'
import { onInterrupt } from './signals.ts'

test('the copy of a signal that npx passes on is no second interrupt, but a later signal is', async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  const listener = vi.fn()
  onTestFinished(onInterrupt(listener))
  async function send() {
    const alive = setInterval(() => undefined, 1000)
    process.kill(process.pid, 'SIGINT')
    await once(process, 'SIGINT')
    clearInterval(alive)
  }
  await send()
  await send()
  expect(listener).toHaveBeenCalledTimes(1)
  vi.advanceTimersByTime(150)
  await send()
  expect(listener).toHaveBeenCalledTimes(2)
})
