import { setMaxListeners } from 'node:events'
import { AndamioError } from '../../engine/errors.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { type CallName, type Ec2Api, withSignal } from './api.ts'
import { type Clock, EndpointDownError, hasResponse, mayHaveRun, withRetries } from './retry.ts'
import { serviceError } from './service-error.ts'

/** The timeout of one attempt, including the credentials and the body of the response. The AWS CLI has the same. */
const responseSeconds = 60
/** The timeout of the last attempt, which starts at the limit of the retries. */
const shortestResponseSeconds = 5
/** After an interrupt, a response may still say what was created. */
const graceMilliseconds = 1500
/** After one call has waited in vain, the others of the run do not wait again. A daemon tries again later. */
const downMilliseconds = 60_000

interface RequestOptions {
  readonly region: string
  readonly clock: Clock
  readonly signal?: AbortSignal | undefined
  /** For the advice of errors. */
  readonly inventory?: LabHosts
  hasInstances?(): boolean
  open(region: string): Ec2Api
  /** Reports each retry with its reason. */
  onRetry(what: string, limitSeconds: number, detail: string): void
}

interface CallOptions {
  readonly once: boolean
  readonly isReadOnly: boolean
  readonly notFoundCodes: RegExp | undefined
}

/** Sends the EC2 calls of one run: each attempt has a timeout, and ends soon after an interrupt. */
export class Requests {
  readonly #options: RequestOptions
  #api: Ec2Api | undefined
  /** The endpoint exists and was reached, so a network error is a loss of the network. */
  #hasAnswered = false
  #down: { readonly error: EndpointDownError; readonly until: number } | undefined
  /** A request was still unanswered at the end of its grace period. */
  #wasCutOff = false

  constructor(options: RequestOptions) {
    this.#options = options
    // Every request that is under way listens to it.
    if (options.signal) setMaxListeners(0, options.signal)
  }

  /** Sends a call, with retries (see `withRetries`). Throws a `ServiceError` if EC2 refuses it. */
  async send<T>(name: CallName, send: (api: Ec2Api) => Promise<T>, call: CallOptions): Promise<T> {
    const { clock, region, signal, onRetry, open, inventory, hasInstances } = this.#options
    this.#api ??= open(region)
    const api = this.#api
    let hasLostResponse = false
    const attempt = async (secondsLeft: number): Promise<T> => {
      const seconds = Math.min(responseSeconds, Math.max(Math.ceil(secondsLeft), shortestResponseSeconds))
      try {
        return await this.#attempt(seconds, abort => send(withSignal(api, abort)))
      } catch (error) {
        hasLostResponse ||= mayHaveRun(error)
        throw error
      }
    }
    const hasAnswered = () => this.#hasAnswered
    try {
      return await withRetries(name, attempt, { ...call, clock, region, signal, onRetry, hasAnswered })
    } catch (error) {
      if (error instanceof EndpointDownError && error !== this.#down?.error)
        this.#down = { error, until: clock.monotonic() + downMilliseconds }
      if (error instanceof AndamioError || signal?.aborted) throw error
      throw serviceError(error, name, region, { hasLostResponse, inventory, hasInstances: hasInstances?.() })
    }
  }

  async #attempt<T>(seconds: number, send: (abort: AbortSignal) => Promise<T>): Promise<T> {
    const { clock, signal } = this.#options
    if (this.#wasCutOff) signal?.throwIfAborted()
    if (this.#down && clock.monotonic() < this.#down.until) throw this.#down.error
    const request = new AbortController()
    const timeout = () =>
      request.abort(Object.assign(new Error(`no response within ${seconds} s`), { name: 'TimeoutError' }))
    const cutOff = () => {
      this.#wasCutOff = true
      request.abort(signal?.reason)
    }
    const timers = [clock.after(seconds * 1000, timeout)]
    const startGrace = () => void timers.push(clock.after(graceMilliseconds, cutOff))
    if (signal?.aborted) startGrace()
    else signal?.addEventListener('abort', startGrace)
    try {
      const response = await send(request.signal)
      this.#hasAnswered = true
      return response
    } catch (error) {
      this.#hasAnswered ||= hasResponse(error)
      throw error
    } finally {
      signal?.removeEventListener('abort', startGrace)
      for (const cancel of timers) cancel()
    }
  }
}
