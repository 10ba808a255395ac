// Waiting for a condition. To repeat a failed action instead, use p-retry.
import { setTimeout as sleep } from 'node:timers/promises'

/** Tests replace the timer, so that they need not wait. */
export interface Timer {
  /** Milliseconds on a monotonic clock. */
  monotonic(): number
  sleep(milliseconds: number, signal?: AbortSignal): Promise<void>
}

export const realTimer: Timer = {
  monotonic: () => performance.now(),
  sleep: (milliseconds, signal) => sleep(milliseconds, undefined, { signal }),
}

class NotYet<S> {
  readonly #state: S
  constructor(state: S) {
    this.#state = state
  }
  get state(): S {
    return this.#state
  }
}

/** The result of an attempt that is to be repeated. `state` is what it found, such as the part that is missing. */
export const notYet = <S = undefined>(state?: S): NotYet<S> => new NotYet(state as S)

interface Round {
  /** From 0. */
  readonly index: number
  /** Since the wait began. */
  readonly seconds: number
  readonly attemptSeconds: number
}

export interface Polling<S> {
  readonly limitSeconds: number
  /** The pause after an attempt. */
  readonly everySeconds: number | ((round: Round) => number)
  /** Ends the wait with an AbortError. An attempt that is running is finished first. */
  readonly signal?: AbortSignal | undefined
  /** Reports progress before each pause. */
  readonly onWait?: (state: S, seconds: number) => void
  /** Like `onWait`, but only if the state differs from the one before. */
  readonly onChange?: (state: S) => void
  readonly timer?: Timer
}

/** A pause that grows from `first` to `longest` seconds. */
export const backoff =
  (first: number, longest: number, factor = 1.5) =>
  ({ index }: Round): number =>
    Math.min(first * factor ** index, longest)

type Attempt<T, S> = (secondsLeft: number) => Promise<T | NotYet<S>>
type TimeoutError<S> = { readonly timeoutError: (state: S) => unknown }

/**
 * Repeats `attempt` until it returns something other than `notYet`. The last attempt is made when the limit is
 * reached. After it, this throws `timeoutError`, or without that option returns the last state.
 */
export function pollUntil<T, S>(polling: Polling<S> & TimeoutError<S>, attempt: Attempt<T, S>): Promise<T>
export function pollUntil<T, S>(polling: Polling<S>, attempt: Attempt<T, S>): Promise<T | S>
export async function pollUntil<T, S>(polling: Polling<S> & Partial<TimeoutError<S>>, attempt: Attempt<T, S>) {
  const { limitSeconds, everySeconds, signal, onWait, onChange, timeoutError, timer = realTimer } = polling
  const began = timer.monotonic()
  const elapsed = () => (timer.monotonic() - began) / 1000
  let previous: NotYet<S> | undefined
  for (let index = 0; ; index++) {
    const started = elapsed()
    const result = await attempt(Math.max(0, limitSeconds - started))
    if (!(result instanceof NotYet)) return result
    const { state } = result
    const seconds = elapsed()
    if (seconds >= limitSeconds) {
      if (timeoutError) throw await timeoutError(state)
      return state
    }
    onWait?.(state, seconds)
    if (!previous || previous.state !== state) onChange?.(state)
    previous = result
    const round = { index, seconds, attemptSeconds: seconds - started }
    const pause = typeof everySeconds === 'number' ? everySeconds : everySeconds(round)
    await timer.sleep(Math.ceil(Math.min(pause, limitSeconds - seconds) * 1000), signal)
  }
}
