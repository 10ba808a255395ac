import { placeholder, refusePlaceholders } from '../shell/placeholder.ts'

/**
 * A value that is not known before something is created: an address, a key. `--check` shows it as "known after create";
 * it must be known before anything is applied.
 */
export class Late<T> {
  /** Description for messages: `address of nfs`. */
  readonly what: string
  readonly #read: () => T | undefined

  constructor(what: string, read: () => T | undefined) {
    this.what = what
    this.#read = read
  }

  get value(): T | undefined {
    return this.#read()
  }

  /** Returns the value. Throws if it is not known yet, which is a bug. */
  now(): T {
    const value = this.#read()
    if (value === undefined) throw new Error(`${this.what} was used before it was known`)
    return value
  }

  map<U>(make: (value: T) => U): Late<U> {
    return new Late(this.what, () => {
      const value = this.#read()
      const made = value === undefined ? undefined : make(value)
      if (typeof made === 'string') refusePlaceholders(made)
      return made
    })
  }

  toString(): string {
    return placeholder(`[late: ${this.what}]`, `a late value (${this.what})`)
  }

  toJSON(): string {
    return this.toString()
  }

  static all<T>(what: string, parts: readonly Late<T>[]): Late<readonly T[]> {
    return new Late(what, () => {
      const values = parts.map(part => part.value)
      return values.every(value => value !== undefined) ? (values as T[]) : undefined
    })
  }
}

/** Known now, or a late value. */
export type Eventual<T> = T | Late<T>

export function known<T>(eventual: Eventual<T>): T | undefined {
  return eventual instanceof Late ? eventual.value : eventual
}
