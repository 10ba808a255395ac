import { Command } from 'commander'
import { exitCode } from '../engine/errors.ts'
import { calledAs } from '../engine/inventory/called-as.mjs'
import { helpFooter } from '../engine/play/arguments/help-footer.mjs'
import { parsedOrThrow } from '../engine/play/arguments/options.ts'
import { acceptDryRun, quietly, readArguments } from '../engine/play/arguments/read-arguments.mjs'
import { describeCommand } from '../lab/program/commands.mjs'
import { reportErrors } from '../lab/program/playbook.ts'
import type { CommandName } from '../lab/program/words.ts'

/** Creates an argument parser, to which a script adds its flags. `details` follow the summary in `--help`. */
export const scriptCommand = (name: CommandName, details?: string): Command =>
  quietly(new Command(calledAs(name))).description(describeCommand(name, details))

/** Parses a script's arguments and runs it, unless they are `--help` or invalid. Returns its exit status. */
export const runScript = (
  command: Command,
  about: Parameters<typeof helpFooter>[1],
  args: readonly string[],
  work: () => Promise<number>,
): Promise<number> =>
  reportErrors(async () => {
    const read = readArguments(acceptDryRun(command), args)
    if ('help' in read) {
      process.stdout.write(read.help + helpFooter(command.name(), about))
      return exitCode.done
    }
    parsedOrThrow(read, command.name())
    return work()
  })
