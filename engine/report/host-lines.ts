import { describeAction, type Wordings } from './actions.ts'
import { describeChanges } from './changes.ts'
import type { Change, HostLost, HostReady, Outcome, ResourceEnd, Wait } from './events.ts'
import type { Style } from './layout.ts'
import { describeResource } from './tally.ts'
import { duration, maskHostName, oneLine } from './text.ts'

/** The output for a host's event: one line, followed by its diffs and command output. */
export interface HostLine extends Mergeable {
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

const outcomeLabels: Record<Outcome, string> = {
  ok: 'ok',
  assumed: 'assumed',
  changed: 'changed',
  'would-change': 'would change',
  unknown: 'unknown',
  failed: 'failed',
}

const isOk = (outcome: Outcome): boolean => outcome === 'ok' || outcome === 'assumed'

type Paint = HostLine['paint']
type LineDetails = Partial<Pick<HostLine, 'details' | 'seconds' | 'changes' | 'id' | 'output'>>

function lineBuilder(event: { readonly host: string; readonly at: string }, word: string, paint: Paint, what: string) {
  return ({
    details: allDetails = [],
    seconds = 0,
    changes = [],
    id = '',
    output = '',
  }: LineDetails = {}): HostLine => {
    const { host } = event
    const details = allDetails.filter(detail => detail !== '')
    const texts = changes.map(change => `${change.text ?? ''}\0${change.noText ?? ''}`)
    // Only one diff and one output are printed for a group, so those must be equal as they are.
    const key = [...[word, what, ...details].map(text => maskHostName(text, host)), ...texts, output].join('\0\0')
    return { host, at: Date.parse(event.at), key, word, paint, what, details, seconds, changes, id, output }
  }
}

interface Detail {
  readonly verbose: boolean
  readonly wordings?: Wordings | undefined
}

/** Returns undefined for events without a line: a login, a resource that is ok. */
export function hostLineOf(
  event: ResourceEnd | HostReady | HostLost | Wait,
  style: Style,
  { verbose, wordings }: Detail,
): HostLine | undefined {
  switch (event.type) {
    case 'host.ready': {
      const after = event.seconds >= 1 ? ` after ${duration(event.seconds)}` : ''
      return verbose ? lineBuilder(event, 'connected', style.dim, `${event.address}${after}`)() : undefined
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
      return isOk(event.outcome) && !verbose ? undefined : resourceLine(event, style, { verbose, wordings })
  }
}

/** A change reads as an action. `--verbose` has the kind, id and attributes of its event instead. */
function resourceLine(event: ResourceEnd, style: Style, { verbose, wordings }: Detail): HostLine {
  const { outcome, role, changes, id, output = '' } = event
  const listed = changes.filter(({ deletes }) => !deletes)
  const isAction = !verbose && (outcome === 'changed' || outcome === 'would-change')
  const action = isAction ? describeAction({ ...event, changes: listed }, style.arrow, wordings) : undefined
  const what = action ? [oneLine(role), action.text].filter(Boolean).join(': ') : describeResource(event)
  const buildLine = lineBuilder(event, outcomeLabels[outcome], text => style.outcome(outcome, text), what)
  if (isOk(outcome)) return buildLine()
  const details = [
    event.failure ? oneLine(event.failure.message) : '',
    event.why ? oneLine(event.why) : '',
    ...describeDesired(event, style),
    ...(action?.details ?? describeChanges(listed, outcome, style.arrow)),
    event.by ? `by ${oneLine(event.by)}` : '',
  ]
  return buildLine({ details, changes, id, seconds: event.seconds, output })
}

/** One line for the folded resources of a host, if it has any. It is `unknown` only if no change is certain. */
export function foldLine(
  events: readonly ResourceEnd[],
  what: string,
  style: Style,
  details?: Pick<LineDetails, 'details' | 'seconds'>,
): HostLine | undefined {
  const event = events.findLast(({ outcome }) => outcome !== 'unknown') ?? events.at(-1)
  return (
    event && lineBuilder(event, outcomeLabels[event.outcome], text => style.outcome(event.outcome, text), what)(details)
  )
}

/** `wanted: mode 0644`, `owner root:root`. */
const describeDesired = ({ desired = [], outcome }: ResourceEnd, { arrow }: Style): readonly string[] =>
  describeChanges(desired, outcome, arrow).map((text, index) => text.replace(/^\+?/, index === 0 ? 'wanted: ' : ''))

/** `4.1 s`, `4.1 s to 22 s`: the range of durations in a group. Empty below a second. */
export function formatTimes(group: readonly HostLine[]): string {
  const seconds = group.map(each => each.seconds).sort((a, b) => a - b)
  const [min = 0, max = 0] = [seconds[0], seconds.at(-1)]
  if (max < 1) return ''
  const [from, to] = [duration(min), duration(max)]
  return from === to ? to : `${from} to ${to}`
}

/** An event of one host. Events of several hosts with the same key become one line. */
export interface Mergeable {
  readonly host: string
  readonly key: string
  /** Milliseconds since the epoch. */
  readonly at: number
}

interface TakeOptions {
  /** Hosts that may still report the same event; once all have, the line is printed without waiting. */
  readonly expectedHosts: readonly string[]
  /** Events up to this time have waited long enough. Milliseconds since the epoch. */
  readonly until: number
}

/**
 * Buffers host events until it is known which hosts report the same one. The result keeps each host's order, and merges
 * as many events as that allows.
 */
export class LineMerger<T extends Mergeable> {
  readonly #queues = new Map<string, T[]>()
  readonly #pendingCounts = new Map<string, number>()

  add(line: T): void {
    const queue = this.#queues.get(line.host) ?? []
    this.#queues.set(line.host, queue)
    queue.push(line)
    this.#pendingCounts.set(line.key, (this.#pendingCounts.get(line.key) ?? 0) + 1)
  }

  /** Returns groups of equal events, in order. */
  take({ expectedHosts, until }: TakeOptions): readonly (readonly T[])[] {
    const groups: (readonly T[])[] = []
    for (;;) {
      const heads = [...this.#queues.values()].map(([head]) => head as T).sort((a, b) => a.at - b.at)
      const [oldest] = heads
      if (oldest === undefined) return groups
      const due = this.#findReadyGroups(heads)
      const group = until === Infinity ? due[0] : due.find(each => isComplete(each, expectedHosts))
      if (group === undefined && oldest.at > until) return groups
      groups.push(this.#shift(group ?? heads.filter(({ key }) => key === oldest.key)))
    }
  }

  /** Returns the complete groups: every host that has the event has it first in its queue. */
  #findReadyGroups(heads: readonly T[]): readonly (readonly T[])[] {
    const next = new Map<string, T[]>()
    for (const head of heads) next.set(head.key, [...(next.get(head.key) ?? []), head])
    return [...next].filter(([key, group]) => group.length === this.#pendingCounts.get(key)).map(([, group]) => group)
  }

  #shift(group: readonly T[]): readonly T[] {
    for (const { host, key } of group) {
      const queue = this.#queues.get(host) ?? []
      queue.shift()
      if (queue.length === 0) this.#queues.delete(host)
      this.#pendingCounts.set(key, (this.#pendingCounts.get(key) ?? 1) - 1)
    }
    return group
  }
}

/** Whether no other host could still have the same event; a target that is not a host of the play counts alone. */
const isComplete = (group: readonly Mergeable[], expectedHosts: readonly string[]): boolean =>
  group.length >= expectedHosts.length || group.some(({ host }) => !expectedHosts.includes(host))
