import { expect, test } from 'vitest'
import { exitCode } from '../../errors.ts'
import type { Event } from '../../report/events.ts'
import { createRun } from '../testing/runs.ts'
import { runChecks, skipUnless } from './checks.ts'

function startRun() {
  const interrupt = new AbortController()
  const events: Event[] = []
  const run = createRun({
    options: { playbook: 'doctor', check: true },
    signal: interrupt.signal,
    emit: event => void events.push(event as Event),
  })
  return { run, events, interrupt }
}

test('a check without its prerequisite is skipped with the reason, and does not fail the run', async () => {
  const { run, events } = startRun()
  const failing = { id: 'a', title: 'It answers', look: () => Promise.reject(new Error('refused')) }
  expect(await runChecks(run, [skipUnless(false, 'needs two workers', failing)])).toBe(0)
  expect(events.at(-1)).toMatchObject({ type: 'check.end', skipped: true, saw: 'needs two workers' })
  expect(await runChecks(run, [skipUnless(true, 'needs two workers', failing)])).toBe(1)
})

test('an interrupted check does not count as failed', async () => {
  const { run, events, interrupt } = startRun()
  const waiting = {
    id: 'slow',
    title: 'It answers',
    look: async () => {
      interrupt.abort()
      throw interrupt.signal.reason
    },
  }
  await expect(runChecks(run, [waiting, waiting])).rejects.toMatchObject({ exit: exitCode.interrupted })
  expect(events.map(({ type }) => type)).toEqual(['check.start'])
})
