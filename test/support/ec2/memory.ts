import type { Clock } from '../../../providers/ec2/retry.ts'
import { child, type Element, items, keep, textOf } from './xml.ts'

interface Move {
  readonly from: string
  readonly until: number
}

const codes: Readonly<Record<string, string>> = { pending: '0', 'shutting-down': '32', stopping: '64' }

/**
 * State of the proxy that moto does not have: things that are still hidden, instances that are changing their state,
 * which moto does at once, and the users of security groups.
 */
export class Memory {
  readonly #clock: Clock
  readonly #shownAt = new Map<string, number>()
  readonly #knownAt = new Map<string, number>()
  readonly #moves = new Map<string, Move>()
  /** Security groups of each instance that has not terminated. */
  readonly #uses = new Map<string, readonly string[]>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Hides a thing from lists for `seconds`, and from other calls for `lag` more. */
  hide(id: string, seconds = 0, lag = 0): void {
    this.#shownAt.set(id, this.#clock.now() + seconds * 1000)
    this.#knownAt.set(id, this.#clock.now() + (seconds + lag) * 1000)
  }

  isUnknown(id: string): boolean {
    return (this.#knownAt.get(id) ?? 0) > this.#clock.now()
  }

  isHidden(id: string): boolean {
    return (this.#shownAt.get(id) ?? 0) > this.#clock.now()
  }

  moves(id: string, from: string, seconds: number): void {
    this.#moves.set(id, { from, until: this.#clock.now() + seconds * 1000 })
  }

  uses(instance: string, groups: readonly string[]): void {
    this.#uses.set(instance, groups)
  }

  /** Returns an instance that uses a security group and has not terminated. */
  userOf(group: string): string | undefined {
    return [...this.#uses].find(([id, groups]) => groups.includes(group) && !this.hasEnded(id))?.[0]
  }

  /** Whether an instance has terminated; until then, it blocks the deletion of what it uses. */
  hasEnded(id: string): boolean {
    return this.#stateNow(id, '') === 'terminated'
  }

  /** The instance will be terminated after this time. */
  ends(id: string, seconds: number): void {
    this.moves(id, 'shutting-down', seconds)
    const groups = this.#uses.get(id)
    this.#ended.add(id)
    if (groups) this.#uses.set(id, groups)
  }

  readonly #ended = new Set<string>()

  #stateNow(id: string, reported: string): string {
    const move = this.#moves.get(id)
    if (move && move.until > this.#clock.now()) return move.from
    return this.#ended.has(id) ? 'terminated' : reported
  }

  /** Changes a list of instances to what AWS would return now. */
  showInstances(answer: Element): void {
    const reservations = child(answer, 'reservationSet')
    for (const reservation of items(answer, 'reservationSet')) {
      keep(child(reservation, 'instancesSet'), item => !this.isHidden(textOf(item, 'instanceId')))
      for (const item of items(reservation, 'instancesSet')) this.showInstance(item)
    }
    keep(reservations, item => items(item, 'instancesSet').length > 0)
  }

  showInstance(item: Element): void {
    const state = this.#stateNow(textOf(item, 'instanceId'), textOf(item, 'instanceState', 'name'))
    const shown = child(item, 'instanceState')
    if (!shown || !(state in codes)) return
    for (const part of shown.children) part.text = part.name === 'code' ? (codes[state] ?? '') : state
    // A public address appears only when the instance is running.
    if (state === 'pending') item.children = item.children.filter(({ name }) => name !== 'ipAddress')
  }
}
