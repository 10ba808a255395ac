import type { Clock } from '../../../providers/ec2/retry.ts'
import { type ErrorResponse, errorResponse } from '../../../providers/ec2/testing/error-responses.ts'
import type { Machines } from './machines.ts'

/** Faults of AWS that moto does not have; queried for each call. */
export interface Faults {
  readonly clock: Clock
  /** Whether this call is refused because of too many requests. */
  throttled?(action: string): boolean
  /** Whether this call gets no answer: its request is lost, or it is carried out and its response is lost. */
  stalls?(action: string, request: URLSearchParams): 'request' | 'response' | undefined
  /** Called once a call has stalled. */
  stalled?(): unknown
  /** Seconds until something new appears in lists. */
  hiddenSeconds?(): number
  /** Seconds after that until all other calls know it. */
  lagSeconds?(): number
  /** Whether instances are listed without their public addresses. */
  hidesPublicAddresses?(): boolean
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

/** Refusals of a new account: the free plan, whose types all have two vCPUs, and a quota of five. */
export function newAccount(): NonNullable<Faults['refuses']> {
  const tokens = new Set<string | null>()
  return (action, request) => {
    const refusal = freePlan(action, request)
    if (refusal || action !== 'RunInstances' || request.has('DryRun')) return refusal
    const token = request.get('ClientToken')
    if (!tokens.has(token) && 2 * (tokens.size + 1) > 5) return errorResponse('VcpuLimitExceeded')
    tokens.add(token)
    return undefined
  }
}

/** A clock on which five minutes pass at once: a sleep advances it. */
export class VirtualClock implements Clock {
  #now = Date.parse('2026-11-21T12:00:00Z')
  #stalled = 0
  readonly #timers = new Set<{ readonly at: number; expire(): void }>()

  now(): number {
    return this.#now
  }

  monotonic(): number {
    return this.now()
  }

  /** Sleeps do not expire a timer: they take no real time, and the requests of other hosts do. */
  after(milliseconds: number, expire: () => void): () => void {
    const timer = { at: this.#now + milliseconds, expire }
    this.#timers.add(timer)
    return () => {
      this.#timers.delete(timer)
      this.#expireIfAllStalled()
    }
  }

  /** Counts a request that gets no answer. Its timer expires when no other request is under way. */
  recordStall(): void {
    this.#stalled += 1
    this.#expireIfAllStalled()
  }

  #expireIfAllStalled(): void {
    if (this.#stalled === 0 || this.#stalled < this.#timers.size) return
    this.#stalled = 0
    void this.expireTimers()
  }

  /** Lets time pass until each timer that runs now has expired or was cancelled. */
  async expireTimers(): Promise<void> {
    for (const timer of [...this.#timers].sort((one, other) => one.at - other.at)) {
      if (!this.#timers.delete(timer)) continue
      this.#now = Math.max(this.#now, timer.at)
      timer.expire()
      await this.sleep(0)
    }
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
