/** Turns the `roles:` of an inventory into plays. */

import { dirname, resolve } from 'node:path'
import { usageError } from '../../engine/errors.ts'
import type { LabHosts, RoleEntry } from '../../engine/inventory/lab.ts'
import { type OpenOptions, openInventory } from '../../engine/inventory/load.ts'
import { type Assignment, playAssigned, validateRoles } from '../../engine/play/plays/role-entries.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import { loadRole } from '../../engine/play/roles/load-role.ts'
import { expandHome } from '../../engine/state/home.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import { systems } from './lab-systems.ts'
import * as labRoles from './roles.ts'

export interface OwnRoles {
  readonly hasCluster: boolean
  /** The inventory has `manualCluster: true`, which also changes the steps of `up`. */
  readonly isClusterManual?: boolean
  /** The file of the inventory's key `playbook`, and the place of that key. */
  readonly playbook?: { readonly file: string; readonly place: string } | undefined
  /** One role per entry; empty if any role could not be loaded. */
  readonly roles: readonly Assignment['role'][]
  /** The steps that play the roles of these stages. Throws if a role could not be loaded. */
  plays(title: string, ...stages: readonly RoleEntry['stage'][]): readonly Step[]
}

/** Reserved names: variables and `--only` refer to roles by name, so users' roles cannot reuse these. */
export const builtInNames: readonly string[] = [
  'upstream',
  ...[...Object.values(labRoles), ...systems].map(({ name }) => name),
]

/** The default, for an inventory without the key `roles`. */
export const ownRoles: OwnRoles = { hasCluster: true, roles: [], plays: () => [] }

/** False for an inventory that has `roles:` or `playbook`, no control plane, and nothing that would need one. */
export const hasCluster = (lab: LabHosts): boolean =>
  (lab.roles ?? lab.playbook) === undefined ||
  'systems' in lab ||
  'apps' in lab ||
  (lab.groups.get(controlPlaneGroup) ?? []).length > 0

/** A role that cannot be loaded stops only the playbooks that play it: `down` and `ssh` still work. */
export async function loadOwnRoles(
  nameOrPath: string,
  options: OpenOptions,
  skipped: readonly string[] = [],
): Promise<OwnRoles> {
  // A missing inventory is reported later: a playbook may still write it.
  const inventory = await openInventory(nameOrPath, options).catch(() => undefined)
  // Most inventories need no second parse.
  if (!inventory || !/^[^#\n]*\b(roles|manualCluster|playbook)['"]?\s*:/m.test(inventory.text)) return ownRoles
  const lab = inventory.parse({ roleVars: {}, anyGroup: true })
  const [loaded] = await Promise.allSettled([loadEntries(lab, skipped)])
  return {
    hasCluster: hasCluster(lab),
    isClusterManual: lab.manualCluster === true,
    playbook:
      lab.playbook === undefined
        ? undefined
        : { file: resolve(dirname(lab.file), expandHome(lab.playbook)), place: `${lab.file}: playbook` },
    roles: loaded.status === 'fulfilled' ? loaded.value.map(({ role }) => role) : [],
    plays(title, ...stages) {
      if (loaded.status === 'rejected') throw loaded.reason
      const assigned = stages.flatMap(stage => loaded.value.filter(entry => entry.stage === stage))
      if (assigned.length === 0) return []
      const isFirstStep = lab.provider === 'static' && !hasCluster(lab)
      return [...(isFirstStep ? [] : [validateRoles(assigned)]), playAssigned(title, assigned, loaded.value)]
    },
  }
}

async function loadEntries(lab: LabHosts, skipped: readonly string[]): Promise<readonly Assignment[]> {
  const owners = new Map(builtInNames.map(name => [name, 'andamio']))
  const entries = []
  for (const [index, entry] of (lab.roles ?? []).entries()) {
    const { role: written, place } = entry
    const { role, file } = await loadRole(written, resolve(dirname(lab.file)), place)
    const owner = owners.get(role.name) ?? file
    if (owner !== file)
      throw usageError({
        code: 'role-invalid',
        message: `The name ${role.name} is taken by a role of ${owner}`,
        place,
        next: `Change the name in ${file}.`,
      })
    owners.set(role.name, file)
    entries.push({ ...entry, role, index, isSkipped: skipped.includes(role.name) })
  }
  return entries
}
