import type { Json } from '../../report/events.ts'
import type { Answer, AnyResource } from '../../resource/resource.ts'

/** The resources of one play on one target, and their state. */
export interface PrefetchedState {
  readonly wanted: readonly { readonly resource: AnyResource; readonly role: string }[]
  readonly answers: ReadonlyMap<AnyResource, Answer<Json>>
}

/** State prefetched for plays that have not begun. It is valid until the run changes anything or sets a fact. */
export class ReadAhead {
  readonly #readings = new Map<string, Promise<PrefetchedState | undefined>>()
  #isStopped = false
  /** Resolves when no read is in flight, including discarded ones. */
  settled: Promise<void> = Promise.resolve()

  /** Ignores a failure: the play reads again and reports it. */
  start(play: string, target: string, read: () => Promise<PrefetchedState>): void {
    if (this.#isStopped) return
    const key = `${play}\0${target}`
    // Of two plays with one title, either might take the resources of the other.
    const reading = this.#readings.has(key) ? Promise.resolve(undefined) : read().catch(() => undefined)
    this.#readings.set(key, reading)
    this.settled = this.settled.then(async () => void (await reading))
  }

  async take(play: string, target: string): Promise<PrefetchedState | undefined> {
    const key = `${play}\0${target}`
    const reading = await this.#readings.get(key)
    // It may have been discarded during the wait.
    return this.#readings.delete(key) ? reading : undefined
  }

  discard(): void {
    this.#readings.clear()
  }

  /** Starts no further reads. */
  stop(): void {
    this.#isStopped = true
  }

  /** Called before any change. More are likely to follow it, so the run no longer reads ahead. */
  end(): void {
    this.stop()
    this.discard()
  }
}
