import type { Options, OptionsFor } from '../../engine/play/arguments/options.ts'
import type { RunTraits } from '../../engine/play/context.ts'

/** Description of a playbook and of what it may do. */
export interface About extends OptionsFor {
  /** Reads only: takes no lock, and always runs in check mode. */
  readonly readOnly?: boolean
  /** A flag that lets a read-only playbook change the lab; the run then takes the lock. */
  readonly actsWith?: string
  /** Whether what a read-only playbook passes to another program may change the lab. It still takes no lock. */
  readonly passesChange?: (rest: readonly string[]) => boolean
  /** Whether a call with these arguments only reads, and so takes no lock. */
  readonly isReadOnlyWith?: (args: Readonly<Record<string, string | undefined>>) => boolean
  /**
   * Output of a playbook that always runs in check mode. `drift` reports differences and what could not be checked;
   * `findings` reports checks and failures only.
   */
  readonly tells?: 'drift' | 'findings'
  /** Seconds to retry an unreachable host; 30 by default. One attempt times out after 10 s. */
  readonly patienceSeconds?: number
  /** The playbook's `--app` and `--watch` flags work as in `up`. */
  readonly editLoop?: boolean
  /** The playbook's `--orphans` flag works as in `down`. */
  readonly removesOrphans?: boolean
  /** Leaves the terminal to the program that it runs; only failures are printed. */
  readonly quiet?: boolean
}

/** Whether this run may change the lab, and so takes its lock. */
export const mayChangeLab = ({ readOnly, actsWith, isReadOnlyWith }: About, { extra, args }: Options): boolean =>
  !(readOnly || isReadOnlyWith?.(args)) || (actsWith !== undefined && extra[actsWith] === true)

/**
 * What a command of commands.mjs does. A user's playbook with the name of a command has its traits, and every playbook
 * that creates hosts has `buildsLab`.
 */
export interface Traits extends RunTraits {
  readonly removesLab?: boolean
  /** The command must stay fast, and work without the apps' files. */
  readonly ignoresApps?: boolean
  /** The command works from the saved state if the cloud does not answer at once. */
  readonly waitsForNoCloud?: boolean
  /** Without an inventory, it chooses the one that `up --check` would. */
  readonly choosesAsUp?: boolean
  /** The command that finishes an interrupted run, if the original command must not be repeated. */
  readonly completedBy?: string
}
