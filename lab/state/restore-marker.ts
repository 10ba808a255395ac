// A marker file in the lab's folder exists from a restore's first change until its cluster runs. In between, `up` would
// create an empty cluster, or start pods on half-restored volumes.
import { join } from 'node:path'
import type { Run } from '../../engine/play/run/run.ts'
import { readStored } from '../../engine/state/atomic.ts'

/** Contains the command that repeats the restore. */
export const restoreMarker = (run: Pick<Run, 'stateFolder'>): string => join(run.stateFolder, 'unfinished-restore')

/** A damaged marker still shows that a restore has not finished. */
export const readRestoreCommand = (run: Pick<Run, 'stateFolder'>): string =>
  readStored(restoreMarker(run))?.replaceAll('\0', '').trim() || 'Run the same restore again.'
