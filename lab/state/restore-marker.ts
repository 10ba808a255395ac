// A marker file in the lab's folder exists from a restore's first change until its cluster runs. In between, `up` would
// create an empty cluster, or start pods on half-restored volumes.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { AndamioError } from '../../engine/errors.ts'
import type { Run } from '../../engine/play/run.ts'
import { defineStep, type Step } from '../../engine/play/step.ts'

/** Contains the command that repeats the restore. */
export const restoreMarker = (run: Run): string => join(run.stateFolder, 'unfinished-restore')

/** Throws `restore-unfinished`. */
export function refuseDuringRestore(run: Run): void {
  const marker = restoreMarker(run)
  if (!existsSync(marker)) return
  throw new AndamioError({
    code: 'restore-unfinished',
    message: `A restore of the lab ${run.lab.name} has not finished; nothing was changed`,
    place: marker,
    next:
      `Complete it: ${readFileSync(marker, 'utf8').trim()}\n` +
      `To abandon it and keep the lab as it is now, delete ${marker}.`,
  })
}

export const needNoRestore = (): Step =>
  defineStep({
    title: 'Look for an unfinished restore',
    perform: async run => refuseDuringRestore(run),
  })
