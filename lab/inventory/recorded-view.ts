import type { LabHosts } from '../../engine/inventory/lab.ts'
import { inventoryView, type RoleView } from '../../engine/play/roles/role.ts'
import { stateFolder } from '../../engine/state/folders.ts'
import { softwareFact } from '../../kube/lab-versions.ts'
import { findPartsDamage, readLabParts } from '../../mirror/lab-parts.ts'
import { pathOf } from '../identity/project.ts'
import { listLabsNamed } from '../identity/record.ts'

/** An inventory with the versions that its lab has recorded, before a run has begun. The run reports a damaged record. */
export function recordedView(lab: LabHosts): RoleView {
  const candidates = listLabsNamed(lab.name).filter(
    ({ provider, region = lab.settings.region }) => provider === lab.provider && region === lab.settings.region,
  )
  // Labs in two accounts differ only in a place that the provider must be asked for.
  const { key } = candidates.find(({ inventory }) => inventory === pathOf(lab)) ?? candidates[0] ?? {}
  const isReadable = key !== undefined && !findPartsDamage(stateFolder(key))
  return inventoryView(lab, '', isReadable ? { [softwareFact]: readLabParts(stateFolder(key)) } : {})
}
