import type { OptionsFor } from '../../engine/play/options.ts'
import type { RunTraits } from '../../engine/play/run-parts.ts'

/** Description of a playbook and of what it may do. */
export interface About extends OptionsFor {
  /** Reads only: takes no lock, and always runs in check mode. */
  readonly readOnly?: boolean
  /** The playbook's own flag with which it also changes things, and then takes the lock. */
  readonly actsWith?: string
  /**
   * Output of a playbook that always runs in check mode. `drift` reports differences and what could not be checked;
   * `findings` reports checks and failures only.
   */
  readonly tells?: 'drift' | 'findings'
  /** Seconds to retry an unreachable host; 30 by default. One attempt times out after 10 s. */
  readonly patienceSeconds?: number
  /** Its own flags `--app` and `--watch` mean what they do for `up`. */
  readonly editLoop?: boolean
  /** Its own flag `--orphans` means what it does for `down`. */
  readonly removesOrphans?: boolean
  /** Leaves the terminal to the program that it runs; only failures are printed. */
  readonly quiet?: boolean
}

/**
 * What a command of commands.mjs does. A user's playbook with the name of a command has its traits, and every playbook
 * that creates hosts has `buildsLab`.
 */
export interface Traits extends RunTraits {
  readonly removesLab?: boolean
  /** It must stay quick, and work without the files of the apps. */
  readonly ignoresApps?: boolean
  /** The command that finishes an interrupted run, if that must not be repeated. */
  readonly completedBy?: string
}
