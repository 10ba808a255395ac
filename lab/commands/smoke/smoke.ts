/** `andamio smoke`: takes a copy of an inventory through a lab's whole life, as a user would. */

import { rmSync } from 'node:fs'
import { AndamioError, exitCode, fileUnwritable, usageError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Options } from '../../../engine/play/arguments/options.ts'
import { type ConsentFlags, type Question, requireConsent } from '../../../engine/play/consent/consent.ts'
import { createFile, writeFileAtomically } from '../../../engine/state/atomic.ts'
import { leaveTerminalLab } from '../../../kube/terminal.ts'
import { questionAboutPrice } from '../../inventory/planned-price.ts'
import { formatReport } from './report.ts'
import { PlaybookRunner } from './runner.ts'
import { type ScratchInventory, writeScratchInventory } from './scratch-inventory.ts'
import { runStages, type StageResult } from './stages.ts'

export async function smoke({ values: { inventory = '', out }, extra }: Options): Promise<number> {
  leaveTerminalLab()
  const scratch = await writeScratchInventory(inventory)
  const report = out ?? `${scratch.lab}.md`
  const runner = new PlaybookRunner(scratch.file)
  let results: readonly StageResult[] = []
  const mayHaveHosts = () => results.some(({ name, verdict }) => name === 'down' && verdict !== 'passed')
  try {
    createReport(report)
    results = await runStages(runner, price => askToStart(scratch, price, { yes: extra.yes === true })).catch(error => {
      rmSync(report)
      throw error
    })
  } finally {
    runner.close()
    if (!mayHaveHosts()) rmSync(scratch.file, { force: true })
  }
  const text = formatReport(scratch, results)
  process.stdout.write(`\n${text}\nReport: ${report}\n`)
  writeFileAtomically(report, text, 0o644)
  if (mayHaveHosts())
    throw new AndamioError({
      code: 'lab-remains',
      message: `The test lab ${scratch.lab} could not be removed, and may still have hosts`,
      next: `Fix the error above, then run: ${commandFor({ asked: { inventory: scratch.file } }, 'down', '--yes')}`,
    })
  if (results.some(({ verdict }) => verdict === 'failed')) return exitCode.failed
  // Ctrl-C at a stage's own prompt reaches only that stage.
  const isInterrupted = runner.isInterrupted || results.some(({ verdict }) => verdict === 'interrupted')
  return isInterrupted ? exitCode.interrupted : exitCode.done
}

/** Before the test, so that a mistyped path costs neither its result nor an existing file. */
function createReport(file: string): void {
  try {
    createFile(file, '')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw fileUnwritable(file, error as Error)
    throw usageError({ message: `${file} exists already`, next: 'Delete it, or set --out to another file.' })
  }
}

function askToStart(scratch: ScratchInventory, price: string | undefined, options: ConsentFlags): Promise<void> {
  const { lab, provider, hasPriceLimit } = scratch
  const question: Question = price
    ? questionAboutPrice(price, hasPriceLimit)
    : { about: 'harmless', text: `The test creates hosts with the provider ${provider}, at no cost.` }
  return requireConsent(
    { options },
    { ...question, prompt: `Create the lab ${lab}, test it and remove it?` },
    { message: 'No host was created', next: 'Answer yes, or give --yes.' },
  )
}
