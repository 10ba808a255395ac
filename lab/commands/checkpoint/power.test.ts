import { expect, test, vi } from 'vitest'
import { labOf, runningOnLocalhost, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { resumeDrill } from './drill-faults.ts'
import { start } from './power.ts'
import { awaitWorkingParts } from './working-parts.ts'

const { resume } = vi.hoisted(() => ({ resume: vi.fn() }))
vi.mock('./drill-faults.ts', () => ({ resumeDrill: vi.fn() }))
vi.mock('./working-parts.ts', () => ({ awaitWorkingParts: vi.fn() }))
vi.mock('../../daemons/background-forward.ts', () => ({ resumeForward: () => ({ perform: resume }) }))
vi.mock('../../../engine/play/plays/play-roles.ts', () => ({ playList: async () => undefined }))
vi.mock('../../inventory/providers.ts', () => ({
  providerFor: async () => ({ create: () => ({ shared: [], hosts: new Map() }) }),
}))

test('forward starts after the wait for the cluster, even if that fails', async () => {
  const run = createRun({ lab: labOf(['a']), provider: strictProvider({ a: runningOnLocalhost }) })
  vi.mocked(awaitWorkingParts).mockRejectedValue(new Error('a pod is not ready'))
  await expect(start(run, [{ name: 'a', groups: [], size: {}, wasRunning: true }], ['Pod web'])).rejects.toThrow(
    'a pod',
  )
  expect(resume).toHaveBeenCalledAfter(vi.mocked(awaitWorkingParts))
})

test("a drill's faults return after the wait, which they would hold up", async () => {
  const run = createRun({ lab: labOf(['a']), provider: strictProvider({ a: runningOnLocalhost }) })
  vi.mocked(awaitWorkingParts).mockReset()
  await start(run, [{ name: 'a', groups: [], size: {}, wasRunning: true }], ['Node a'])
  expect(resumeDrill).toHaveBeenCalledAfter(vi.mocked(awaitWorkingParts))
})
