import { expect, test, vi } from 'vitest'
import { labOf, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { present } from '../../../engine/resource/resource.ts'
import { copyPaths } from '../../../kube/backup/volume-copy.ts'
import { packVolume } from './volumes.ts'

vi.mock('../../../engine/state/free-space.ts', () => ({ freeBytesAt: async () => 4e9 }))
vi.mock('../../../kube/backup/folders.ts', async original => ({ ...(await original<object>()), packFolder: () => [] }))

/** A pod writes to the folder, and both its host and this machine have 4 GB free. `answer` is the host's output. */
async function packWith(
  answer: (script: string) => string,
  provider: string,
  path: string,
  diskBytes: number,
  archiveBytes: number,
) {
  const run = createRun({
    lab: { ...labOf(['nfs'], { storage: ['nfs'], cluster: ['nfs'] }), provider } as never,
    provider: { ...strictProvider({}), destroy: () => ({ shared: [], hosts: new Map() }) },
  })
  const exec = vi.fn(async (script: string) => (script.includes('stat -f') ? '4e9' : answer(script)))
  vi.spyOn(run.hosts, 'writer').mockResolvedValue({
    host: 'nfs',
    run: exec,
    signal: run.signal,
    waiting: vi.fn(),
  } as never)
  const reach = run.reach()
  vi.spyOn(run, 'reach').mockReturnValue({ ...reach, readOn: async () => present('/pod') })
  const gaps: string[] = []
  await packVolume(run, { host: 'nfs', path, diskBytes }, archiveBytes, ({ message }) => gaps.push(message)).next()
  return { gaps, copy: exec.mock.calls.map(([script]) => script).find(script => script.includes('refresh_copy')) }
}

const pack = async (...args: [provider: string, path: string, diskBytes: number, archiveBytes: number]) =>
  (await packWith(() => '', ...args)).copy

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

test.each([
  [2, []],
  [3, [expect.stringContaining('/srv/volumes/wal changed')]],
])('after %d copies during which a file changed, the gaps are %j', async (count, expected) => {
  const changes = Array<string>(count).fill('./wal')
  const answer = (script: string): string => (script.endsWith('last; list_changes') && changes.pop()) || ''
  expect((await packWith(answer, 'ec2', '/srv/volumes', 1, 1)).gaps).toEqual(expected)
})

test.each([
  [['1 1', '1 1'], []],
  [['1 1', '2 1'], [expect.stringContaining('no room')]],
])('without room for a copy, with the fingerprints %j, the gaps are %j', async (sums, expected) => {
  const answer = (script: string): string => (script.endsWith('cksum') && sums.shift()) || ''
  expect((await packWith(answer, 'ec2', '/srv/volumes', 5e9, 5e9)).gaps).toEqual(expected)
})
