// Decides which builds of a run may use this machine at the same time.
import { availableParallelism } from 'node:os'
import pLimit, { type LimitFunction } from 'p-limit'
import { type ImageContext, isBundled, isDefinedByTag } from './context.ts'

/** For a compiler or a bundler, and for the hosts of a new lab, whose memory grows meanwhile. */
const bytesPerBuild = 3 * 2 ** 30

const countSlots = (): number =>
  Math.max(1, Math.min(availableParallelism(), Math.floor(process.availableMemory() / bytesPerBuild)))

/**
 * Builds of one lane follow each other. A bundled image or a program may take all CPUs, and builds on the same base
 * images lock one store, whose layers they share.
 */
function laneOf({ folder, program, bases, tag }: ImageContext): string {
  if (program || isBundled(folder)) return 'programs'
  return [...new Set(bases.map(({ reference }) => reference))].sort().join() || tag
}

export class BuildQueue {
  readonly #countSlots: () => number
  readonly #slots = pLimit(1)
  readonly #lanes = new Map<string, LimitFunction>()
  /** Unfinished builds, by their tags. */
  readonly #pending = new Map<string, Promise<unknown>>()

  constructor(count = countSlots) {
    this.#countSlots = count
  }

  /** Calls `build` in its turn. If an equal build is under way, it comes after that one, and shares its failure. */
  async run<T>(context: ImageContext, build: () => Promise<T>): Promise<T> {
    const key = isDefinedByTag(context) ? context.tag : `${context.name}:${context.tag}`
    const equal = this.#pending.get(key)
    if (equal) return equal.then(() => this.#enqueue(context, build))
    const result = this.#enqueue(context, build)
    this.#pending.set(key, result)
    return result.finally(() => this.#pending.delete(key))
  }

  #enqueue<T>(context: ImageContext, build: () => Promise<T>): Promise<T> {
    const lane = this.#lanes.getOrInsertComputed(laneOf(context), () => pLimit(1))
    return lane(() => {
      this.#measure()
      return this.#slots(() => build().finally(() => this.#measure()))
    })
  }

  #measure(): void {
    this.#slots.concurrency = this.#countSlots()
  }
}
