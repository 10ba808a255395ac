import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { listContents } from '../state/layout.ts'
import type { Run } from './run.ts'
import { hasHosts } from './run-parts.ts'
import { defineStep, type Step } from './step.ts'

/**
 * Removes the lab's folder: keys, certificates and passwords of removed hosts. Not under `--limit`, and not while the
 * provider still finds a host, unless they are meant to stay. The lock and the record go at the end of the run.
 */
export function forgetLab({ hostsStay = false } = {}): Step {
  return defineStep({
    title: 'Forget the lab',
    async perform(run: Run): Promise<void> {
      const remain = !hostsStay && hasHosts(run)
      if (run.options.check || run.isPartial || remain) return
      const kept = await keptOf(run)
      await Promise.all(kept.map(entry => rm(join(run.stateFolder, entry), { recursive: true, force: true })))
    },
  })
}

/** Lists what this machine keeps of a lab. */
export const keptOf = async ({ stateFolder }: Pick<Run, 'stateFolder'>): Promise<readonly string[]> =>
  listContents(stateFolder)
