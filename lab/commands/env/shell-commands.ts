/** `andamio env`. A shell evaluates its stdout, so that gets nothing but commands. */

import { delimiter, join } from 'node:path'
import { type ExitCode, exitCode, usageError } from '../../../engine/errors.ts'
import { calledAs, programIn, programsFolder } from '../../../engine/inventory/called-as.mjs'
import { defineStep } from '../../../engine/play/plays/step.ts'
import { quote } from '../../../engine/shell/quote.ts'
import type { Call } from '../command.ts'
import { limitCloudWaits } from './cloud.ts'
import type { Selection } from './env.ts'

export async function printShellCommands(call: Call): Promise<ExitCode> {
  const { unset, quiet } = call.options.extra
  if (process.stdout.isTTY)
    throw usageError({
      message: 'env changes this terminal only through eval',
      next: `eval "$(${[calledAs('env'), ...programIn(call.io.argv).args.map(quote)].join(' ')})"`,
    })
  if (unset) return print(['_andamio_unselect'], quiet ? undefined : 'This terminal has no lab now.')
  const found = await withStdoutOnStderr(() => findLab(call))
  // A request that the cloud has not answered would keep this process alive.
  setTimeout(() => process.exit(), 500).unref()
  if (typeof found === 'number') return found
  const { lab, inventory, terminal, advice, isDefault } = found
  for (const text of advice) process.stderr.write(`${text}\n`)
  return print(
    ['_andamio_select', programsFolder, terminal.folder, terminal.kubeconfig, inventory, isDefault ? inventory : ''],
    quiet ? undefined : `In this terminal, andamio, kubectl and Helm now mean the ${lab}.`,
  )
}

type FoundLab = Selection & { readonly isDefault: boolean }

async function findLab(call: Call): Promise<FoundLab | ExitCode> {
  const { selectLab } = await import('./env.ts')
  const options = await call.selectLab({ choosesAsUp: true })
  let found: FoundLab | undefined
  const select = defineStep({
    title: 'Select the lab',
    async perform(run) {
      // The advice is read in a terminal that has the programs.
      process.env.PATH += delimiter + programsFolder
      found = { ...(await selectLab(run)), isDefault: options.isMachineDefault === true }
    },
  })
  const mode = { readOnly: true, quiet: true, ignoresApps: true, patienceSeconds: 0, wrapProvider: limitCloudWaits }
  const exit = await call.onLab(mode, () => [select], { options })
  return found && exit === exitCode.done ? found : exit
}

/** The inventory's own roles and systems may print while they are loaded. */
async function withStdoutOnStderr<T>(work: () => Promise<T>): Promise<T> {
  const { stdout, stderr } = process
  const { write } = stdout
  stdout.write = stderr.write.bind(stderr)
  try {
    return await work()
  } finally {
    stdout.write = write
  }
}

/** Prints the call of a function in env.sh. The shell prints the announcement, and only if that call has succeeded. */
function print(call: readonly string[], announcement: string | undefined): ExitCode {
  const commands = [
    `. ${quote(join(programsFolder, '../env.sh'))}`,
    call.map(quote).join(' '),
    ...(announcement ? [`printf '%s\\n' ${quote(announcement)} >&2`] : []),
  ]
  process.stdout.write(`${commands.join(' &&\n')}\n`)
  return exitCode.done
}
