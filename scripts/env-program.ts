/** `andamio env`. A shell evaluates its stdout, so that gets nothing but commands. */
import { writeSync } from 'node:fs'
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
  // `eval ''` would succeed, and the next command would address the lab that the terminal had before.
  if (!process.stdout.isTTY) process.once('exit', printFailure)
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
    if (unset) return print(['_andamio_unselect'], quiet ? undefined : 'This terminal has no lab now.')
    const found = await withStdoutOnStderr(() => findLab(read))
    // A request that the cloud has not answered would keep this process alive.
    setTimeout(() => process.exit(), 500).unref()
    if (typeof found === 'number') return found
    const { lab, inventory, terminal, advice, isDefault } = found
    for (const text of advice) process.stderr.write(`${text}\n`)
    return print(
      ['_andamio_select', programsFolder, terminal.folder, terminal.kubeconfig, inventory, isDefault ? inventory : ''],
      quiet ? undefined : `In this terminal, andamio, kubectl and Helm now mean the ${lab}.`,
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

/** Gives `eval` the status of this process, also after a crash. */
function printFailure(status: number): void {
  try {
    if (status !== 0) writeSync(process.stdout.fd, `(exit ${status})\n`)
  } catch {
    // The reader has closed stdout.
  }
}
