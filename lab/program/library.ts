/** What users' role files import from the package, through `index.mjs`. */
export { ageSecrets } from '../../engine/play/age-secrets.ts'
export { askSecret, secretFile } from '../../engine/play/operator-secrets.ts'
export { defineRole } from '../../engine/play/role.ts'
export { resources } from '../../engine/resources/catalogue.ts'
export { Secret } from '../../engine/shell/secret.ts'
