import type { Answer, HostValues, Ref } from '../resource/probe.ts'
import { unknown } from '../resource/resource.ts'
import { failureOf } from './stop.ts'

type Read = HostValues['read']

/** The values that hosts read from each other: each is read once in a play, however many hosts use it. */
export class SharedValues implements HostValues {
  readonly #read: Read
  readonly #answers = new Map<string, Promise<Answer<string>>>()
  readonly #pending = new Map<string, readonly Ref[]>()
  #ofThisPlay: (readonly [host: string, resource: Ref])[] = []

  constructor(read: Read) {
    this.#read = read
  }

  /** The plays so far may have changed every value. */
  beginPlay(): void {
    this.#answers.clear()
    for (const [host, resource] of this.#ofThisPlay) this.#pending.set(host, [...this.pendingOn(host), resource])
    this.#ofThisPlay = []
  }

  /** Records what check mode has found to change, or cannot know. It counts from the next play on. */
  expectChange(host: string, { kind, id }: Ref): void {
    this.#ofThisPlay.push([host, { kind, id }])
  }

  pendingOn(host: string): readonly Ref[] {
    return this.#pending.get(host) ?? []
  }

  read(host: string, script: string, timeoutSeconds: number): Promise<Answer<string>> {
    const key = `${host}\0${script}`
    const answer =
      this.#answers.get(key) ??
      this.#read(host, script, timeoutSeconds).catch(error => unknown(failureOf(error).message))
    this.#answers.set(key, answer)
    return answer
  }
}
