// @ts-check
// Imported by every playbook. Loading the TypeScript of the product takes longer than all else that `--help` does, so help
// is printed before.
import '../../engine/process/node-version.mjs'
import { programIn } from '../../engine/inventory/called-as.mjs'
import { readOptions } from '../../engine/play/read-options.mjs'
import { watchOutput } from '../../engine/process/output.mjs'
import { resolveDocPaths } from '../../engine/report/manuals.mjs'
import { loadProgram } from './program.mjs'

let isImporting = false

/**
 * What `playbook` awaits before it asks for the steps, when all modules of the program have been evaluated.
 * @type {(() => Promise<unknown>)[]}
 */
export const beforeSteps = []

/**
 * Returns the exports of a playbook's file without running it. The query makes it a module of its own: that file may be
 * the program, and waiting for the end of its run.
 * @param {URL} file
 */
export async function importPlaybook(file) {
  isImporting = true
  try {
    return await import(`${file.href}?exports`)
  } finally {
    isImporting = false
  }
}

/**
 * Runs a playbook as a program.
 * @param {string} name
 * @param {import('../../lab/program/about.ts').About} about
 * @param {import('../../lab/program/steps.ts').Steps} steps
 */
export async function playbook(name, about, steps) {
  if (isImporting) return
  watchOutput()
  performance.mark('andamio called')
  const read = readOptions(name, programIn().args, about)
  if ('help' in read) {
    process.stdout.write(resolveDocPaths(read.help))
    return
  }
  const { asProgram } = await loadProgram('playbook')
  for (const prepare of beforeSteps) await prepare()
  performance.mark('andamio loaded')
  await asProgram(name, about, read, steps)
}
