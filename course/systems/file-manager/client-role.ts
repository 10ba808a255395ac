import { labKey } from '../../../engine/inventory/lab.ts'
import { defineRole } from '../../../engine/play/roles/role.ts'
import { clientAccess, clientFileAbsent } from '../../../roles/clients/role.ts'
import system from './system.ts'
import { credentials, variantOf } from './variants.ts'

/** For users' own playbooks: the role `clients` does this for every system of the lab. */
export const fileManagerClient = defineRole({
  name: system.name,
  summary: 'Writes the credentials of the file manager, if the lab has one, for clients on this machine.',
  vars: system.vars,
  resources: ({ variant }, view) => [
    variantOf(variant) ? clientAccess(view, system.name, credentials) : clientFileAbsent(labKey(view.lab), system.name),
  ],
})
