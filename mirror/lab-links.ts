// A lab keeps hard links to the parts of the mirror that it uses, so that it starts after the cache was deleted.
import { existsSync } from 'node:fs'
import { mkdir, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { runProgram } from '../engine/process/run.ts'
import { foldersIn } from '../engine/state/layout.ts'
import { partPattern, pathOfPart } from './step-key.ts'

/** The lab's hard links, in the layout of a cache folder. */
const keptFolder = (stateFolder: string): string => join(stateFolder, 'kept')

export function listKeptParts(stateFolder: string): readonly string[] {
  const root = join(keptFolder(stateFolder), 'mirror')
  return foldersIn(root)
    .flatMap(name => foldersIn(join(root, name)).map(key => `${name}/${key}`))
    .filter(part => partPattern.test(part))
}

/** The part's folder in the cache, or else among the lab's links. */
export const findPart = (cacheFolder: string, stateFolder: string, part: string): string | undefined =>
  [cacheFolder, keptFolder(stateFolder)].map(folder => pathOfPart(folder, part)).find(path => existsSync(path))

/**
 * Copies a part atomically, by a rename. Does nothing if `cp` fails, as it does on a file system without hard links.
 */
async function copyPart(from: string, to: string, part: string, ...options: readonly string[]): Promise<void> {
  const [source, target] = [pathOfPart(from, part), pathOfPart(to, part)]
  if (existsSync(target) || !existsSync(source)) return
  const partial = `${target}.${process.pid}`
  await mkdir(dirname(target), { recursive: true })
  const { code } = await runProgram('cp', ['--archive', '--no-target-directory', ...options, source, partial])
  if (code === 0 && !existsSync(target)) await rename(partial, target)
  await rm(partial, { recursive: true, force: true })
}

const isSameFileSystem = async (one: string, other: string): Promise<boolean> =>
  (await stat(one)).dev === (await stat(other)).dev

/** Links these parts, and only then drops the links to all others. Links nothing across file systems. */
export async function keepOnlyParts(cacheFolder: string, stateFolder: string, parts: readonly string[]): Promise<void> {
  const kept = keptFolder(stateFolder)
  if (existsSync(cacheFolder) && (await isSameFileSystem(cacheFolder, stateFolder)))
    for (const part of parts) await copyPart(cacheFolder, kept, part, '--link')
  const removed = join(kept, 'removed')
  for (const part of listKeptParts(stateFolder).filter(part => !parts.includes(part))) {
    await rm(removed, { recursive: true, force: true })
    // A half-deleted folder must not have the name of a part.
    await rename(pathOfPart(kept, part), removed)
  }
  await rm(removed, { recursive: true, force: true })
}

/** Puts the kept parts that the cache lacks back into it. */
export async function restoreKeptParts(cacheFolder: string, stateFolder: string): Promise<void> {
  const [kept, parts] = [keptFolder(stateFolder), listKeptParts(stateFolder)]
  if (parts.length === 0) return
  await mkdir(cacheFolder, { recursive: true })
  const options = (await isSameFileSystem(cacheFolder, kept)) ? ['--link'] : []
  for (const part of parts) await copyPart(kept, cacheFolder, part, ...options)
}
