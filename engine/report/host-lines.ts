import { describeChanges } from './changes.ts'
import type { Change, HostLost, HostReady, Outcome, ResourceEnd, Wait } from './events.ts'
import type { Style } from './layout.ts'
import { placeIn } from './tally.ts'
import { duration, oneLine, withoutName } from './text.ts'

/** The permanent part of a host's event: a line, and what follows it. */
export interface HostLine extends Foldable {
  /** First word of the line: `changed`. */
  readonly word: string
  readonly paint: (text: string) => string
  readonly what: string
  readonly details: readonly string[]
  readonly seconds: number
  /** Changes of the resource `id`, for their diffs. */
  readonly changes: readonly Change[]
  readonly id: string
  /** Output of a user's command. */
  readonly output: string
}

const wordOf: Record<Outcome, string> = {
  ok: 'ok',
  assumed: 'assumed',
  changed: 'changed',
  'would-change': 'would change',
  unknown: 'unknown',
  failed: 'failed',
}

const isOk = (outcome: Outcome): boolean => outcome === 'ok' || outcome === 'assumed'

type Paint = HostLine['paint']
type Rest = Partial<Pick<HostLine, 'details' | 'seconds' | 'changes' | 'id' | 'output'>>

function lineBuilder(event: { readonly host: string; readonly at: string }, word: string, paint: Paint, what: string) {
  return ({ details: every = [], seconds = 0, changes = [], id = '', output = '' }: Rest = {}): HostLine => {
    const { host } = event
    const details = every.filter(detail => detail !== '')
    const texts = changes.map(change => `${change.text ?? ''}\0${change.noText ?? ''}`)
    const key = [word, what, ...details, ...texts].map(text => withoutName(text, host)).join('\0\0')
    return { host, at: Date.parse(event.at), key, word, paint, what, details, seconds, changes, id, output }
  }
}

/** Returns undefined for events without a line: a host that answered at once, a resource that is ok. */
export function hostLineOf(
  event: ResourceEnd | HostReady | HostLost | Wait,
  style: Style,
  { verbose }: { readonly verbose: boolean },
): HostLine | undefined {
  switch (event.type) {
    case 'host.ready': {
      const after = event.seconds >= 1 ? ` after ${duration(event.seconds)}` : ''
      return verbose || after ? lineBuilder(event, 'connected', style.dim, `${event.address}${after}`)() : undefined
    }
    case 'host.unreachable':
      return lineBuilder(event, 'unreachable', style.bad, oneLine(event.failure.message))()
    case 'wait':
      return lineBuilder(
        event,
        'waiting',
        style.dim,
        `for ${oneLine(event.what)}, at most ${duration(event.limitSeconds)}`,
      )()
    case 'resource.end':
      return isOk(event.outcome) && !verbose ? undefined : resourceLine(event, style)
  }
}

function resourceLine(event: ResourceEnd, style: Style): HostLine {
  const { outcome, changes, id, output = '' } = event
  const start = lineBuilder(event, wordOf[outcome], text => style.outcome(outcome, text), placeIn(event))
  if (isOk(outcome)) return start()
  const details = [
    event.failure ? oneLine(event.failure.message) : '',
    event.why ? oneLine(event.why) : '',
    ...describeChanges(
      changes.filter(({ deletes }) => !deletes),
      outcome,
      style.arrow,
    ),
    event.by ? `by ${oneLine(event.by)}` : '',
  ]
  return start({ details, changes, id, seconds: event.seconds, output })
}

/** `4.1 s`, `4.1 s to 22 s`: range of the times of a group. Empty below a second. */
export function formatTimes(group: readonly HostLine[]): string {
  const seconds = group.map(each => each.seconds).sort((a, b) => a - b)
  const [least = 0, most = 0] = [seconds[0], seconds.at(-1)]
  if (most < 1) return ''
  const [from, to] = [duration(least), duration(most)]
  return from === to ? to : `${from} to ${to}`
}

/** An event of one host. Events of several hosts with the same key become one line. */
export interface Foldable {
  readonly host: string
  readonly key: string
  /** Milliseconds since the epoch. */
  readonly at: number
}

interface Takeable {
  /** Hosts that may still report the same event; once all have, the line is printed without waiting. */
  readonly everyone: readonly string[]
  /** Events up to this time have waited long enough. Milliseconds since the epoch. */
  readonly until: number
}

/**
 * Buffers host events until it is known which hosts report the same one. The result keeps each host's order, and merges
 * as many events as that allows.
 */
export class Folding<T extends Foldable> {
  readonly #queues = new Map<string, T[]>()
  readonly #left = new Map<string, number>()

  add(line: T): void {
    const queue = this.#queues.get(line.host) ?? []
    this.#queues.set(line.host, queue)
    queue.push(line)
    this.#left.set(line.key, (this.#left.get(line.key) ?? 0) + 1)
  }

  /** Returns groups of equal events, in order. */
  take({ everyone, until }: Takeable): readonly (readonly T[])[] {
    const groups: (readonly T[])[] = []
    for (;;) {
      const heads = [...this.#queues.values()].map(([head]) => head as T).sort((a, b) => a.at - b.at)
      const [oldest] = heads
      if (oldest === undefined) return groups
      const due = this.#flushDue(heads)
      const group = until === Infinity ? due[0] : due.find(each => isWhole(each, everyone))
      if (group === undefined && oldest.at > until) return groups
      groups.push(this.#shift(group ?? heads.filter(({ key }) => key === oldest.key)))
    }
  }

  /** Returns the complete groups: every host that has the event has it first in its queue. */
  #flushDue(heads: readonly T[]): readonly (readonly T[])[] {
    const next = new Map<string, T[]>()
    for (const head of heads) next.set(head.key, [...(next.get(head.key) ?? []), head])
    return [...next].filter(([key, group]) => group.length === this.#left.get(key)).map(([, group]) => group)
  }

  #shift(group: readonly T[]): readonly T[] {
    for (const { host, key } of group) {
      const queue = this.#queues.get(host) ?? []
      queue.shift()
      if (queue.length === 0) this.#queues.delete(host)
      this.#left.set(key, (this.#left.get(key) ?? 1) - 1)
    }
    return group
  }
}

/** Whether no other host could still have the same event; a target that is not a host of the play counts alone. */
const isWhole = (group: readonly Foldable[], everyone: readonly string[]): boolean =>
  group.length >= everyone.length || group.some(({ host }) => !everyone.includes(host))
