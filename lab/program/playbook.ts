import { AndamioError, type ExitCode, exitCode, usageError } from '../../engine/errors.ts'
import { programIn } from '../../engine/inventory/called-as.mjs'
import { type Options, optionsOf } from '../../engine/play/options.ts'
import type { Read } from '../../engine/play/read-arguments.mjs'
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
  return reportErrors(surroundings, async () => {
    const { adaptToMachine } = await import('../inventory/default-inventory.ts')
    const options = await adaptToMachine(optionsOf(name, read, about), read, surroundings.stderr)
    if (about.editLoop) checkEditLoop(options)
    const { runPlaybook } = await import('./run-playbook.ts')
    if (!about.editLoop || !options.extra.watch) return runPlaybook(name, about, options, steps, surroundings)
    const { repeatOnChanges } = await import('./watch.ts')
    return repeatOnChanges(
      round => reportErrors(surroundings, () => runPlaybook(name, about, options, steps, surroundings, round)),
      text => surroundings.stderr.write(`\n${text}\n`),
    )
  })
}

function checkEditLoop(options: Options): void {
  const { app, watch } = options.extra
  if (watch && !app) throw usageError({ message: '--watch goes with --app', next: 'name the app: --app NAME --watch' })
  const other = (['limit', 'out', 'plan'] as const).find(flag => options[flag] !== undefined)
  if (app && other)
    throw usageError({ message: `--app and --${other} exclude each other`, next: 'leave out one of the two' })
  if (watch && options.pruneData)
    throw usageError({
      message: '--watch and --prune-data exclude each other',
      cause: 'saving a half-edited file would delete data',
      next: 'leave out one of the two',
    })
}

async function reportErrors(surroundings: ProgramSurroundings, work: () => Promise<ExitCode>): Promise<ExitCode> {
  try {
    return await work()
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    const [{ failureText }, { warningsText }, { jsonReporter, unbegun }] = await Promise.all([
      import('../../engine/report/failures.ts'),
      import('../../engine/report/closing.ts'),
      import('../../engine/report/json.ts'),
    ])
    const { argv, stdout, stderr, env } = surroundings
    // Also if the arguments themselves are invalid.
    if (programIn(argv).args.includes('--json')) {
      const json = jsonReporter({ stream: stdout })
      for (const warning of error.warnings) json.on({ ...warning, at: new Date().toISOString() })
      stdout.write(unbegun(error.exit, error.failure))
    }
    stderr.write(warningsText(error.warnings, stderr) + failureText(error.failure, stderr, env))
    return error.exit
  }
}
