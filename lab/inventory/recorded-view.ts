import type { LabHosts } from '../../engine/inventory/lab.ts'
import { inventoryView, type RoleView } from '../../engine/play/roles/role.ts'
import { stateFolder } from '../../engine/state/folders.ts'
import { softwareFact } from '../../kube/lab-versions.ts'
import { findPartsDamage, readLabParts } from '../../mirror/lab-parts.ts'
import { listLabsNamed } from '../identity/record.ts'

/** An inventory with the versions that its lab has recorded, before a run has begun. The run reports a damaged record. */
export function recordedView(lab: LabHosts): RoleView {
  const key = listLabsNamed(lab.name).find(({ provider }) => provider === lab.provider)?.key
  const isReadable = key !== undefined && !findPartsDamage(stateFolder(key))
  return inventoryView(lab, '', isReadable ? { [softwareFact]: readLabParts(stateFolder(key)) } : {})
}
