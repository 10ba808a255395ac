// A PersistentVolume's server is immutable, so the volume is recreated when its server gets a new address.
import { type AnyResource, absent, type WillChange } from '../../engine/resource/resource.ts'
import { isNotFound } from '../api/errors.ts'
import { type AnyObject, type KubeObject, type PersistentVolume, refOf } from '../api/objects.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { volumeKind } from '../nodes/data.ts'

/** Only for a restore: if this is interrupted, restoring again brings all volumes back. */
export async function moveNfsVolumes(api: ClusterWriter, from: string, to: string): Promise<void> {
  for (const volume of await api.list<PersistentVolume>(volumeKind)) {
    if (volume.spec.nfs?.server !== from) continue
    await (volume.metadata.deletionTimestamp ? deleteAtOnce(api, volume) : moveNfsVolume(api, volume, to))
  }
}

/** The volume may be gone already. Its claim binds to it as before. */
export async function moveNfsVolume(api: ClusterWriter, volume: PersistentVolume, server: string): Promise<void> {
  const { apiVersion, kind, spec } = volume
  const { uid: _uid, resourceVersion: _version, ...metadata } = volume.metadata
  await deleteAtOnce(api, volume)
  await api.create({ apiVersion, kind, metadata, spec: { ...spec, nfs: { ...spec.nfs, server } } } as AnyObject)
}

/** Deletes a volume or a claim although it is in use. Files are kept: a provisioner deletes only a released volume's. */
export async function deleteAtOnce(api: ClusterWriter, object: KubeObject): Promise<void> {
  await api.delete(refOf(object), object.metadata.uid)
  await api.until(`${object.kind} ${object.metadata.name} to be deleted`, 60, async () => {
    if (!(await api.get(refOf(object)))) return true
    await api
      .patch(refOf(object), { metadata: { finalizers: null } })
      .catch(error => isNotFound(error) || Promise.reject(error))
    return 'it has finalizers'
  })
}

/** The kind of the resources that delete a volume or a claim, and apply its manifest. Each has the id of its object. */
export const replacedVolumeKind = 'volume-replaced'

/** The kind of the resources that apply a new NFS address. Each has the id of its volume, claim or workload. */
export const storageAddressKind = 'storage-address'

/**
 * Adapts a manifest resource to objects that were moved to a new NFS address earlier in the run. In check mode a volume
 * still has its old server, which its manifest would refuse. In both modes, these objects have to become ready again.
 */
export function afterAddressChange(resource: AnyResource): AnyResource {
  const wasReplaced = (will: WillChange, id: string): boolean => will.change({ kind: replacedVolumeKind, id })
  const wasMoved = (will: WillChange, id: string): boolean =>
    will.change({ kind: storageAddressKind, id }) || wasReplaced(will, id)
  if (resource.kind === 'manifest' && resource.id.startsWith('PersistentVolume')) {
    const isDone = resource.id.startsWith('PersistentVolume ') ? wasMoved : wasReplaced
    return { ...resource, diff: (current, will) => (isDone(will, resource.id) ? [] : resource.diff(current, will)) }
  }
  if (resource.kind === 'manifest' && resource.id.startsWith('Pod '))
    return {
      ...resource,
      diff: (current, will) => resource.diff(wasMoved(will, resource.id) ? absent : current, will),
    }
  if (resource.kind !== 'manifest-ready') return resource
  return {
    ...resource,
    diff: (current, will) =>
      resource.diff(current, { ...will, change: ref => will.change(ref) || wasMoved(will, ref.id) }),
  }
}
