// Debian publishes updates under unchanged names, so no key notices them. A refresh gives those parts new keys.
import { rm } from 'node:fs/promises'
import { readJson, writeFileAtomically } from '../engine/state/atomic.ts'
import { buildMirror, stepsToBuild } from './build-mirror.ts'
import type { BuildOptions } from './build-step.ts'
import type { MirrorStep } from './step.ts'
import { refreshFile } from './step-key.ts'

/** Builds the cache's parts from Debian again, with those that need them. After a failure, the old ones stay current. */
export async function refreshMirror(
  options: BuildOptions,
  known: readonly MirrorStep[],
  build = buildMirror,
): Promise<readonly MirrorStep[]> {
  const file = refreshFile(options.cacheFolder)
  const [unbuilt, previous] = [await stepsToBuild(options.cacheFolder, known), readJson<string>(file)]
  writeFileAtomically(file, JSON.stringify(new Date()))
  try {
    return await build(
      options,
      known.filter(step => !unbuilt.includes(step)),
    )
  } catch (error) {
    // The removal comes first, because it works on a full disk.
    await rm(file)
    if (previous) writeFileAtomically(file, JSON.stringify(previous))
    throw error
  }
}
