import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, rm, truncate, writeFile } from 'node:fs/promises'
import { promisify } from 'node:util'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { identify } from '../../engine/process/identity.ts'
import { formatGiB, labLayout, sizeToBytes } from '../../engine/state/layout.ts'
import { needs, suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import {
  adviseOnMemory,
  describeSizeDifferences,
  findCapacityBlocker,
  listShortages,
  whyUnsupported,
} from './preflight.ts'

suiteNeeds('linux')

it.each([
  [{ platform: 'darwin', arch: 'arm64' }, 'need Linux, and this is darwin'],
  [{ platform: 'linux', arch: 'arm64' }, 'need an x86-64 CPU, and this one is arm64'],
])('explains why %o cannot run local hosts', (machine, why) => expect(whyUnsupported(machine)).toContain(why))

it('accepts Linux x86-64', () => {
  expect(whyUnsupported({ platform: 'linux', arch: 'x64' })).toBeUndefined()
})

const gib = 2 ** 30

it('reads sizes as the kernel does', () => {
  expect(sizeToBytes('512M')).toBe(gib / 2)
  expect(sizeToBytes('3G')).toBe(3 * gib)
  expect(formatGiB(1.5 * gib)).toBe('1.5 GiB')
})

it('finds room for five hosts on a machine with 8 GiB, and for none if one resource is short', () => {
  const hosts = ['3G', '2G', '2G', '2G', '1G'].map(sizeToBytes)
  const room = { memory: 7 * gib, disk: 20 * gib }
  expect(listShortages(hosts, room)).toEqual([])
  expect(listShortages(hosts, { ...room, memory: gib, disk: gib }).map(({ what }) => what)).toEqual(['memory', 'disk'])
})

it('works on this machine before the folders exist', async () => {
  const nowhere = '/nowhere/of/this/lab'
  expect(await findCapacityBlocker([{ memory: '1M' }], nowhere)).toBeUndefined()
  expect(await findCapacityBlocker([{ memory: '999999G' }], nowhere)).toMatchObject({
    code: 'no-room',
    cause: expect.stringMatching(/^memory: .* needed/),
  })
})

it('suggests a single host only for a new lab, and .wslconfig only on WSL2', async () => {
  const advise = async (hasDisk: boolean) =>
    (await findCapacityBlocker(Array(2).fill({ memory: '999999G', hasDisk }), '/'))?.next
  expect(await advise(false)).toContain('--inventory single')
  expect(await advise(true)).not.toContain('single')
  expect(adviseOnMemory('6.6.87.2-microsoft-standard-WSL2')).toContain('.wslconfig')
  expect(adviseOnMemory('6.8.0-45-generic')).not.toContain('WSL')
})

it('requires nothing if every host exists already', () => {
  expect(listShortages([], { memory: 0, disk: 0 })).toEqual([])
})

const folder = useEmptyFolder()
const layout = labLayout(folder).host('w')
let child: ChildProcess | undefined

beforeEach(async () => {
  await mkdir(layout.folder, { recursive: true })
  await writeFile(layout.disk, '')
  await truncate(layout.disk, 16 * 2 ** 30)
})
afterEach(() => {
  child?.kill('SIGKILL')
  child = undefined
})

/** A process with the command line of a host's kernel. */
async function starts(...words: readonly string[]): Promise<void> {
  const shell = spawn('sh', ['-c', 'echo; read -r _', 'linux', ...words], { stdio: ['pipe', 'pipe', 'ignore'] })
  child = shell
  // Its command line is empty until the exec has ended.
  await once(shell.stdout, 'data')
  await writeFile(layout.process, JSON.stringify(await identify(child.pid ?? 0)))
}

const differs = (memory: string, cpus: number, disk?: string, release: 'bookworm' | 'trixie' = 'bookworm') =>
  describeSizeDifferences({ name: 'w', memory, cpus, disk, release, restart: 'off, up', recreate: 'down, up' }, layout)

it('reports nothing if a host matches the inventory, in any spelling', async () => {
  await starts('mem=2G', 'ncpus=1', 'root=/dev/ubda')
  expect(await differs('2048M', 1)).toEqual([])
  expect(await differs('2G', 1, '16G')).toEqual([])
})

it('reads the size of a host on QEMU', async () => {
  await starts('-m', '2G', '-smp', '1')
  expect(await differs('3G', 1)).toEqual([expect.stringContaining('started with memory: 2G, cpus: 1;')])
})

it('reports which changes a running host gets at its next start, and which it never gets', async () => {
  await starts('mem=2G', 'ncpus=1')
  const memory =
    /^w was started with memory: 2G, cpus: 1; the inventory's memory: 3G, cpus: 1 apply from its next start\. To apply them now: off, up$/
  expect(await differs('3G', 1)).toEqual([expect.stringMatching(memory)])
  expect(await differs('2G', 2)).toEqual([expect.stringContaining('cpus: 2 apply')])
  expect(await differs('2G', 1, '20G')).toEqual([
    'w has a disk of 16.0 GiB, which grows to 20G at its next start and keeps its files: off, up',
  ])
  expect(await differs('2G', 1, '10G')).toEqual([
    'w has a disk of 16.0 GiB, which cannot shrink; the inventory sets 10G. ' +
      'To recreate the host, without its data: down, up',
  ])
  expect(await differs('3G', 1, '20G')).toHaveLength(2)
})

it.runIf(needs('mkfs.ext4'))('reports that a host keeps the release on its disk', async () => {
  expect(await differs('2G', 1, undefined, 'trixie')).toEqual([
    'w runs Debian 12; the inventory sets 13. To recreate the host, without its data: down, up',
  ])
  await truncate(layout.disk, 0)
  await truncate(layout.disk, 16 * 2 ** 20)
  await promisify(execFile)('mkfs.ext4', ['-q', '-L', 'trixie', layout.disk])
  expect(await differs('2G', 1, undefined, 'trixie')).toEqual([])
  expect(await differs('2G', 1)).toEqual([expect.stringContaining('w runs Debian 13; the inventory sets 12.')])
})

it('reports nothing for a stopped host, which will start with the new size', async () => {
  await writeFile(layout.process, JSON.stringify({ ...(await identify(process.pid)), startTime: '1' }))
  expect(await differs('3G', 2, '20G')).toEqual([])
  await rm(layout.disk)
  expect(await differs('3G', 2, '20G')).toEqual([])
})

it('hosts that have their disks start with little free space', () => {
  const [hosts, room] = [[1, 1, 1, 1, 1], { memory: 9, disk: 2 ** 30 }]
  expect(listShortages(hosts, room, 5)).toEqual([])
  expect(listShortages(hosts, room, 4)).toEqual([{ what: 'disk', has: 2 ** 30, needs: 2.9e9 }])
})
