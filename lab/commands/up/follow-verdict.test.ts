import { EventEmitter } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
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
