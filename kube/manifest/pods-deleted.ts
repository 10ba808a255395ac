import type { Loss } from '../../engine/report/events.ts'
import { present, type Resource } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import { type AnyObject, type KubeObject, type Pod, refOf } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { controllerOf } from '../nodes/data.ts'
import { findTerminatingClaimLosses } from './losses.ts'
import { storesOf } from './mounts.ts'
import { findRestartLosses } from './pod-data.ts'
import { fieldAt } from './read/parsed.ts'

const limitSeconds = 300

/** The pods that were there before this run. */
type OldPods = { readonly names: readonly string[]; readonly loses: readonly Loss[] }

/** Deletes the pods that `list` returns on its first call, and waits until they have ended. */
export function podsDeleted(
  id: string,
  list: (reader: ClusterReader) => Promise<readonly Pod[]>,
  /** A restore has just reset the nodes, so their emptyDir volumes hold nothing. */
  isRestore = false,
): Resource<OldPods, ClusterWriter> {
  let old: readonly Pod[] | undefined
  async function listRemaining(reader: ClusterReader): Promise<readonly Pod[]> {
    const now = await list(reader)
    old ??= now
    const uids = new Set(old.map(({ metadata }) => metadata.uid))
    return now.filter(({ metadata }) => uids.has(metadata.uid))
  }
  return {
    kind: 'pods-deleted',
    id,
    probe: {
      of: 'api',
      target: cluster,
      async read(reader: ClusterReader) {
        const remaining = await listRemaining(reader)
        const loses = await (isRestore ? findTerminatingClaimLosses : findRestartLosses)(reader, remaining)
        return present({ names: remaining.map(({ metadata }) => metadata.name), loses })
      },
    },
    diff(current) {
      if (current.is === 'absent') return []
      const { names, loses } = current.state
      return names.map((attribute, index) => ({
        attribute,
        before: 'running',
        after: null,
        deletes: true,
        ...(index === 0 && loses.length > 0 && { loses }),
      }))
    },
    async apply(on) {
      for (const pod of await listRemaining(on)) await deletePod(on, pod)
      await on.until('the old pods to end', limitSeconds, async () => {
        const remaining = await listRemaining(on)
        return remaining.length === 0 || remaining.map(({ metadata }) => metadata.name).join(', ')
      })
    },
  }
}

const hasStoredFiles = (pod: KubeObject): boolean =>
  storesOf(pod as AnyObject)
    .values()
    .some(({ type }) => type !== 'emptyDir')

/**
 * A ReplicaSet replaces a pod that is still terminating, so two database servers would use one volume. With foreground
 * deletion, the ReplicaSet stays until its pods have ended, and only then does the Deployment recreate it.
 */
export async function deletePod(on: ClusterWriter, pod: Pod): Promise<void> {
  const owner = controllerOf(pod)
  const { namespace = 'default', uid } = pod.metadata
  if (owner?.kind === 'ReplicaSet' && hasStoredFiles(pod)) {
    const set = { apiVersion: 'apps/v1', kind: owner.kind, namespace, name: owner.name }
    const deployment = await on.get({ ...set, kind: 'Deployment', name: owner.name.replace(/-\w+$/, '') })
    const [replicas, updated] = ['replicas', 'updatedReplicas'].map(field => fieldAt(deployment, ['status', field]))
    // Only the ReplicaSet of a finished rollout is recreated.
    if (replicas === 1 && updated === 1 && !fieldAt(deployment, ['spec', 'paused']))
      return on.delete(set, undefined, 'Foreground')
  }
  await on.delete(refOf(pod), uid)
}
