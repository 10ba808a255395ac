import { commandFor, type LabSelection } from '../../engine/inventory/command-for.ts'
import { type AnyObject, type Pod, refOf, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { stringsAt } from './references.ts'

/** A volume that names its claim without a uid is never released, and is bound to the next claim of that name. */
export const reserveVolumePatch = { spec: { claimRef: { uid: null, resourceVersion: null } } }

/**
 * Kubernetes keeps a deleted claim while a scheduled pod uses it. Returns how to get a new claim with the same files,
 * or undefined if it will be deleted without help. The claim of an ephemeral volume is deleted with its pod.
 */
export async function explainTerminatingClaim(
  lab: { readonly asked?: LabSelection },
  reader: ClusterReader,
  claim: AnyObject,
  pods: readonly Pod[],
): Promise<Readonly<Record<'message' | 'cause' | 'next', string>> | undefined> {
  const { namespace = '', name, deletionTimestamp, ownerReferences } = claim.metadata
  if (!deletionTimestamp || ownerReferences?.some(({ kind }) => kind === 'Pod')) return undefined
  const users = pods
    .filter(({ metadata, spec }) => metadata.namespace === namespace && spec.nodeName && !metadata.deletionTimestamp)
    .filter(pod => stringsAt(pod, 'spec.volumes.persistentVolumeClaim.claimName').includes(name))
    .map(pod => pod.metadata.name)
  if (users.length === 0) return undefined
  const [volume = '', phase] = stringsAt(claim, 'spec.volumeName', 'status.phase')
  const reserve = commandFor(lab, 'kubectl', 'patch', 'pv', volume, '--patch', JSON.stringify(reserveVolumePatch))
  const isBound = phase === 'Bound'
  const volumes = isBound ? await reader.list({ apiVersion: 'v1', kind: 'PersistentVolume' }) : []
  const isVolumeDeleted = volumes.some(({ metadata }) => metadata.name === volume && metadata.deletionTimestamp)
  const save = `Its volume is being deleted too, so a new claim may start empty. Save the files: ${commandFor(lab, 'backup')}`
  return {
    message: `${showRef(refOf(claim))} is being deleted`,
    cause: `it will be removed when its pods end${isBound ? ', and its files may be deleted too' : ''}`,
    next: [
      ...(isVolumeDeleted ? [save] : []),
      ...(isBound ? [`Keep its files for a new claim: ${reserve}`] : []),
      `Delete the pods that use the claim: ${commandFor(lab, 'kubectl', '-n', namespace, 'delete', 'pod', ...users)}`,
      `Recreate the claim: ${commandFor(lab, 'up')}`,
    ]
      .map((step, index) => `${index + 1}. ${step}`)
      .join('\n'),
  }
}
