import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { BuildOptions } from '../build-step.ts'
import { lockStep } from '../step-lock.ts'

/**
 * Gives `work` an empty folder on the cache's file system, and removes it afterwards. It always has the same path, so
 * the next run removes the gigabytes that a killed one has left.
 */
export async function withStagingFolder<T>(options: BuildOptions, work: (folder: string) => Promise<T>): Promise<T> {
  const { cacheFolder, emit, signal } = options
  const folder = join(cacheFolder, 'mirror', '.archive')
  await mkdir(join(cacheFolder, 'mirror'), { recursive: true })
  const limitSeconds = 3600
  const waiting = () => emit({ type: 'wait', host: 'lab', what: 'another export or import', limitSeconds, seconds: 0 })
  const lock = await lockStep(`${folder}.lock`, { limitSeconds, signal, waiting })
  const clear = () => rm(folder, { recursive: true, force: true })
  try {
    await clear()
    await mkdir(folder, { mode: 0o700 })
    return await work(folder)
  } finally {
    await clear().finally(() => lock.release())
  }
}
