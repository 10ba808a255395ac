/** `andamio smoke`: takes a copy of an inventory through a lab's whole life, as a user would. */
import { rmSync } from 'node:fs'
import { AndamioError, exitCode, fileUnwritable, usageError } from '../engine/errors.ts'
import { commandFor } from '../engine/inventory/command-for.ts'
import { type ConsentFlags, requireConsent } from '../engine/play/consent/consent.ts'
import { createFile, writeFileAtomically } from '../engine/state/atomic.ts'
import { leaveTerminalLab } from '../kube/terminal.ts'
import { formatReport } from '../lab/commands/smoke/report.ts'
import { PlaybookRunner } from '../lab/commands/smoke/runner.ts'
import { type ScratchInventory, writeScratchInventory } from '../lab/commands/smoke/scratch-inventory.ts'
import { runStages, type StageResult } from '../lab/commands/smoke/stages.ts'
import { runScript, scriptCommand } from './program.ts'

const about = {
  examples: [
    '--inventory ec2                          names the price, and asks first',
    '--inventory docker --yes --out smoke.md  in a CI',
  ],
  exits: [0, 64, 70, 130],
} as const

type Flags = { readonly inventory: string; readonly out?: string; readonly yes?: true }

/** Main program of scripts/smoke.mjs. Returns its exit status. */
export function smokeProgram(args: readonly string[]): Promise<number> {
  const program = scriptCommand(
    'smoke',
    'Runs the plan, up, verify, a second up, stop, up and down, and writes a report. The hosts are removed after a failure too.',
  )
    .requiredOption('-i, --inventory <name|path>', 'the inventory to copy; its own lab is left alone')
    .option('--out <file>', "the report, in Markdown, which must not exist yet; default: the test lab's name")
    .option('-y, --yes', 'do not ask before hosts are created')
  return runScript(program, about, args, () => smoke(program.opts<Flags>()))
}

async function smoke({ inventory, out, ...flags }: Flags): Promise<number> {
  leaveTerminalLab()
  const scratch = await writeScratchInventory(inventory)
  const report = out ?? `${scratch.lab}.md`
  const runner = new PlaybookRunner(scratch.file)
  let results: readonly StageResult[] = []
  const mayHaveHosts = () => results.some(({ name, verdict }) => name === 'down' && verdict !== 'passed')
  try {
    createReport(report)
    results = await runStages(runner, price => askToStart(scratch, price, flags)).catch(error => {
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
  return requireConsent(
    { options },
    {
      about: price === undefined || hasPriceLimit ? 'harmless' : 'money',
      text: price ?? `The test creates hosts with the provider ${provider}, at no cost.`,
      prompt: `Create the lab ${lab}, test it and remove it?`,
      adviceForScripts: 'To accept the cost, set `mostPerHour` under `ec2` in the inventory, or give --yes.',
    },
    { message: 'No host was created', next: 'Answer yes, or give --yes.' },
  )
}
