// A retained volume remembers the uid of its deleted claim, so Kubernetes never binds it to the claim's successor.
import { type AnyObject, type ObjectRef, refOf, showRef } from '../api/objects.ts'
import type { ClusterWriter } from '../api/writer.ts'
import type { Catalog } from './catalog.ts'
import { fieldAt } from './read/parsed.ts'
import { reserveVolumePatch } from './terminating-claim.ts'

/** The claim that a volume was bound to, if the volume is released and has kept its files. */
function formerClaimOf(volume: AnyObject): ObjectRef | undefined {
  const isRetained = fieldAt(volume, ['spec', 'persistentVolumeReclaimPolicy']) === 'Retain'
  const claim = fieldAt(volume, ['spec', 'claimRef']) as { namespace: string; name: string } | undefined
  if (!claim || !isRetained || fieldAt(volume, ['status', 'phase']) !== 'Released') return undefined
  return { apiVersion: 'v1', kind: 'PersistentVolumeClaim', namespace: claim.namespace, name: claim.name }
}

/** Reserves each released volume of the lab for a Pending claim with its former claim's name. Skips bound claims. */
export async function rebindVolumes(on: ClusterWriter, catalog: Catalog): Promise<void> {
  for (const { ref } of catalog.ofKind('PersistentVolume')) {
    const volume = await on.find(ref)
    const former = volume && formerClaimOf(volume)
    const claim = former && (await on.find(former))
    if (!claim || fieldAt(claim, ['status', 'phase']) !== 'Pending') continue
    if (fieldAt(volume, ['spec', 'claimRef', 'uid']) === undefined) continue
    await on.patch(ref, reserveVolumePatch)
    on.notify('info', `${showRef(refOf(claim))} gets its former volume ${ref.name} back, with its files.`)
  }
}
