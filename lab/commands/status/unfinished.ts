// What has been begun and not completed: a run, a restore, the deletion of a claim.
import { existsSync, readFileSync } from 'node:fs'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Run } from '../../../engine/play/run.ts'
import { readUnfinishedRun } from '../../../engine/play/unfinished-run.ts'
import { type AnyObject, refOf, showRef } from '../../../kube/api/objects.ts'
import { restoreMarker } from '../../steps/restore-marker.ts'
import type { Cause } from './causes.ts'

/** `up` refuses the lab until the restore is complete, so this comes before every other cause. */
export function findUnfinishedRestore(run: Run): readonly Cause[] {
  const marker = restoreMarker(run)
  if (run.heldBy || !existsSync(marker)) return []
  return [{ part: 'the restore', text: 'A restore has not finished', next: readFileSync(marker, 'utf8').trim() }]
}

export function findUnfinishedRun(run: Run): readonly Cause[] {
  const next = run.heldBy || existsSync(restoreMarker(run)) ? undefined : readUnfinishedRun(run.stateFolder)?.advice
  const text = 'A run that changed the lab has failed or was interrupted, so the lab may differ from its inventory'
  return next === undefined ? [] : [{ part: 'the last run', text, next, isWarning: true }]
}

/** Kubernetes keeps such a claim while a pod uses it. The claim of an ephemeral volume is meant to go with its pod. */
export const findDeletedClaims = (lab: Run['lab'], claims: readonly AnyObject[]): readonly Cause[] =>
  claims
    .filter(
      ({ metadata }) => metadata.deletionTimestamp && !metadata.ownerReferences?.some(({ kind }) => kind === 'Pod'),
    )
    .map(claim => ({
      part: showRef(refOf(claim)),
      text: `${showRef(refOf(claim))} is being deleted: it goes when its pods end or restart, and its files may go with it`,
      next: `Save them first: ${commandFor(lab, 'backup')}\nThen let the claim go, and create it again: ${commandFor(lab, 'up')}`,
    }))
