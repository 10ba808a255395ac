// @ts-check
// Imported by every playbook. Loading the TypeScript of the product takes longer than all else that `--help` does, so help
// is printed before.
import '../../engine/process/node-version.mjs'
import { programIn } from '../../engine/inventory/called-as.mjs'
import { readOptions } from '../../engine/play/arguments/read-options.mjs'
import { watchOutput } from '../../engine/process/output.mjs'
import { resolveDocPaths } from '../../engine/report/manuals.mjs'
import { describeCommand } from '../../lab/program/commands.mjs'

/**
 * What `playbook` awaits before it asks for the steps, when all modules of the program have been evaluated.
 * @type {(() => Promise<unknown>)[]}
 */
export const beforeSteps = []

/**
 * Runs a playbook as a program.
 * @param {string} name
 * @param {import('../../lab/program/about.ts').About} about
 * @param {import('../../lab/program/steps.ts').StepsAsWritten} steps
 */
export async function playbook(name, about, steps) {
  watchOutput()
  performance.mark('andamio called')
  const read = readOptions(name, programIn().args, about)
  if ('help' in read) {
    process.stdout.write(resolveDocPaths(read.help))
    return
  }
  const { asProgram, loadProgram } = await import('./program.mjs')
  const { statusOf } = await loadProgram('playbook')
  for (const prepare of beforeSteps) await prepare()
  performance.mark('andamio loaded')
  // The run flattens the lists.
  const flat = /** @type {import('../../lab/program/steps.ts').Steps} */ (steps)
  await asProgram(() => statusOf(name, about, read, flat, process))
}

/**
 * Runs a shipped playbook. Its summary and its own words come from lab/program/commands.mjs.
 * @template {import('../../lab/program/words.ts').CommandName} Name
 * @param {Name} name
 * @param {import('../../lab/program/words.ts').CommandPlaybook<Name>} definition
 */
export function command(name, { details, steps, ...rest }) {
  const about = { ...rest, summary: describeCommand(name, details), isShipped: true }
  return playbook(name, about, /** @type {any} */ (steps))
}
