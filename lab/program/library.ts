/** What users' role files import from the package, through `index.mjs`. */
import type { Options } from '../../engine/play/arguments/options.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import type { Changes } from './lab-plays.ts'
import type { Words } from './steps.ts'

export { defineRole } from '../../engine/play/roles/role.ts'
export { ageSecrets } from '../../engine/play/secrets/age-secrets.ts'
export { askSecret, secretFile } from '../../engine/play/secrets/operator-secrets.ts'
export { resources } from '../../engine/resources/catalogue.ts'
export { Secret } from '../../engine/shell/secret.ts'

/** The steps that build the lab, as playbooks/up.mjs lists them, with these changes. */
export const labPlays = (words: Words, _options?: Options, changes?: Changes): readonly Step[] =>
  words.internal.labPlays(words, changes)
