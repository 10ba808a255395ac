// A lab keeps hard links to the parts of the mirror that it uses, so that it starts after the cache was deleted.
import { existsSync } from 'node:fs'
import { cp, mkdir, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { runProgram } from '../engine/process/run.ts'
import { kernelChoiceFile } from './kernel-source.ts'
import type { MirrorStep } from './step.ts'
import { folderOf, isBuilt } from './step-key.ts'

/** The lab's hard links, in the layout of a cache folder. */
const keptFolder = (stateFolder: string): string => join(stateFolder, 'kept')

/** The steps that are built in `from` but not in `to`. */
async function findLinkable(from: string, to: string, steps: readonly MirrorStep[]): Promise<readonly MirrorStep[]> {
  const linkable = await Promise.all(steps.map(async step => !(await isBuilt(to, step)) && isBuilt(from, step)))
  return steps.filter((_, index) => linkable[index])
}

/**
 * Copies a part atomically, by a rename. Does nothing if `cp` fails, as it does on a file system without hard links.
 */
async function copyStep(from: string, to: string, step: MirrorStep, ...options: readonly string[]): Promise<void> {
  const [source, target] = [await folderOf(from, step), await folderOf(to, step)]
  const partial = `${target}.${process.pid}`
  await mkdir(dirname(target), { recursive: true })
  const { code } = await runProgram('cp', ['--archive', '--no-target-directory', ...options, source, partial])
  if (code === 0 && !existsSync(target)) await rename(partial, target)
  await rm(partial, { recursive: true, force: true })
}

/** The kernel build's cache key depends on this file. */
async function copyKernelChoice(from: string, to: string): Promise<void> {
  if (existsSync(kernelChoiceFile(from))) await cp(kernelChoiceFile(from), kernelChoiceFile(to))
}

const isSameFileSystem = async (one: string, other: string): Promise<boolean> =>
  (await stat(one)).dev === (await stat(other)).dev

/** Links the built steps that the lab lacks, replacing their earlier builds. Does nothing across file systems. */
export async function linkStepsIntoLab(
  cacheFolder: string,
  stateFolder: string,
  steps: readonly MirrorStep[],
): Promise<void> {
  const kept = keptFolder(stateFolder)
  const missing = await findLinkable(cacheFolder, kept, steps)
  if (missing.length === 0 || !existsSync(stateFolder) || !(await isSameFileSystem(cacheFolder, stateFolder))) return
  await copyKernelChoice(cacheFolder, kept)
  for (const step of missing) {
    await rm(dirname(await folderOf(kept, step)), { recursive: true, force: true })
    await copyStep(cacheFolder, kept, step, '--link')
  }
}

/** The steps that the cache lacks and the lab has kept. Reads only. */
export const findRestorableSteps = (cacheFolder: string, stateFolder: string, steps: readonly MirrorStep[]) =>
  findLinkable(keptFolder(stateFolder), cacheFolder, steps)

/** Puts these kept steps back into the cache. */
export async function restoreStepsToCache(
  cacheFolder: string,
  stateFolder: string,
  steps: readonly MirrorStep[],
): Promise<void> {
  if (steps.length === 0) return
  const kept = keptFolder(stateFolder)
  await mkdir(cacheFolder, { recursive: true })
  if (steps.some(({ chooseSource }) => chooseSource)) await copyKernelChoice(kept, cacheFolder)
  const options = (await isSameFileSystem(cacheFolder, kept)) ? ['--link'] : []
  for (const step of steps) await copyStep(kept, cacheFolder, step, ...options)
}
