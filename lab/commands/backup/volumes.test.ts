import { expect, test, vi } from 'vitest'
import { labOf, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { present } from '../../../engine/resource/resource.ts'
import { copyPaths } from '../../../kube/backup/volume-copy.ts'
import { packVolume } from './volumes.ts'

vi.mock('../../../engine/state/free-space.ts', () => ({ freeBytesAt: async () => 4e9 }))
vi.mock('../../../kube/backup/folders.ts', async original => ({ ...(await original<object>()), packFolder: () => [] }))

/** A pod writes to the folder, and both its host and this machine have 4 GB free. */
async function pack(provider: string, path: string, diskBytes: number, archiveBytes: number) {
  const run = createRun({
    lab: { ...labOf(['nfs'], { storage: ['nfs'], cluster: ['nfs'] }), provider } as never,
    provider: { ...strictProvider({}), destroy: () => ({ shared: [], hosts: new Map() }) },
  })
  const exec = vi.fn(async (script: string) => (script.includes('stat -f') ? '4e9' : ''))
  vi.spyOn(run.hosts, 'writer').mockResolvedValue({ run: exec, signal: run.signal, waiting: vi.fn() } as never)
  const reach = run.reach()
  vi.spyOn(run, 'reach').mockReturnValue({ ...reach, readOn: async () => present('/pod') })
  await packVolume(run, { host: 'nfs', path, diskBytes }, archiveBytes, vi.fn()).next()
  return exec.mock.calls.map(([script]) => script).find(script => script.includes('refresh_copy'))
}

test.each([
  ['docker', 1e9, 1e9, true],
  ['docker', 3e9, 3e9, false],
  ['multipass', 1e9, 3e9, false],
  ['ec2', 3e9, 3e9, true],
])('%s: a copy of %d bytes fits beside an archive of %d: %s', async (provider, bytes, archiveBytes, fits) => {
  expect((await pack(provider, '/mnt/nfs-share', bytes, archiveBytes)) !== undefined).toBe(fits)
})

test('a container opens only the files of an export', async () => {
  expect(await pack('docker', '/mnt/nfs-share', 1, 1)).toContain(copyPaths.container)
  expect(await pack('docker', '/srv/volumes', 1, 1)).not.toContain(copyPaths.container)
})
