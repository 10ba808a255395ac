import { access } from 'node:fs/promises'
import { join } from 'node:path'
import { hashOf } from '../engine/state/hash.ts'
import { keepReleasedKey } from '../kube/images/released-keys.ts'
import type { MirrorStep } from './step.ts'

/** Identifies the content of a step by 16 hex digits: equal inputs give equal keys. */
export async function keyOf(step: MirrorStep, cacheFolder: string): Promise<string> {
  const needs = await Promise.all(step.needs.map(async need => `${need.name}=${await keyOf(need, cacheFolder)}`))
  return keepReleasedKey(hashOf([step.name, ...(await step.inputs(cacheFolder)), ...needs]))
}

/** Folder of the step's files once it is built. */
export const folderOf = async (cacheFolder: string, step: MirrorStep): Promise<string> =>
  join(cacheFolder, 'mirror', step.name, await keyOf(step, cacheFolder))

/** Folders are created atomically, by a rename, so an existing folder means that the step is built. */
export async function isBuilt(cacheFolder: string, step: MirrorStep): Promise<boolean> {
  try {
    await access(await folderOf(cacheFolder, step))
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
}
