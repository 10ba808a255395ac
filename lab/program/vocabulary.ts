// The API that a playbook receives. docs/reference/playbooks.md lists the part meant for users.
import { course } from '../course.ts'
import * as shippedRoles from '../inventory/roles.ts'

export { inOrder, parallel, play, readingAhead } from '../../engine/play/plays/play.ts'
export { defineRole } from '../../engine/play/roles/role.ts'
export { ageSecrets } from '../../engine/play/secrets/age-secrets.ts'
export { askSecret, secretFile } from '../../engine/play/secrets/operator-secrets.ts'
export { hosts } from '../../engine/play/steps/hosts.ts'
export { local } from '../../engine/play/steps/local.ts'
export { resources } from '../../engine/resources/catalogue.ts'
export { Secret } from '../../engine/shell/secret.ts'
export { cluster } from '../../kube/api/cluster.ts'
export { registry } from '../../kube/registry/target.ts'
export { thisMachine } from '../steps/access/credentials.ts'
export { askToRetire } from '../steps/hosts/retire.ts'
export { mirror } from '../steps/sources/mirror.ts'

export const roles = { ...shippedRoles, ...course.roles }
