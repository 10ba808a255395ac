import type { Failure, Outcome } from '../report/events.ts'
import type { Answer, HostValue, HostValues, Ref } from '../resource/probe.ts'
import { unknown } from '../resource/resource.ts'
import { failureOf } from './stop.ts'

type Read = HostValues['read']

const describe = ({ message, cause }: Failure): string => (cause ? `${message}: ${cause}` : message)

/** The values that hosts read from each other: each is read once in a play, however many hosts use it. */
export class SharedValues implements HostValues {
  readonly #read: Read
  readonly #readings = new Map<string, { readonly value: HostValue; readonly answer: Promise<Answer<string>> }>()
  readonly #pending = new Map<string, readonly Ref[]>()
  readonly #changedHosts = new Set<string>()
  #ofThisPlay: (readonly [host: string, resource: Ref])[] = []

  constructor(read: Read) {
    this.#read = value => read(value).catch(error => unknown(describe(failureOf(error))))
  }

  /** The plays so far may have changed every value. */
  beginPlay(): void {
    this.#readings.clear()
    this.#changedHosts.clear()
    for (const [host, resource] of this.#ofThisPlay) this.#pending.set(host, [...this.pendingOn(host), resource])
    this.#ofThisPlay = []
  }

  /** What check mode has found to change, or cannot know, is pending from the next play on. */
  record(host: string, { kind, id }: Ref, outcome: Outcome): void {
    if (outcome === 'changed') this.#changedHosts.add(host)
    if (outcome === 'would-change' || outcome === 'unknown') this.#ofThisPlay.push([host, { kind, id }])
  }

  pendingOn(host: string): readonly Ref[] {
    return this.#pending.get(host) ?? []
  }

  read(value: HostValue): Promise<Answer<string>> {
    const key = `${value.host}\0${value.script}`
    const reading = this.#readings.get(key) ?? { value, answer: this.#read(value) }
    this.#readings.set(key, reading)
    return reading.answer
  }

  /** Reads the values of the hosts that this play has changed once more, and returns those that differ now. */
  async findOutdated(): Promise<readonly HostValue[]> {
    const suspects = [...this.#readings.values()].filter(({ value }) => this.#changedHosts.has(value.host))
    const outdated = suspects.map(async ({ value, answer }) => {
      const [used, now] = await Promise.all([answer, this.#read(value)])
      return used.is === 'present' && now.is === 'present' && used.state !== now.state ? [value] : []
    })
    return (await Promise.all(outdated)).flat()
  }
}
