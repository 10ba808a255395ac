// Objects of the cluster that a backup or a restore must know about.

import { isWithin } from '../../engine/resources/prerequisites.ts'
import { builtIn } from '../api/kinds.ts'
import { type AnyObject, type Node, type PersistentVolume, refOf } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { restored } from '../api/readiness.ts'
import type { ClusterWriter } from '../api/writer.ts'

const listVolumes = (api: ClusterReader) => api.list<PersistentVolume>({ apiVersion: 'v1', kind: 'PersistentVolume' })

/** Names of the PersistentVolumes whose files are in none of these folders. */
export async function volumesOutside(
  api: ClusterReader,
  folders: readonly string[],
  nfsServer: string | undefined,
): Promise<readonly string[]> {
  function isInside({ spec: { nfs, local, hostPath } }: PersistentVolume): boolean {
    const path = (nfs?.server === nfsServer ? nfs?.path : undefined) ?? local?.path ?? hostPath?.path
    return path !== undefined && folders.some(folder => isWithin(path, folder))
  }
  return (await listVolumes(api)).filter(volume => !isInside(volume)).map(({ metadata }) => metadata.name)
}

/** Kinds that the cluster keeps writing by itself. */
const bookkeeping = ['Node', 'Lease', 'EndpointSlice', 'CertificateSigningRequest', 'IPAddress']

interface Times {
  readonly creationTimestamp?: string
  readonly managedFields?: readonly { readonly time?: string; readonly subresource?: string }[]
}

/** Objects that were created or edited since `time`, as `Secret shop/db`. Without those that a controller owns. */
export async function editedSince(api: ClusterReader, time: Date): Promise<readonly string[]> {
  const kinds = [...builtIn, ...(await api.otherKinds())].filter(({ kind }) => !bookkeeping.includes(kind))
  const objects = await Promise.all(kinds.map(kind => api.listMetadata(kind, {})))
  function isNewer({ creationTimestamp, managedFields = [] }: Times): boolean {
    const edits = managedFields.filter(({ subresource }) => subresource !== 'status').map(({ time }) => time)
    // These times are rounded down to seconds.
    return [creationTimestamp, ...edits].some(edit => Date.parse(edit ?? '') + 1000 > time.getTime())
  }
  return objects
    .flat()
    .filter(({ metadata }) => !metadata.ownerReferences?.length && isNewer(metadata))
    .map(({ kind, metadata: { namespace, name } }) => `${kind} ${namespace ? `${namespace}/` : ''}${name}`)
}

/**
 * The Nodes of a snapshot are Ready, although no kubelet serves them. This marks all but the founder as restored, so that
 * their hosts can join as these Nodes, even if they are other machines now.
 */
export async function releaseNodes(api: ClusterWriter, founder: string): Promise<void> {
  const conditions = [{ type: 'Ready', status: 'Unknown', reason: 'Restored', message: restored }]
  for (const node of await api.list<Node>({ apiVersion: 'v1', kind: 'Node' })) {
    if (node.spec.unschedulable) await api.patch(refOf(node), { spec: { unschedulable: null } })
    if (node.metadata.name !== founder) await api.patch(refOf(node), { status: { conditions } }, 'status')
  }
}

/** A volume's server is immutable, so the volume is created again. Its claim binds to it as before. */
export async function moveNfsVolumes(api: ClusterWriter, from: string, to: string): Promise<void> {
  for (const volume of (await listVolumes(api)).filter(({ spec }) => spec.nfs?.server === from)) {
    const { apiVersion, kind, metadata, spec } = volume
    const { uid, resourceVersion: _, ...kept } = metadata
    await api.delete(refOf(volume), uid)
    await api.until(`PersistentVolume ${metadata.name} to be deleted`, 60, async () => {
      if (!(await api.get(refOf(volume)))) return true
      await api.patch(refOf(volume), { metadata: { finalizers: null } })
      return 'it has finalizers'
    })
    if (metadata.deletionTimestamp) continue
    await api.create({
      apiVersion,
      kind,
      metadata: kept,
      spec: { ...spec, nfs: { ...spec.nfs, server: to } },
    } as AnyObject)
  }
}
