import type { CheckEnd, Event, Failure, HostCount, HostLoss, NewestBackup, Notice, Progress } from './events.ts'
import { oneLine, withThousands } from './text.ts'

/** The current activity of a host. */
export interface Activity {
  readonly label: string
  /** For a wait: what is still missing. */
  readonly detail?: string
  /** Milliseconds since the epoch. */
  readonly since: number
  readonly limitSeconds?: number
}

export interface LocatedFailure {
  /** `worker2, kubernetes: apt-packages kubeadm`; empty for the run as a whole. */
  readonly where: string
  readonly failure: Failure
  /** The failed host; undefined for the run as a whole. */
  readonly host?: string
}

/** A host is shown as slow only after this time, because its line would flicker otherwise. */
const SLOW_MS = 2000

interface Play {
  readonly hosts: readonly string[]
  readonly count: HostCount
  readonly since: number
  /** Hosts without any event in this play so far. */
  readonly silentHosts: Set<string>
}

/** State of a run, from its events alone: counts, current activities, failures. */
export class Tally {
  readonly activities = new Map<string, Activity>()
  readonly tasks = new Map<string, Progress>()
  readonly counts = new Map<string, HostCount>()
  readonly failures: LocatedFailure[] = []
  readonly checks = { passed: 0, failed: 0, skipped: 0 }
  /** Running plays, with their counts so far. */
  readonly plays = new Map<string, Play>()
  /** Lasting warnings, and what is printed only at the end. */
  readonly notices: Notice[] = []
  hasStartedPlay = false
  readonly losses: HostLoss[] = []
  newestBackup: NewestBackup | undefined
  playbook = ''
  check = false
  since = 0

  on(event: Event): void {
    const at = Date.parse(event.at)
    switch (event.type) {
      case 'run.start':
        this.playbook = event.playbook
        this.check = event.check
        this.since = at
        break
      case 'play.start':
        this.hasStartedPlay = true
        this.plays.set(event.play, {
          hosts: event.hosts,
          count: emptyCount(),
          since: at,
          silentHosts: new Set(event.hosts),
        })
        break
      case 'play.end':
        this.plays.delete(event.play)
        break
      case 'host.ready':
        this.activities.delete(event.host)
        break
      case 'host.unreachable':
        this.activities.delete(event.host)
        for (const { silentHosts } of this.plays.values()) silentHosts.delete(event.host)
        this.#countOf(event.host).unreachable += 1
        this.failures.push({ where: event.host, failure: event.failure, host: event.host })
        break
      case 'resource.start':
        this.activities.set(event.host, { label: describeResource(event), since: at })
        this.plays.get(event.play)?.silentHosts.delete(event.host)
        break
      case 'resource.end': {
        this.activities.delete(event.host)
        this.#endWaitsOutsidePlays()
        const column = event.outcome === 'would-change' ? 'changed' : event.outcome
        addToCount(this.#countOf(event.host), column)
        const play = this.plays.get(event.play)
        if (play) addToCount(play.count, column)
        if (event.failure) {
          const { host, failure } = event
          this.failures.push({ where: `${host}, ${describeResource(event)}`, failure, host })
        }
        break
      }
      case 'wait':
        this.#wait(event.host, oneLine(event.what), event.detail, event.limitSeconds, at - event.seconds * 1000)
        break
      case 'progress':
        if (event.ended) this.tasks.delete(event.task)
        else this.tasks.set(event.task, event)
        break
      case 'notice':
        if (event.loss) this.losses.push(event.loss)
        else if (event.closing || (event.level === 'warning' && !event.transient)) this.#keep(event)
        this.newestBackup = event.newestBackup ?? this.newestBackup
        break
      case 'check.start':
        this.activities.set(event.id, { label: oneLine(event.title), since: at })
        break
      case 'check.end':
        // Waits during the check have ended with it.
        this.activities.clear()
        this.checks[resultOf(event)] += 1
        break
      case 'run.end':
        this.activities.clear()
        this.tasks.clear()
        this.#runFailure(event.failure)
        break
    }
  }

  /**
   * Returns the activity of `host`. An idle host is reported as slow only if no other host is active: otherwise
   * it may be waiting for its turn.
   */
  activityOf(host: string, now: number): Activity | undefined {
    if (this.activities.size + this.tasks.size > 0) return this.activities.get(host)
    const since = [...this.plays.values()].find(({ silentHosts }) => silentHosts.has(host))?.since
    return since === undefined || now - since < SLOW_MS ? undefined : { label: 'has not answered yet', since }
  }

  #keep(notice: Notice): void {
    const { kind, key } = notice.entry ?? {}
    const replaced = kind === 'resolved' ? 'warning' : kind
    const earlier = this.notices.findIndex(({ entry }) => entry && entry.kind === replaced && entry.key === key)
    if (earlier >= 0) this.notices.splice(earlier, 1)
    if (kind !== 'resolved') this.notices.push(notice)
  }

