// What has been begun and not completed: a run, a restore, the deletion of a claim.

import { existsSync, readFileSync } from 'node:fs'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Run } from '../../../engine/play/run.ts'
import { readUnfinishedRun } from '../../../engine/play/unfinished-run.ts'
import { type AnyObject, type Pod, refOf, showRef } from '../../../kube/api/objects.ts'
import { stringsAt } from '../../../kube/manifest/references.ts'
import { restoreMarker } from '../../steps/restore-marker.ts'
import { type Cause, isEnding, kubectl } from './causes.ts'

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
export const findDeletedClaims = (
  lab: Run['lab'],
  claims: readonly AnyObject[],
  pods: readonly Pod[],
): readonly Cause[] =>
  claims.flatMap(claim => {
    const { namespace, name, deletionTimestamp, ownerReferences } = claim.metadata
    if (!deletionTimestamp || ownerReferences?.some(({ kind }) => kind === 'Pod')) return []
    const users = pods
      .filter(pod => pod.metadata.namespace === namespace && !isEnding(pod))
      .filter(pod => stringsAt(pod, 'spec.volumes.persistentVolumeClaim.claimName').includes(name))
    if (users.length === 0) return []
    const part = showRef(refOf(claim))
    const next = [
      `Save them first: ${commandFor(lab, 'backup')}`,
      `Let the claim go: ${kubectl(lab, `-n ${namespace} delete pod ${users.map(pod => pod.metadata.name).join(' ')}`)}`,
      `Create it again: ${commandFor(lab, 'up')}`,
    ].join('\n')
    return [{ part, text: `${part} is being deleted: it goes when its pods end, and its files may go with it`, next }]
  })
