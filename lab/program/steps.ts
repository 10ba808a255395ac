// What a user's playbook gives to `playbook`.

import type { Options, OptionsFor } from '../../engine/play/arguments/options.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import type { Changes } from './lab-plays.ts'
import type { groupStages, StepList } from './stages.ts'
import type * as Vocabulary from './vocabulary.ts'

/** The help and flags of a playbook. */
export interface About extends OptionsFor {
  /** The playbook only reads, and takes no lock. */
  readonly readOnly?: boolean
}

export type Words = typeof Vocabulary & {
  /** The stages between the plays of `up`, in six groups. */
  readonly phases: ReturnType<typeof groupStages>
  /** For `labPlays`; it may change in any release. */
  readonly internal: { labPlays(words: Words, changes?: Changes): readonly Step[] }
}

/** Returns the steps that a playbook performs, in order. Its own roles are made with `defineRole` and `resources`. */
export type Steps = (words: Words, options: Options) => StepList | Promise<StepList>
