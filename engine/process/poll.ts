import { setTimeout as sleep } from 'node:timers/promises'

/** The result of an attempt that is to be repeated. */
export const again: unique symbol = Symbol('again')

interface Polling {
  readonly limitSeconds: number
  readonly everySeconds: number
  /** Ends a pause, with its reason as the error. */
  readonly signal?: AbortSignal | undefined
}

/**
 * Repeats `attempt` until it returns something other than `again`. `isLate` tells it that the limit has passed: it then
 * throws its own error, or returns what it has.
 */
export async function poll<T>(
  { limitSeconds, everySeconds, signal }: Polling,
  attempt: (isLate: () => boolean) => Promise<T | typeof again>,
): Promise<T> {
  const deadline = performance.now() + limitSeconds * 1000
  for (;;) {
    const result = await attempt(() => performance.now() >= deadline)
    if (result !== again) return result
    await sleep(everySeconds * 1000, undefined, { signal })
  }
}
