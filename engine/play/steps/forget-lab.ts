import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { listContents } from '../../state/layout.ts'
import { hasHosts } from '../context.ts'
import { defineStep, type Step } from '../plays/step.ts'
import type { Run } from '../run/run.ts'

/**
 * Removes the lab's folder: keys, certificates and passwords of removed hosts. Skipped under `--limit`, and while the
 * provider still finds a host, unless `hostsStay` is set. The lock and the identity file are removed when the run ends.
 */
export function forgetLab({ hostsStay = false } = {}): Step {
  return defineStep({
    title: 'Forget the lab',
    async perform(run: Run): Promise<void> {
      const hasRemainingHosts = !hostsStay && hasHosts(run.hosts)
      if (run.options.check || run.hosts.isPartial || hasRemainingHosts) return
      const stateFiles = await listStateFiles(run)
      await Promise.all(stateFiles.map(entry => rm(join(run.stateFolder, entry), { recursive: true, force: true })))
    },
  })
}

/** Lists the lab's files on this machine. */
export const listStateFiles = async ({ stateFolder }: Pick<Run, 'stateFolder'>): Promise<readonly string[]> =>
  listContents(stateFolder)
