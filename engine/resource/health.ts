import type { Json } from '../report/events.ts'
import type { Absent, Present, Probe } from './probe.ts'

/** Why a resource is not working. */
export interface Outage {
  /** `nfs-server on nfs`, `Deployment default/web`. */
  readonly part: string
  /** Completes a sentence that starts with `part`: `is stopped`. */
  readonly state: string
  /** The hosts still work despite this outage. */
  readonly isHarmless?: true
  /** The parent of `part`. If the parent is down too, this outage is only a consequence. */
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
