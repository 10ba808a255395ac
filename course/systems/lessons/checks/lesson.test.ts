import { expect, test } from 'vitest'
import type { Run } from '../../../../engine/play/run/run.ts'
import type { Sandbox } from '../../../../systems/sandbox.ts'
import { concurrentChecks, type Lesson } from './lesson.ts'

test('the chosen lessons begin together, and one that must be alone waits for their end', async () => {
  const log: string[] = []
  const lesson = (id: string, more: Partial<Lesson> = {}): Lesson => ({
    id,
    title: id,
    ...more,
    async look() {
      log.push(`${id} begins`)
      await new Promise(setImmediate)
      log.push(`${id} ends`)
      if (id === 'b') throw new Error('b fails')
      return id
    },
  })
  const lessons = [
    lesson('alone', { alone: true }),
    lesson('a'),
    lesson('b'),
    lesson('skipped', { skip: 'why' }),
    lesson('other'),
  ]
  const run = { signal: new AbortController().signal } as Run
  const [alone, a, b] = concurrentChecks(
    { run, ids: ['alone', 'a', 'b', 'skipped'] },
    lessons,
    async () => ({}) as Sandbox,
  )
  expect([await alone?.look(run), await a?.look(run)]).toEqual(['alone', 'a'])
  await expect(b?.look(run)).rejects.toThrow('b fails')
  expect(log).toEqual(['a begins', 'b begins', 'a ends', 'b ends', 'alone begins', 'alone ends'])
})
