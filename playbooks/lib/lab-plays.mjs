// @ts-check
// The plays of up.mjs, for the playbooks that share them.
import { importPlaybook } from './playbook.mjs'
import { labSteps } from './up-variants.mjs'

/** @type {{ buildLab: import('../../lab/program/steps.ts').NestedSteps }} */
const { buildLab } = await importPlaybook(new URL('../up.mjs', import.meta.url))

/**
 * The plays that build the lab, in order: `up` applies them, `drift` checks them.
 * @type {import('../../lab/program/steps.ts').Steps}
 */
export const labPlays = words => labSteps(buildLab, words)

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
