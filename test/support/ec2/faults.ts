import type { Clock } from '../../../providers/ec2/retry.ts'
import { type ErrorResponse, errorResponse } from '../../../providers/ec2/testing/error-responses.ts'
import type { Machines } from './machines.ts'

/** Faults of AWS that moto does not have; queried for each call. */
export interface Faults {
  readonly clock: Clock
  /** Whether this call is refused because of too many requests. */
  throttled?(action: string): boolean
  /** Seconds until something new appears in lists. */
  hiddenSeconds?(): number
  /** Seconds after that until all other calls know it. */
  lagSeconds?(): number
  /** Whether there is no capacity for such an instance. */
  noRoom?(type: string, zone: string): boolean
  /** Boots real hosts as instances. */
  readonly machines?: Machines
  /** Called before the answer to a request that may have changed something. */
  changed?(): Promise<void>
  /** Seconds that an instance takes to start, to stop, to terminate. */
  readonly moveSeconds?: number
  /** Refuses a call with another error of EC2. */
  refuses?(action: string, request: URLSearchParams): ErrorResponse | undefined
}

/** "Track your Free Tier usage for Amazon EC2" in the user guide, for accounts created since 15 July 2025. */
const freeTypes = ['t3.micro', 't3.small', 't4g.micro', 't4g.small', 'c7i-flex.large', 'm7i-flex.large']

/** Refusals of an account on AWS's free plan. */
export const freePlan = (action: string, request: URLSearchParams): ErrorResponse | undefined =>
  action === 'RunInstances' && !freeTypes.includes(request.get('InstanceType') ?? '')
    ? errorResponse('InvalidParameterCombination')
    : undefined

/** A clock on which five minutes pass at once: a sleep advances it. */
export class VirtualClock implements Clock {
  #now = Date.parse('2026-11-21T12:00:00Z')

  now(): number {
    return this.#now
  }

  monotonic(): number {
    return this.now()
  }

  async sleep(milliseconds: number, signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted()
    const then = this.#now + milliseconds
    // Let concurrent work continue first.
    await new Promise<void>(resolve => {
      setImmediate(resolve)
    })
    signal?.throwIfAborted()
    this.#now = Math.max(this.#now, then)
  }
}
