import { access } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { readJson } from '../engine/state/atomic.ts'
import { hashOf } from '../engine/state/hash.ts'
import type { MirrorStep } from './step.ts'

/** Has the time of the last `mirror --refresh`. */
export const refreshFile = (cacheFolder: string): string => join(cacheFolder, 'mirror', 'refreshed.json')

/** Identifies the content of a step by 16 hex digits: equal inputs give equal keys. */
export async function keyOf(step: MirrorStep, cacheFolder: string): Promise<string> {
  if (step.part) return basename(step.part)
  const needs = await Promise.all(step.needs.map(async need => `${need.name}=${await keyOf(need, cacheFolder)}`))
  const refreshed = step.fromDebian ? readJson<string>(refreshFile(cacheFolder)) : undefined
  return hashOf([step.name, ...(await step.inputs(cacheFolder)), ...needs, ...(refreshed ? [refreshed] : [])])
}

/** Names one build of a step: `kernel/5270220720227ef5`. */
export const partOf = async (cacheFolder: string, step: MirrorStep): Promise<string> =>
  step.part ?? `${step.name}/${await keyOf(step, cacheFolder)}`

export const partPattern = /^[a-z][a-z0-9-]*\/[0-9a-f]{16}$/

export const pathOfPart = (cacheFolder: string, part: string): string => join(cacheFolder, 'mirror', part)

/** Folder of the step's files once it is built. */
export const folderOf = async (cacheFolder: string, step: MirrorStep): Promise<string> =>
  pathOfPart(cacheFolder, await partOf(cacheFolder, step))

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
