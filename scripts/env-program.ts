/** `andamio env`. A shell evaluates its stdout, so that gets nothing but commands, and only after a success. */
import { delimiter, join } from 'node:path'
import { type ExitCode, exitCode, usageError } from '../engine/errors.ts'
import { calledAs, programsFolder } from '../engine/inventory/called-as.mjs'
import { type Options, optionsOf } from '../engine/play/arguments/options.ts'
import type { Read } from '../engine/play/arguments/read-arguments.mjs'
import { readOptions } from '../engine/play/arguments/read-options.mjs'
import { defineStep } from '../engine/play/plays/step.ts'
import { quote } from '../engine/shell/quote.ts'
import type { Selection } from '../lab/commands/env/env.ts'
import type { About } from '../lab/program/about.ts'
import { describeCommand } from '../lab/program/commands.mjs'
import { reportErrors, statusOf } from '../lab/program/playbook.ts'

const about: About = {
  // If this help is evaluated by mistake, the first parenthesis stops the shell.
  summary: describeCommand('env', 'Type (in bash or zsh) `eval "$(npx andamio env)"`.'),
  uses: ['inventory'],
  extraOptions: [
    { flags: '-u, --unset', help: 'undo it' },
    { flags: '-q, --quiet', help: 'name the lab only if something is wrong' },
  ],
  examples: [
    '                        the lab that up would build or repair',
    '--inventory practice    another lab',
    '--unset                 your own PATH and KUBECONFIG again',
  ],
  exits: [0, 64, 69, 70, 130],
  readOnly: true,
  quiet: true,
  patienceSeconds: 0,
}

/** Main program of scripts/env.mjs. Returns its exit status. */
export async function envProgram(args: readonly string[]): Promise<ExitCode> {
  const read = readOptions('env', args, about)
  if ('help' in read) {
    process.stdout.write(read.help)
    return exitCode.done
  }
  return reportErrors(async () => {
    const { unset, quiet } = optionsOf('env', read, about).extra
    if (process.stdout.isTTY)
      throw usageError({
        message: 'env changes this terminal only through eval',
        next: `eval "$(${[calledAs('env'), ...args.map(quote)].join(' ')})"`,
      })
    if (unset) return print(['_andamio_unselect'], quiet ? [] : ['This terminal has no lab now.'])
    const found = await withStdoutOnStderr(() => findLab(read))
    if (typeof found === 'number') return found
    const { lab, inventory, terminal, advice, isDefault } = found
    return print(
      ['_andamio_select', programsFolder, terminal.folder, terminal.kubeconfig, inventory, isDefault ? inventory : ''],
      [...(quiet ? [] : [`In this terminal, andamio, kubectl and Helm now mean the ${lab}.`]), ...advice],
    )
  })
}

type FoundLab = Selection & { readonly isDefault: boolean }

async function findLab(read: Read): Promise<FoundLab | ExitCode> {
  const { selectLab } = await import('../lab/commands/env/env.ts')
  let found: FoundLab | undefined
  const select = ({ isMachineDefault = false }: Options) =>
    defineStep({
      title: 'Select the lab',
      async perform(run) {
        // The advice is read in a terminal that has the programs.
        process.env.PATH += delimiter + programsFolder
        found = { ...(await selectLab(run)), isDefault: isMachineDefault }
      },
    })
  const exit = await statusOf('env', about, read, (_, options) => [select(options)], process)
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

/** Prints the call of a function in env.sh. */
function print(call: readonly string[], messages: readonly string[]): ExitCode {
  process.stdout.write(`. ${quote(join(programsFolder, '../env.sh'))} &&\n${call.map(quote).join(' ')}\n`)
  for (const message of messages) process.stderr.write(`${message}\n`)
  return exitCode.done
}
