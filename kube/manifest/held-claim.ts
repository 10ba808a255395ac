import { type Asked, commandFor } from '../../engine/inventory/command-for.ts'
import { type AnyObject, type Pod, refOf, showRef } from '../api/objects.ts'
import { stringsAt } from './references.ts'

/**
 * Kubernetes keeps a deleted claim while a scheduled pod uses it. Returns how to save its files and get a new claim, or
 * undefined if it will go by itself. The claim of an ephemeral volume is meant to go with its pod.
 */
export function explainHeldClaim(
  lab: { readonly asked?: Asked },
  claim: AnyObject,
  pods: readonly Pod[],
): Readonly<Record<'message' | 'cause' | 'next', string>> | undefined {
  const { namespace = '', name, deletionTimestamp, ownerReferences } = claim.metadata
  if (!deletionTimestamp || ownerReferences?.some(({ kind }) => kind === 'Pod')) return undefined
  const users = pods
    .filter(({ metadata, spec }) => metadata.namespace === namespace && spec.nodeName && !metadata.deletionTimestamp)
    .filter(pod => stringsAt(pod, 'spec.volumes.persistentVolumeClaim.claimName').includes(name))
    .map(pod => pod.metadata.name)
  if (users.length === 0) return undefined
  return {
    message: `${showRef(refOf(claim))} is being deleted`,
    cause: 'it goes when its pods end, and its files may go with it',
    next: [
      `Save them first: ${commandFor(lab, 'backup')}`,
      `Let the claim go: ${commandFor(lab, 'kubectl', '-n', namespace, 'delete', 'pod', ...users)}`,
      `Create it again: ${commandFor(lab, 'up')}`,
    ].join('\n'),
  }
}
