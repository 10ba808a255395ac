import { join } from 'node:path'
import { expect, test } from 'vitest'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { lockStep } from './step-lock.ts'

const folder = useEmptyFolder()
const signal = new AbortController().signal

test('waits while the holder makes progress, and gives up if it makes none', async () => {
  const path = join(folder, 'lock')
  const held = await lockStep(path, { limitSeconds: 1, signal, waiting: () => undefined })
  let looks = 0
  // Progress for four times the limit.
  const progress = async () => Math.min(looks, 12)
  const began = Date.now()
  const waited = lockStep(path, { limitSeconds: 1, signal, waiting: () => void looks++, progress })
  await expect(waited).rejects.toMatchObject({
    failure: { code: 'mirror-step-locked', message: expect.stringContaining('no progress for 1 s') },
  })
  expect(looks).toBeGreaterThan(12)
  expect(Date.now() - began).toBeGreaterThan(4000)
  await held.release()
})
