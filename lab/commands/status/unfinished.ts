// Finds unfinished operations: a run, a restore, the deletion of a claim, a change of address.

import { existsSync } from 'node:fs'
import { AndamioError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { readUnfinishedRun } from '../../../engine/play/ending/unfinished-run.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { counted } from '../../../engine/report/text.ts'
import { type AnyObject, type Pod, refOf, showRef } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { explainTerminatingClaim } from '../../../kube/manifest/terminating-claim.ts'
import { readRestoreCommand, restoreMarker } from '../../state/restore-marker.ts'
import { findAddressChange } from '../../steps/storage/storage-address.ts'
import type { Cause } from './causes.ts'

/** `up` refuses the lab until the restore is complete, so this comes before every other cause. */
export function findUnfinishedRestore(run: Run): readonly Cause[] {
  const marker = restoreMarker(run)
  if (run.heldBy || !existsSync(marker)) return []
  return [{ part: 'the restore', message: 'A restore has not finished', next: readRestoreCommand(run) }]
}

const lastRun = 'the last run'

export const isUnfinishedRun = ({ part }: Cause): boolean => part === lastRun

export function findUnfinishedRun(run: Run): readonly Cause[] {
  const next = run.heldBy || existsSync(restoreMarker(run)) ? undefined : readUnfinishedRun(run.stateFolder)?.advice
  const message = 'A run that changed the lab has failed or was interrupted, so the lab may differ from its inventory'
  return next === undefined ? [] : [{ part: lastRun, message, next, severity: 'warning' }]
}

export async function findDeletedClaims(
  lab: Run['lab'],
  reader: ClusterReader,
  claims: readonly AnyObject[],
  pods: readonly Pod[],
): Promise<readonly Cause[]> {
  const causes = claims.map(async claim => {
    const held = await explainTerminatingClaim(lab, reader, claim, pods)
    return held ? [{ part: showRef(refOf(claim)), message: `${held.message}: ${held.cause}`, next: held.next }] : []
  })
  return (await Promise.all(causes)).flat()
}

export async function findStaleAddress(run: Run, reader: ClusterReader): Promise<readonly Cause[]> {
  // An invalid manifest and an unreachable API are reported separately.
  const change = await findAddressChange(run, reader).catch(error =>
    error instanceof AndamioError ? undefined : Promise.reject(error),
  )
  const { move, blocked, pinned = [] } = change ?? {}
  const moved = move && {
    message: `The address of ${move.host} has changed from ${move.from} to ${move.to}, which cuts pods off from ${counted(move.volumes.length, 'volume')}`,
    next: commandFor(run.lab, 'up'),
  }
  return [moved, blocked, ...pinned].flatMap(cause => (cause ? [{ part: "the storage host's address", ...cause }] : []))
}
