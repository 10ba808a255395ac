import type { Options } from '../../engine/play/arguments/options.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import type * as Vocabulary from './vocabulary.ts'

/**
 * Steps that a playbook performs, in order. Its own roles are made with `defineRole` and `resources`; roles in
 * TypeScript are imported inside this function, where the TypeScript loader is available. Loading them adds a second.
 */
export type Steps = (words: typeof Vocabulary, options: Options) => readonly Step[] | Promise<readonly Step[]>

/** What `playbook` accepts: its lists may be nested, and `condition && step` may be false. */
export type StepsAsWritten = (...args: Parameters<Steps>) => StepList | Promise<StepList>
type StepList = readonly (Step | StepList | false | undefined)[]
