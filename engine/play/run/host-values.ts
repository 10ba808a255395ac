import type { Failure, Outcome } from '../../report/events.ts'
import type { Answer, HostValue, HostValues, Ref } from '../../resource/probe.ts'
import { unknown } from '../../resource/resource.ts'
import { failureOf } from '../ending/stop.ts'

type Read = HostValues['read']

const describe = ({ message, cause }: Failure): string => (cause ? `${message}: ${cause}` : message)

/** The values that hosts read from each other: each is read once in a play, however many hosts use it. */
export class SharedValues implements HostValues {
  readonly #read: Read
  readonly #cache = new Map<string, { readonly value: HostValue; readonly answer: Promise<Answer<string>> }>()
  readonly #pending = new Map<string, readonly Ref[]>()
  readonly #changedHosts = new Set<string>()
  #pendingInThisPlay: (readonly [host: string, resource: Ref])[] = []

  constructor(read: Read) {
    this.#read = value => read(value).catch(error => unknown(describe(failureOf(error))))
  }

  /** Clears the cache, because earlier plays may have changed any value. */
  beginPlay(): void {
    this.#cache.clear()
    this.#changedHosts.clear()
    for (const [host, resource] of this.#pendingInThisPlay) this.#pending.set(host, [...this.pendingOn(host), resource])
    this.#pendingInThisPlay = []
  }

  /** In check mode, a resource that would change or is unknown counts as pending from the next play on. */
  record(host: string, { kind, id }: Ref, outcome: Outcome): void {
    if (outcome === 'changed') this.#changedHosts.add(host)
    if (outcome === 'would-change' || outcome === 'unknown') this.#pendingInThisPlay.push([host, { kind, id }])
  }

  pendingOn(host: string): readonly Ref[] {
    return this.#pending.get(host) ?? []
  }

  read(value: HostValue): Promise<Answer<string>> {
    const key = `${value.host}\0${value.script}`
    const entry = this.#cache.get(key) ?? { value, answer: this.#read(value) }
    this.#cache.set(key, entry)
    return entry.answer
  }

  /** Reads the values of the hosts that this play has changed once more, and returns those that differ now. */
  async findOutdated(): Promise<readonly HostValue[]> {
    const candidates = [...this.#cache.values()].filter(({ value }) => this.#changedHosts.has(value.host))
    const outdated = candidates.map(async ({ value, answer }) => {
      const [used, now] = await Promise.all([answer, this.#read(value)])
      return used.is === 'present' && now.is === 'present' && used.state !== now.state ? [value] : []
    })
    return (await Promise.all(outdated)).flat()
  }
}
