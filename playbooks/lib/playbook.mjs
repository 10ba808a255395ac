// @ts-check
// Imported by every playbook. Loading the TypeScript of the product takes longer than all else that `--help` does, so help
// is printed before.
import '../../engine/process/node-version.mjs'
import { ownPlaybook, programIn } from '../../engine/inventory/called-as.mjs'
import { readOptions } from '../../engine/play/arguments/read-options.mjs'
import { watchOutput } from '../../engine/process/output.mjs'
import { resolveDocPaths } from '../../engine/report/manuals.mjs'
import { loadCommand } from '../../lab/program/commands.mjs'

/** @import { OptionsFor } from '../../engine/play/arguments/options.ts' */
/** @import { Read } from '../../engine/play/arguments/read-arguments.mjs' */

/** Set while a command imports the lab's playbook: see lab/program/lab-playbook.ts. */
const collector = Symbol.for('andamio.collector')

/**
 * Runs a playbook as a program. If a command has imported it as the lab's playbook, it only hands over its steps.
 * @param {string} name
 * @param {import('../../lab/program/steps.ts').About} about
 * @param {import('../../lab/program/steps.ts').Steps} steps
 * @returns {Promise<void>}
 */
export async function playbook(name, about, steps) {
  const collect = Reflect.get(globalThis, collector)
  if (collect) return void collect(steps)
  Reflect.set(globalThis, ownPlaybook, name)
  await start(name, about, ({ runOwnPlaybook }, read) => runOwnPlaybook(name, about, read, steps, process))
}

/**
 * Runs a command of lab/program/commands.mjs as a program.
 * @param {string} name
 */
export async function command(name) {
  // A copy of up.mjs as the lab's playbook would run `up` with the arguments of any command.
  if (collector in globalThis) return
  const about = await loadCommand(name)
  if (about.onExit) process.once('exit', about.onExit)
  await start(name, about, ({ runCommand }, read) => runCommand(name, read, process))
}

/**
 * Prints the help, or runs `main`, whose status becomes that of this process.
 * @param {string} name
 * @param {OptionsFor} about
 * @param {(program: typeof import('../../lab/program/playbook.ts'), read: Read) => Promise<number>} main
 */
async function start(name, about, main) {
  watchOutput()
  performance.mark('andamio called')
  const read = readOptions(name, programIn().args, about)
  if ('help' in read) return void process.stdout.write(resolveDocPaths(read.help))
  const { loadProgram } = await import('./program.mjs')
  const program = await loadProgram('playbook', name)
  performance.mark('andamio loaded')
  process.exitCode = await main(program, read)
  // Sockets that a library keeps open must not keep the process alive after the last output.
  if (process.exitCode !== 0) process.stdout.write('', () => process.exit())
}
