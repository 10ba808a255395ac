import { exitCode } from '../engine/errors.ts'
import { formatLabs, surveyLabs } from '../lab/commands/list/list.ts'
import { runScript, scriptCommand } from './program.ts'

const about = {
  examples: ['          a table', '--json    one object for each lab'],
  exits: [0, 64, 70],
  uses: [],
} as const

/** Main program of scripts/list.mjs. Returns its exit status. */
export function listProgram(args: readonly string[]): Promise<number> {
  const program = scriptCommand('list', 'Shows their provider, state and inventory.').option(
    '--json',
    'print one JSON object for each lab',
  )
  return runScript(program, about, args, async () => {
    const labs = await surveyLabs()
    const lines = program.opts().json ? labs.map(lab => JSON.stringify(lab)) : formatLabs(labs)
    for (const line of lines) process.stdout.write(`${line}\n`)
    return exitCode.done
  })
}
