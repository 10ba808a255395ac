/** Runs before each test file, so that stubbed variables, spies and fake timers are restored after every test. */
import { isDeepStrictEqual } from 'node:util'
import { beforeEach, vi } from 'vitest'

let hasOuterStub = false

beforeEach(({ onTestFinished }) => {
  // A file-level stub would be undone after the first test, and later tests would write to the user's real folders.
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
