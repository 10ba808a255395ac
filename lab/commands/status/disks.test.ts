import { statfs } from 'node:fs/promises'
import { expect, test, vi } from 'vitest'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { diskCauses } from './disks.ts'

vi.mock('node:fs/promises', { spy: true })

test.each([
  ['local', 2000, []],
  ['local', 500, [{ part: 'the disk of this machine', isWarning: true }]],
  ['local', 10, [{ part: 'the disk of this machine', isWarning: undefined }]],
  ['static', 10, []],
] as const)('%s hosts, and %i MiB free on this machine', async (provider, mebibytes, expected) => {
  vi.mocked(statfs).mockResolvedValue({ bavail: mebibytes, bsize: 2 ** 20 } as never)
  const causes = await diskCauses(createRun({ lab: { ...labOf([]), provider } }))
  expect(causes.map(({ part, isWarning }) => ({ part, isWarning }))).toEqual(expected)
})
