import type { Json } from '../report/events.ts'
import type { Absent, Present, Probe } from './probe.ts'

/** Why a resource is not working. */
export interface Outage {
  /** `nfs-server on nfs`, `Deployment default/web`. */
  readonly part: string
  /** The rest of a sentence about the part: `is stopped`. */
  readonly state: string
  /** The hosts still work despite this outage. */
  readonly isHarmless?: true
  /** The part that contains it. If that has an outage too, this one is its consequence. */
  readonly within?: string
  /** A command and its arguments, if converging the resource would not repair it. */
  readonly next?: readonly [command: string, ...args: string[]]
}

/** Whether a resource works, as opposed to whether it is converged: a cheap probe that ignores drift. */
export interface Health<S extends Json = Json> {
  readonly probe: Probe<S>
  /** Pure. Undefined if it works. */
  findOutage(current: Present<S> | Absent, target: string): Outage | undefined
}
