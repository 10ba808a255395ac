// Runs a command or a user's playbook whose arguments have been read. What a run needs is loaded only if there is one,
// so that a mistyped flag is reported quickly.
import { AndamioError, type ExitCode } from '../../engine/errors.ts'
import { programIn } from '../../engine/inventory/called-as.mjs'
import { type Options, type OptionsFor, optionsOf } from '../../engine/play/arguments/options.ts'
import type { Read } from '../../engine/play/arguments/read-arguments.mjs'
import { toFileSystemError } from '../../engine/play/ending/stop.ts'
import { checkSource } from '../../engine/state/source-encoding.ts'
import type { Call, Mode, ProgramEnvironment } from '../commands/command.ts'
import type { Purpose } from '../inventory/default-inventory.ts'
import { loadCommand } from './commands.mjs'
import type { StepsOfRun } from './load-lab.ts'
import type { About, Steps } from './steps.ts'

/** Returns the exit status. */
export async function runCommand(name: string, read: Read, io: ProgramEnvironment): Promise<number> {
  const command = await loadCommand(name)
  return reportErrors(() => command.run(createCall(name, command, read, io)), io, printsEvents(command, io))
}

/** Returns the exit status. */
export const runOwnPlaybook = (
  name: string,
  about: About,
  read: Read,
  steps: Steps,
  io: ProgramEnvironment,
): Promise<ExitCode> =>
  reportErrors(
    async () => {
      checkSource(programIn(io.argv).file)
      return createCall(name, about, read, io).onLab({ ...about, recap: true }, (lab: Parameters<StepsOfRun>[0]) =>
        lab.stepsOfPlaybook(steps),
      )
    },
    io,
    printsEvents(about, io),
  )

/** Throws a usage error if the arguments are invalid. */
export function createCall(name: string, about: OptionsFor, read: Read, io: ProgramEnvironment) {
  const given = optionsOf(name, read, about)
  async function selectLab(purpose: Purpose): Promise<Options> {
    const { applyDefaultInventory } = await import('../inventory/default-inventory.ts')
    return applyDefaultInventory(given, read, io.stderr, purpose)
  }
  function onLab(mode: Mode, steps: StepsOfRun, overrides: Partial<Pick<Call, 'options' | 'io'>> = {}) {
    async function run(): Promise<ExitCode> {
      const changesLab = mode.passesChange || (!mode.readOnly && !given.check)
      const options =
        overrides.options ?? (await selectLab({ ...mode, checksAll: mode.report === 'findings', changesLab }))
      const { runPlaybook } = await import('./run-playbook.ts')
      return runPlaybook({ name, about, mode, options, io: overrides.io ?? io }, steps)
    }
    return overrides.io ? reportErrors(run, overrides.io) : reportErrors(run, io, printsEvents(about, io))
  }
  return { options: given, flags: 'values' in read ? Object.keys(read.values) : [], io, selectLab, onLab }
}

/** Read from argv, so that --json works even if the arguments are invalid. */
const printsEvents = ({ uses }: OptionsFor, { argv }: ProgramEnvironment): boolean =>
  (uses?.includes('json') ?? true) && programIn(argv).args.includes('--json')

/** Returns the status of `work`. On an error, prints it (with `isJson`, also as events) and returns its exit code. */
export async function reportErrors<Status>(
  work: () => Promise<Status>,
  { stdout, stderr, env }: ProgramEnvironment,
  isJson = false,
): Promise<Status | ExitCode> {
  try {
    return await work()
  } catch (thrown) {
    const error = toFileSystemError(thrown) ?? thrown
    if (!(error instanceof AndamioError)) throw error
    const [{ failureText }, { warningsText }, { jsonReporter, startupFailureJson }] = await Promise.all([
      import('../../engine/report/failures.ts'),
      import('../../engine/report/run-summary.ts'),
      import('../../engine/report/json.ts'),
    ])
    if (isJson) {
      const json = jsonReporter({ stream: stdout })
      for (const warning of error.warnings) json.on({ ...warning, at: new Date().toISOString() })
      stdout.write(startupFailureJson(error.exit, error.failure))
    }
    stderr.write(warningsText(error.warnings, stderr) + failureText(error.failure, stderr, env))
    return error.exit
  }
}
