import { statfs } from 'node:fs/promises'
import { expect, test, vi } from 'vitest'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { present } from '../../../engine/resource/resource.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import { pinBuilds } from '../../../kube/registry/builds.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import { diskCauses } from './disks.ts'

vi.mock('node:fs/promises', { spy: true })

test.each([
  ['local', 2000, []],
  ['local', 500, [{ part: 'the disk of this machine', severity: 'warning' }]],
  ['local', 10, [{ part: 'the disk of this machine', severity: 'error' }]],
  ['static', 10, []],
] as const)('%s hosts, and %i MiB free on this machine', async (provider, mebibytes, expected) => {
  vi.mocked(statfs).mockResolvedValue({ bavail: mebibytes, bsize: 2 ** 20 } as never)
  const causes = await diskCauses(createRun({ lab: { ...labOf([]), provider } }))
  expect(causes.map(({ part, severity }) => ({ part, severity }))).toEqual(expected)
})

test.each([
  [79, 3_400_000, []],
  [84, 2_700_000, ['warning']],
  [84, 95_000_000, []],
  [100, 1000, ['error']],
])("a host's disk at %i %%, with %i KiB free", async (percent, free, severities) => {
  const run = createRun({ lab: labOf(['nfs']) })
  vi.spyOn(run, 'reach').mockReturnValue({ readOn: async () => present(`/dev/vda 1 1 ${free} ${percent}% /`) } as never)
  expect((await diskCauses(run)).map(({ severity }) => severity)).toEqual(severities)
})

test("the registry's disk names what keeps builds, and how it grows", async () => {
  const lab = labOf(['nfs'], { [labRegistry.group]: ['nfs'] })
  const run = createRun({ lab: { ...lab, provider: 'local' }, stateFolder: writeFolder({}) })
  vi.spyOn(run, 'reach').mockReturnValue({ readOn: async () => present('/dev/vda 1 1 1 99% /') } as never)
  await pinBuilds(run.stateFolder, 'Monday', ['tag'])
  expect((await diskCauses(run)).at(-1)?.message).toMatch(/up removes unused builds.* 1 backup .*increase "disk"/)
})
