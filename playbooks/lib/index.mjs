// @ts-check
// Exports of `import ... from 'andamio'`; the types are in index.d.mts.
import { loadProgram } from './program.mjs'

export { playbook } from './playbook.mjs'
export const { ageSecrets, askSecret, defineRole, labPlays, resources, Secret, secretFile } =
  await loadProgram('library')
