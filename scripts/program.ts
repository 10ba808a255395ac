import type { Command } from 'commander'
import { AndamioError, exitCode } from '../engine/errors.ts'
import { helpFooter } from '../engine/play/help-footer.mjs'
import { understood } from '../engine/play/options.ts'
import { readArguments } from '../engine/play/read-arguments.mjs'
import { toFileSystemError } from '../engine/play/stop.ts'
import { watchOutput } from '../engine/process/output.mjs'
import { failureText } from '../engine/report/failures.ts'

/**
 * Parses a script's arguments and runs it; does nothing else for `--help` or invalid arguments. Returns its exit
 * status. Errors are printed as in playbooks.
 */
export async function asProgram(
  command: Command,
  about: Parameters<typeof helpFooter>[1],
  args: readonly string[],
  work: () => Promise<number>,
): Promise<number> {
  watchOutput()
  try {
    const read = readArguments(command, args)
    if ('help' in read) {
      process.stdout.write(read.help + helpFooter(command.name(), about))
      return exitCode.done
    }
    understood(read, command.name())
    return await work()
  } catch (thrown) {
    const error = toFileSystemError(thrown) ?? thrown
    if (!(error instanceof AndamioError)) throw error
    process.stderr.write(failureText(error.failure, process.stderr, process.env))
    return error.exit
  }
}
