import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { peakMemoryOf } from '../engine/process/startup.ts'
import {
  makeFile,
  startFileManager,
  startScp,
  type TransferTimes,
  timeBareStream,
  timeLocalCopy,
  timeSync,
} from './file-manager/contenders.ts'
import { mountScratchFileSystem } from './file-manager/file-system.ts'
import { median } from './results.ts'

/**
 * Compares the file manager with a bare TLS stream, which also hashes and writes, and with scp, on loopback: one large
 * file in both directions, and many small ones. They take turns, so that other load affects all alike.
 * npm run bench:file-manager                  1 GiB and 10,000 files of 1 KiB, three rounds each
 * npm run bench:file-manager -- 256 2000 5    MiB, files, rounds
 */

const [megabytes = 1024, files = 10_000, rounds = 3] = process.argv.slice(2).map(Number)
const folder = mkdtempSync(join(tmpdir(), 'andamio-bench-file-manager-'))
const data = join(folder, 'data')
mkdirSync(data)
const big = join(folder, 'big')
const samples = new Map<string, TransferTimes[]>()

type FileManager = Awaited<ReturnType<typeof startFileManager>>
type Scp = Awaited<ReturnType<typeof startScp>>

async function measure(name: string, act: () => Promise<TransferTimes>): Promise<void> {
  const times = await act()
  samples.set(name, [...(samples.get(name) ?? []), times])
  const seconds = `${times.transfer.toFixed(2).padStart(8)} s, whole command ${times.command.toFixed(2)} s`
  const [load] = loadavg()
  process.stdout.write(
    `${name.padEnd(32)} ${seconds}, CPU time ${times.processor.toFixed(2)} s, load ${load?.toFixed(1)}\n`,
  )
}

const medianOf = (name: string, what: keyof TransferTimes): number =>
  median((samples.get(name) ?? []).map(times => times[what]))

function reportGoal(what: string, ratio: number, goal: number): void {
  const met = ratio >= goal
  process.stdout.write(`${met ? 'met   ' : 'MISSED'}  ${what}: ${ratio.toFixed(2)} (goal: at least ${goal})\n`)
  if (!met) process.exitCode = 1
}

let folderCount = 0
function makeFolder(dir = folder): string {
  const path = join(dir, `fresh-${++folderCount}`)
  mkdirSync(path)
  return path
}

async function largeFile(fileManager: FileManager, scp: Scp): Promise<void> {
  const remoteFolder = makeFolder()
  const [bare, downloadFolder, copied] = [makeFolder(), makeFolder(), makeFolder()]
  for (const [name, act] of [
    ['bare TLS stream', () => timeBareStream(folder, big, join(bare, 'big'))],
    ['upload', () => fileManager.client(folder, 'upload', 'big')],
    ['download', () => fileManager.client(downloadFolder, 'download', 'big')],
    ['scp upload', () => scp.copy(big, scp.remote(join(remoteFolder, 'big')))],
    ['scp download', () => scp.copy(scp.remote(big), join(copied, 'big'))],
  ] as const) {
    // Flushes the previous run's writes, so that they do not slow down this run.
    await timeSync(folder)
    await measure(name, act)
  }
  for (const each of [remoteFolder, bare, downloadFolder, copied]) rmSync(each, { recursive: true })
  rmSync(join(data, 'big'))
}

async function smallFiles(scp: Scp): Promise<number> {
  const dir = join(folder, 'small')
  // Room for six folders of files; ext4 has one inode per 16 KiB.
  const system = mountScratchFileSystem(dir, 512 + Math.ceil((files * 6) / 64))
  if (!system.own) process.stdout.write('not root: small files have no file system of their own, see file-system.ts\n')
  try {
    return await smallFilesOn(dir, scp)
  } finally {
    system.close()
  }
}

async function smallFilesOn(dir: string, scp: Scp): Promise<number> {
  const small = makeFolder(dir)
  for (let i = 0; i < files; i++) writeFileSync(join(small, `file-${i}`), randomBytes(1024))
  const names = readdirSync(small)
  const fileManager = await startFileManager(makeFolder(), makeFolder(dir))
  const [remoteFolder, downloadFolder, copied, bare] = [
    makeFolder(dir),
    makeFolder(dir),
    makeFolder(dir),
    makeFolder(dir),
  ]
  try {
    await timeSync(dir)
    await measure('upload of small files', () => fileManager.client(small, 'upload', ...names))
    await measure('scp -r upload', () => scp.copy('-r', small, scp.remote(remoteFolder)))
    await measure('sync afterwards', () => timeSync(dir))
    await measure('download of small files', () => fileManager.client(downloadFolder, 'download', ...names))
    await measure('scp -r download', () => scp.copy('-r', scp.remote(small), copied))
    await measure('sync afterwards', () => timeSync(dir))
    await measure('bare loop without a network', () => timeLocalCopy(small, names, bare))
    return peakMemory(fileManager)
  } finally {
    await fileManager.close()
  }
}

const peakMemory = ({ server }: FileManager): number => Math.round(peakMemoryOf(server.child.pid ?? 0) / 2 ** 20)

const fileManager = await startFileManager(folder, data)
const scp = await startScp(folder)
try {
  const memory: number[] = []
  if (files > 0) for (let round = 0; round < rounds; round++) memory.push(await smallFiles(scp))
  if (megabytes > 0) {
    makeFile(big, megabytes * 2 ** 20)
    for (let round = 0; round < rounds; round++) await largeFile(fileManager, scp)
  }
  if (megabytes > 0) {
    const bare = medianOf('bare TLS stream', 'transfer')
    reportGoal('upload, relative to the bare stream', bare / medianOf('upload', 'transfer'), 0.8)
    reportGoal('download, relative to the bare stream', bare / medianOf('download', 'transfer'), 0.8)
    reportGoal(
      'upload, relative to scp, whole commands',
      medianOf('scp upload', 'command') / medianOf('upload', 'command'),
      1,
    )
    reportGoal(
      'download, relative to scp, whole commands',
      medianOf('scp download', 'command') / medianOf('download', 'command'),
      1,
    )
  }
  if (files > 0)
    for (const [what, baseline] of [
      ['upload', 'scp -r upload'],
      ['download', 'scp -r download'],
    ] as const) {
      const name = `${what} of small files`
      reportGoal(`${name} to scp -r, whole commands`, medianOf(baseline, 'command') / medianOf(name, 'command'), 5)
      const durable = medianOf(baseline, 'command') + medianOf('sync afterwards', 'command')
      const printRatio = (label: string, ratio: number) =>
        process.stdout.write(`        ${what} ${label}: ${ratio.toFixed(2)}\n`)
      printRatio('relative to scp -r and a sync, which the upload includes', durable / medianOf(name, 'command'))
      printRatio('relative to scp -r, CPU time', medianOf(baseline, 'processor') / medianOf(name, 'processor'))
      printRatio(
        'relative to a bare loop',
        medianOf(name, 'command') / medianOf('bare loop without a network', 'command'),
      )
    }
  process.stdout.write(`peak memory of the servers: ${Math.max(peakMemory(fileManager), ...memory)} MB\n`)
} finally {
  await Promise.all([fileManager.close(), scp.close()])
  rmSync(folder, { recursive: true })
}
