/** How long a fault must last before it is final. timing.ts applies it. */

/** The lengths of time that the rules choose from, in seconds. */
export const patience = {
  /** A container that has run for this long has started. */
  settle: 10,
  /** For a fault with a clear sign of a mistake. */
  brief: 15,
  /** For a fault that some programs have while they start. */
  long: 60,
  /** For a program that only says that it is not ready, or says nothing. */
  silent: 120,
} as const

export interface Patience {
  /** The fault is final once it has lasted this long. Without it, waiting may always help. */
  readonly seconds?: number
  /** Its pods must also have been idle for this long: a program that is starting is busy. */
  readonly idleSeconds?: number
  /** It is final in any case once its pods have been in their state for this long. */
  readonly atMostSeconds?: number | undefined
  /** Another workload may cure it, so its `seconds` count only from when nothing else is starting. */
  readonly isCurable?: true
  /** Other pods use the capacity that its pod needs. */
  readonly needsCapacity?: true
  /** When it was first seen. By default, when its pods have started, or when the run has changed the lab. */
  readonly since?: number | undefined
  /** The last attempt that has failed. Undefined if the fault shows for as long as it lasts. */
  readonly attemptedAt?: number
}
