import { EventEmitter } from 'node:events'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { Failure } from '../../../engine/report/events.ts'
import { followVerdict } from './follow-verdict.ts'

/** The app gives these answers in turn, and keeps to the last one. */
function syncTo(...answers: string[]) {
  const [live, end, printed] = [new EventEmitter(), new AbortController(), [] as string[]]
  async function readFailure() {
    const message = answers.length > 1 ? answers.shift() : answers[0]
    return message === 'works' ? undefined : ({ code: 'app-failed', message: `${message}` } as const)
  }
  const print = (failure?: { message: string }) => printed.push(failure?.message ?? 'works')
  const ms = { notice: 1, reload: 500, retry: 1 }
  const following = followVerdict({ pods: new EventEmitter(), live, signal: end.signal, readFailure, print }, ms)
  onTestFinished(async () => {
    end.abort()
    await expect(following).rejects.toThrow('aborted')
  })
  live.emit('synced')
  return () => printed
}

test('a success of the old process is corrected when the new one has failed', async () => {
  await expect.poll(syncTo('works', 'refused'), { timeout: 5000 }).toEqual(['works', 'refused'])
})

test('a failure during the reload is not printed', async () => {
  await expect.poll(syncTo('refused', 'works'), { timeout: 5000 }).toEqual(['works'])
})

test("the app's test runs only while the program may be reloading, and its failure stands until the next edit", async () => {
  const [pods, live, end, printed] = [new EventEmitter(), new EventEmitter(), new AbortController(), [] as unknown[]]
  const runTest = vi
    .fn<() => Promise<Failure | undefined>>()
    .mockResolvedValue({ code: 'app-failed', message: 'wrong' })
  const readFailure = vi.fn(async () => undefined)
  const print = (failure?: Failure) => printed.push(failure?.message ?? 'works')
  const following = followVerdict(
    { pods, live, signal: end.signal, readFailure, runTest, print },
    { notice: 1, reload: 20, retry: 1 },
  )
  live.emit('synced')
  await expect.poll(() => printed).toEqual(['wrong'])
  runTest.mockClear().mockResolvedValue(undefined)
  readFailure.mockClear()
  pods.emit('health')
  await expect.poll(() => readFailure.mock.calls.length).toBeGreaterThan(2)
  expect([runTest.mock.calls, printed]).toEqual([[], ['wrong']])
  live.emit('synced')
  await expect.poll(() => printed).toEqual(['wrong', 'works'])
  end.abort()
  await expect(following).rejects.toThrow('aborted')
})
