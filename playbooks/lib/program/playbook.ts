import { AndamioError, type ExitCode, exitCode } from '../../../engine/errors.ts'
import { programIn } from '../../../engine/inventory/called-as.mjs'
import { optionsOf } from '../../../engine/play/options.ts'
import type { Read } from '../../../engine/play/read-arguments.mjs'
import type { About } from './about.ts'
import type { ProgramSurroundings } from './run-playbook.ts'
import type { Steps } from './steps.ts'

/** Runs a playbook and sets the exit status of this process. */
export async function asProgram(name: string, about: About, read: Read, steps: Steps): Promise<void> {
  process.exitCode = await statusOf(name, about, read, steps, process)
  // Sockets that a library keeps open must not keep the process alive after the last output.
  if (process.exitCode !== exitCode.done) process.stdout.write('', () => process.exit())
}

/**
 * Reads a playbook's inventory, performs its steps, and returns the exit status. The vocabulary that `steps` receives
 * is loaded only if there is something to perform, so that a mistyped flag is reported quickly.
 */
export async function statusOf(
  name: string,
  about: About,
  read: Read,
  steps: Steps,
  surroundings: ProgramSurroundings,
): Promise<ExitCode> {
  try {
    const { adaptToMachine } = await import('../lab/default-inventory.ts')
    const options = await adaptToMachine(optionsOf(name, read, about), read, surroundings.stderr)
    const { runPlaybook } = await import('./run-playbook.ts')
    return await runPlaybook(name, about, options, steps, surroundings)
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    const [{ failureText }, { unbegun }] = await Promise.all([
      import('../../../engine/report/failures.ts'),
      import('../../../engine/report/json.ts'),
    ])
    const { argv, stdout, stderr, env } = surroundings
    // Also if the arguments themselves are invalid.
    if (programIn(argv).args.includes('--json')) stdout.write(unbegun(error.exit, error.failure))
    stderr.write(failureText(error.failure, stderr, env))
    return error.exit
  }
}
