// The one shape of a command. Each folder beside this file has a command.mjs with its flags, its help and `run`. That
// file is plain JavaScript, so `--help` loads no TypeScript, and `run` imports the command's work when it is called.
import type { ExitCode } from '../../engine/errors.ts'
import type { Options, OptionsFor } from '../../engine/play/arguments/options.ts'
import type { PlaybookContext } from '../../engine/play/playbook.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import type { Provider, ProviderContext } from '../../engine/provider/provider.ts'
import type { ReporterEnvironment } from '../../engine/report/reporters.ts'
import type { Deployment } from '../apps/deploy/deployment.ts'
import type { Recover } from '../identity/locate.ts'
import type { Purpose } from '../inventory/default-inventory.ts'
import type { RestoreSteps } from './backup/restore.ts'
import type { WatchRound } from './up/watch.ts'

export interface Command extends Omit<OptionsFor, 'summary'> {
  /** Printed after the summary in `--help`. */
  readonly details?: string
  /** Returns the exit status. The arguments are valid. */
  run(call: Call): Promise<number>
  /** Called when the process ends, also after an invalid argument or a crash. */
  onExit?(status: number): void
}

/** What a command is given. */
export interface Call {
  readonly options: Options
  /** The names of the flags that were typed, in camel case. */
  readonly flags: readonly string[]
  readonly io: ProgramEnvironment
  /** Returns the options with their inventory: the named one, or the default of this terminal, folder or machine. */
  selectLab(purpose: Purpose): Promise<Options>
  /** Loads the lab, performs the steps, and reports any error. `options` are those of `selectLab`, if it was called. */
  onLab(
    mode: Mode,
    steps: (lab: LabContext) => readonly Step[] | Promise<readonly Step[]>,
    overrides?: Partial<Pick<Call, 'options' | 'io'>>,
  ): Promise<ExitCode>
}

/** How a program was called, and where its output goes: usually a process. */
export interface ProgramEnvironment extends ReporterEnvironment {
  readonly argv: readonly string[]
  /** In place of those that the options select. */
  readonly reporters?: PlaybookContext['reporters']
}

export interface LabContext {
  readonly options: Options
  readonly deployment: Deployment
  /** Selects the steps of a job from the lab's playbook: the inventory's, or playbooks/up.mjs. */
  stepsFor(job: Job): Promise<readonly Step[]>
}

/**
 * `build` takes every step. `survey` leaves out those that run on this machine, and `health` also tolerates a role that
 * cannot be loaded. `app` deploys one app on a running lab, and `watch` does so in one round of `--watch`. A restore
 * adds its own steps.
 */
export type Job = 'build' | 'survey' | 'health' | 'app' | 'watch' | RestoreSteps

/** How a run treats the lab, and what it prints. */
export interface Mode {
  /** The run takes no lock. */
  readonly readOnly?: boolean
  /** The run only reads, but what it passes to another program may change the lab. */
  readonly passesChange?: boolean
  /** The run builds the lab, also if it creates no host. It plans the later losses before it asks about the first. */
  readonly buildsLab?: boolean
  /** Implies check mode. `drift` reports differences and unknowns; `findings` reports only checks and failures. */
  readonly report?: 'drift' | 'findings'
  /** Leaves the terminal to the program that it runs; only failures are printed. */
  readonly quiet?: boolean
  /** Prints `PLAY RECAP`, as every run does that builds the lab. */
  readonly recap?: boolean
  /** The run must stay fast, and work without the apps' files. */
  readonly ignoresApps?: boolean
  /** Seconds to retry an unreachable host; 30 by default. One attempt times out after 10 s. */
  readonly patienceSeconds?: number
  /** The command that finishes an interrupted run, if the same command must not be repeated. */
  readonly completedBy?: string
  /** The only app that the run builds, applies and prunes. */
  readonly app?: string | undefined
  readonly round?: WatchRound
  /** The lab gets this release's parts and images. */
  readonly isUpdate?: boolean
  readonly recover?: Recover
  readonly wrapProvider?: (provider: Provider, lab: ProviderContext['lab']) => Provider
}