  /** A wait whose detail changes keeps its start time. */
  #wait(host: string, what: string, detail: string | undefined, limitSeconds: number, began: number): void {
    const label = `waiting for ${what}`
    const before = this.activities.get(host)
    const since = before?.label === label ? before.since : began
    this.activities.set(host, { label, since, limitSeconds, ...(detail ? { detail: oneLine(detail) } : {}) })
  }

  /** An API resource may wait on a host, which emits no event of its own to end the wait. */
  #endWaitsOutsidePlays(): void {
    const isPlaying = (host: string) => [...this.plays.values()].some(({ hosts }) => hosts.includes(host))
    for (const [host, { limitSeconds }] of this.activities)
      if (limitSeconds !== undefined && !isPlaying(host)) this.activities.delete(host)
  }

  #runFailure(failure: Failure | undefined): void {
    const isReported =
      failure &&
      this.failures.some(({ failure: known }) => known.code === failure.code && known.message === failure.message)
    if (failure && !isReported) this.failures.push({ where: '', failure })
  }

  #countOf(host: string): HostCount {
    const count = this.counts.get(host) ?? emptyCount()
    this.counts.set(host, count)
    return count
  }
}

export const emptyCount = (): HostCount => ({ ok: 0, changed: 0, unknown: 0, failed: 0, unreachable: 0 })

export function addToCount(count: HostCount, column: keyof HostCount, more = 1): void {
  count[column] = (count[column] ?? 0) + more
}

/** `containerd: file /etc/containerd/config.toml`. */
export const describeResource = ({
  role,
  kind,
  id,
}: {
  readonly role: string
  readonly kind: string
  readonly id: string
}): string => `${role === '' ? '' : `${oneLine(role)}: `}${oneLine(kind)} ${oneLine(id)}`

/** `waiting for the apt lock: dpkg (930)`. */
export const describeActivity = ({ label, detail }: Activity): string =>
  detail === undefined ? label : `${label}: ${detail}`

/** `3 changed, 41 ok`; zeros are left out, unless all are zero. */
export function formatCounts(count: HostCount, check: boolean): string {
  const parts = [
    [count.failed, 'failed'],
    [count.unreachable, 'unreachable'],
    [count.unknown, 'unknown'],
    [count.changed, check ? 'would change' : 'changed'],
    [count.ignored ?? 0, 'failed and ignored'],
    [count.assumed ?? 0, 'assumed'],
    [count.ok, 'ok'],
  ] as const
  const nonZero = parts.filter(([number]) => number > 0)
  return (nonZero.length > 0 ? nonZero : parts.slice(-1))
    .map(([number, word]) => `${withThousands(number)} ${word}`)
    .join(', ')
}

export function resultOf({ passed, skipped }: CheckEnd): 'passed' | 'failed' | 'skipped' {
  if (skipped) return 'skipped'
  return passed ? 'passed' : 'failed'
}
