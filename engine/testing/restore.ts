/** Runs before each file of tests: stubbed variables, spies and fake timers end with their test. */
import { isDeepStrictEqual } from 'node:util'
import { beforeEach, vi } from 'vitest'

let hasOuterStub = false

beforeEach(({ onTestFinished }) => {
  // A stub for the whole file would end with its first test, and the others would write into the user's real folders.
  const stubbed = { ...process.env }
  vi.unstubAllEnvs()
  hasOuterStub ||= !isDeepStrictEqual(stubbed, { ...process.env })
  if (hasOuterStub) throw new Error('Call vi.stubEnv in a test or in beforeEach: it is undone after each test.')

  onTestFinished(() => {
    vi.useRealTimers()
    vi.restoreAllMocks()
    vi.unstubAllEnvs()
  })
})
