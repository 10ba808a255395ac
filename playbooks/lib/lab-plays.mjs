// @ts-check
// The plays of up.mjs, for the playbooks that share them.
import { beforeSteps, importPlaybook } from './playbook.mjs'
import { labSteps } from './up-variants.mjs'

/** @type {import('../../lab/program/steps.ts').NestedSteps} */
let buildLab

/** Not awaited at the top level: up.mjs may import a role that imports 'andamio', which would wait for this module. */
async function importUp() {
  buildLab = (await importPlaybook(new URL('../up.mjs', import.meta.url))).buildLab
}
beforeSteps.push(importUp)

/**
 * The plays that build the lab, in order: `up` applies them, `drift` checks them. A promise only if this module was
 * imported after the playbook had begun.
 * @type {import('../../lab/program/steps.ts').Steps}
 */
export const labPlays = words =>
  buildLab ? labSteps(buildLab, words) : importUp().then(() => labSteps(buildLab, words))

/**
 * The same for a restore, which puts a backup's data on the hosts before the cluster starts.
 * @param {Parameters<import('../../lab/program/steps.ts').Steps>[0]} words
 * @param {import('../../lab/commands/backup/restore.ts').RestoreSteps} [restore]
 */
export function clusterPlays(words, restore) {
  if (!restore) return buildLab(words).flat()
  const phases = words.internal.restorePhases(words.ownRoles, restore, findPrepareNodes(words))
  return buildLab({ ...words, phases }).flat()
}

/**
 * A restore performs this play earlier than up.mjs names it.
 * @param {Parameters<import('../../lab/program/steps.ts').Steps>[0]} words
 */
function findPrepareNodes(words) {
  let found = words.inOrder()
  buildLab({ ...words, phases: { ...words.phases, buildCluster: ({ prepare }) => (found = prepare) } })
  return found
}
