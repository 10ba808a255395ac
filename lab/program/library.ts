/** What users' role files import from the package, through `index.mjs`. */

export { defineRole } from '../../engine/play/roles/role.ts'
export { ageSecrets } from '../../engine/play/secrets/age-secrets.ts'
export { askSecret, secretFile } from '../../engine/play/secrets/operator-secrets.ts'
export { resources } from '../../engine/resources/catalogue.ts'
export { Secret } from '../../engine/shell/secret.ts'
