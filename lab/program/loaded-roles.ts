import { defineStep } from '../../engine/play/plays/step.ts'
import { defineRole } from '../../engine/play/roles/role.ts'
import type { OwnRoles } from '../inventory/own-roles.ts'
import { type Phases, upPhases } from './phases.ts'

/** For `status`: a user's role that cannot be loaded fails only its own step, so the other roles are still checked. */
export function deferLoadErrors(given: OwnRoles): { readonly ownRoles: OwnRoles; readonly phases: Phases } {
  const plays: OwnRoles['plays'] = (title, ...stages) => {
    try {
      return given.plays(title, ...stages)
    } catch (error) {
      const fail = (): never => {
        throw error
      }
      const role = defineRole({ name: 'unloaded', summary: '', vars: {}, resources: fail })
      return [defineStep({ title, rolesOn: () => [role], perform: fail })]
    }
  }
  const ownRoles = { ...given, plays }
  return { ownRoles, phases: upPhases(ownRoles) }
}
