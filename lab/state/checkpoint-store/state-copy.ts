// Copies the files of a state folder that belong to the hosts' disks.
import { lstatSync, statSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { lastLines } from '../../../engine/connection/failures.ts'
import { AndamioError } from '../../../engine/errors.ts'
import { runProgram } from '../../../engine/process/run.ts'
import { foldersIn, listContents } from '../../../engine/state/layout.ts'
import { revertActionOf } from '../entries.ts'

/** The entries of a state folder that a revert replaces. */
export const listRevertedEntries = (stateFolder: string): readonly string[] =>
  listContents(stateFolder).filter(entry => revertActionOf(entry) !== 'keeps')

/** The files that are copied, relative to the state folder. */
export function listCopiedFiles(stateFolder: string): readonly string[] {
  const walk = (path: string): readonly string[] =>
    lstatSync(join(stateFolder, path)).isDirectory()
      ? foldersIn(join(stateFolder, path)).flatMap(name => walk(join(path, name)))
      : [path]
  return listRevertedEntries(stateFolder)
    .filter(entry => revertActionOf(entry) !== 'links')
    .flatMap(walk)
    .filter(path => revertActionOf(path) !== 'drops')
}

/** A copy of such a link would still point to the data that the lab goes on changing. */
export const findSymbolicLink = (stateFolder: string): string | undefined =>
  listCopiedFiles(stateFolder)
    .map(path => join(stateFolder, path))
    .find(path => lstatSync(path).isSymbolicLink())

const allocatedBytes = (file: string): number => (statSync(file, { throwIfNoEntry: false })?.blocks ?? 0) * 512

/** The space that the files occupy, without their holes. */
export const measureState = (stateFolder: string, files = listCopiedFiles(stateFolder)): number =>
  files.reduce((sum, path) => sum + allocatedBytes(join(stateFolder, path)), 0)

export interface CopyOptions {
  readonly signal?: AbortSignal | undefined
  readonly onProgress?: (copiedBytes: number, totalBytes: number) => void
}

/** Copies a stopped lab, and returns once the copy would survive a power failure. */
export async function copyState(from: string, to: string, { signal, onProgress }: CopyOptions): Promise<void> {
  const files = listCopiedFiles(from)
  const totalBytes = measureState(from, files)
  const folders = [...new Set(files.flatMap(listParents))].map(folder => join(to, folder))
  const report = () => onProgress?.(measureState(to, files), totalBytes)
  const run = (program: string, ...args: readonly string[]) => runOrThrow(program, args, from, signal)
  async function copy(paths: readonly string[]): Promise<void> {
    if (paths.length === 0) return
    await run('cp', '--parents', '--preserve=timestamps', '--sparse=always', '--reflink=auto', '--', ...paths, to)
    await run('sync', ...paths.map(path => join(to, path)))
  }

  for (const folder of folders) await mkdir(folder, { recursive: true, mode: 0o700 })
  report()
  const timer = setInterval(report, 500)
  const batches = [files.filter(path => !isDisk(path)), ...files.filter(isDisk).map(disk => [disk])]
  // All copies must have ended before the caller removes a failed one.
  const results = await Promise.allSettled(batches.map(copy))
  clearInterval(timer)
  for (const result of results) if (result.status === 'rejected') throw result.reason
  for (const entry of listContents(from))
    if (revertActionOf(entry) === 'links') await run('cp', '--archive', '--link', entry, to)
  await run('sync', ...folders)
}

const isDisk = (path: string): boolean => basename(path) === 'disk.img'

const listParents = (path: string): readonly string[] =>
  path === '.' ? [] : [dirname(path), ...listParents(dirname(path))]

async function runOrThrow(program: string, args: readonly string[], cwd: string, signal?: AbortSignal): Promise<void> {
  const env = { ...process.env, LC_ALL: 'C' }
  const { code, stderr, startError } = await runProgram(program, args, { cwd, env, signal, timeoutSeconds: 3600 })
  signal?.throwIfAborted()
  if (code === 0) return
  throw new AndamioError({
    code: /No space left|quota exceeded/.test(stderr) ? 'disk-full' : 'command-failed',
    message: "The disks could not be copied; the lab's data and its checkpoints are unchanged",
    place: cwd,
    cause: startError?.message ?? `${program} ${code === null ? 'was killed, or took over an hour' : 'failed'}`,
    stderr: lastLines(stderr),
    next: 'Fix the error above, then run the same command again.',
  })
}
