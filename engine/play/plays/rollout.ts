/** The batches of a play. A host that an earlier run has left drained goes before any other host is changed. */
import pLimit from 'p-limit'
import { exitCode } from '../../errors.ts'
import type { Serial } from '../../inventory/lab.ts'
import { formatNameRanges } from '../../report/text.ts'
import { probeResources } from '../../resource/probe-runner.ts'
import { type AnyResource, isCondition } from '../../resource/resource.ts'
import { requireConsent } from '../consent/consent.ts'
import { RunStopped } from '../ending/stop.ts'
import type { AnyRole } from '../roles/role.ts'
import type { Run } from '../run/run.ts'
import { evaluateRoles, listDeclared } from './role-evaluation.ts'

export interface Batches {
  /** By default all hosts are in one batch. */
  readonly serial?: Serial | undefined
  /** Hosts of a batch that are worked on at once. */
  readonly forks: number
  /** The groups and hosts that the play is on, and its roles there. */
  readonly on: readonly string[]
  readonly roles: readonly AnyRole[]
}

/** `awaitTurn` comes before the first change of a list with `around`. It returns whether other hosts may have gone first. */
export type PlayHost = (host: string, awaitTurn: () => Promise<boolean>) => Promise<void>

/** As in Ansible, a percentage refers to all hosts and is rounded down, to at least one host. */
export function batchSize(serial: Serial, index: number, hosts: number): number {
  const sizes = [serial].flat()
  const size = sizes[index] ?? sizes.at(-1) ?? 1
  return typeof size === 'number' ? size : Math.floor((Number.parseInt(size, 10) * hosts) / 100) || 1
}

export class Rollout {
  /** Hosts that have not been changed, because their turn has not come. */
  readonly untouched: Set<string>
  readonly #run: Run
  readonly #targets: readonly string[]
  readonly #batches: Batches
  readonly #playHost: PlayHost
  readonly #ranks = new Map<string, Promise<number>>()
  #index = 0

  constructor(run: Run, targets: readonly string[], batches: Batches, playHost: PlayHost) {
    this.untouched = new Set(targets)
    this.#run = run
    this.#targets = targets
    this.#batches = batches
    this.#playHost = playHost
  }

  /** A batch starts when the one before it has succeeded on all its hosts. */
  async play(): Promise<void> {
    do {
      await this.#playBatch([...this.untouched])
      this.#index++
    } while (this.untouched.size > 0 && !this.#hasStopped)
  }

  get #hasStopped(): boolean {
    const {
      signal,
      lease,
      results: { failures },
    } = this.#run
    return signal.aborted || lease?.refused !== undefined || failures.size > 0
  }

  #sizeFor(hosts: number): number {
    // Check mode changes nothing, so it needs no batches.
    return this.#run.options.check ? hosts : batchSize(this.#batches.serial ?? '100%', this.#index, hosts)
  }

  async #playBatch(candidates: readonly string[]): Promise<void> {
    const run = this.#run
    const batch = candidates.slice(0, this.#sizeFor(this.#targets.length))
    for (const host of batch) this.untouched.delete(host)
    const [forks, slots] = [pLimit(this.#batches.forks), pLimit(1)]
    let room: Promise<number | undefined> | undefined
    const playOn = (host: string): Promise<void> => {
      const playing = this.#playHost(host, async () => {
        room ??= this.#makeRoom(batch)
        const size = await room
        if (size === undefined) return false
        slots.concurrency = size
        // The host keeps its slot until its list has ended.
        await new Promise<void>(enter => slots(() => Promise.allSettled([enter(), playing])))
        if (!this.#hasStopped) return true
        this.untouched.add(host)
        throw new RunStopped(exitCode.failed)
      })
      return playing
    }
    const playInTurn = (host: string) =>
      run.hosts.inTurn(host, async () => {
        // The host may have failed in a parallel play that this one depends on. `doctor` continues after a failure.
        if (!run.results.failures.has(host) || run.options.check) await forks(playOn, host)
      })
    await Promise.all(batch.map(playInTurn))
  }

  /** Plays the drained hosts, and returns how many of the batch may then change at once. Undefined if none is drained. */
  async #makeRoom(batch: readonly string[]): Promise<number | undefined> {
    const run = this.#run
    const members = [...new Set(this.#batches.on.flatMap(name => run.lab.groups.get(name) ?? name))]
    const size = this.#sizeFor(members.length)
    if (size >= members.length) return undefined
    const drained = await this.#findDrained(batch, [
      ...this.untouched,
      ...members.filter(host => !run.hosts.takesPart(host)),
    ])
    if (drained.length === 0) return undefined
    const listWaiting = () => drained.filter(host => this.untouched.has(host))
    if (listWaiting().length > 0)
      run.emit({
        type: 'notice',
        level: 'info',
        text: `Drained or not finished, so played first: ${formatNameRanges(listWaiting())}`,
      })
    while (listWaiting().length > 0 && !this.#hasStopped) await this.#playBatch(listWaiting())
    const excluded = drained.filter(host => !run.hosts.takesPart(host))
    if (excluded.length >= size && !this.#hasStopped) await confirmExcess(run, excluded, members.length)
    return Math.max(1, size - excluded.length)
  }

  /** Compares with the batch, because a part of `afterwards` may be due for all hosts, as in a first deployment. */
  async #findDrained(batch: readonly string[], others: readonly string[]): Promise<readonly string[]> {
    if (others.length === 0) return []
    const ranks = await pLimit(this.#run.options.forks).map([...batch, ...others], host => {
      // An error here is one that the host's own turn reports.
      const rank = this.#ranks.get(host) ?? rankDrain(this.#run, host, this.#batches.roles).catch(() => 0)
      this.#ranks.set(host, rank)
      return rank
    })
    const least = Math.min(...ranks.splice(0, batch.length))
    return others.filter((_, index) => (ranks[index] ?? 0) > least)
  }
}

/** Leaving out a broken host is the way to update the others, so only a drain of the last host needs consent. */
async function confirmExcess(run: Run, excluded: readonly string[], members: number): Promise<void> {
  const isLast = members - excluded.length === 1
  const result = isLast ? 'the last host' : 'more hosts than serial allows'
  const text = `Still drained, and outside --limit: ${formatNameRanges(excluded)}. So this run drains ${result}.`
  if (isLast)
    await requireConsent(
      run,
      { about: 'loss', text },
      {
        message: 'Not confirmed, so the last host was not drained',
        next: 'Run the command without --limit: drained hosts then go first.',
      },
    )
  run.ending.remind(text)
}

/**
 * How clearly a host is drained; 0 if it is not. A part of `before` that still holds outweighs all that is due of
 * `afterwards`, which may also note the version. Never contacts the host if it is left out.
 */
async function rankDrain(run: Run, host: string, roles: readonly AnyRole[]): Promise<number> {
  const mayAsk = (other: string) => other !== host || run.hosts.takesPart(host)
  const evaluated = mayAsk(host) && (await evaluateRoles(run, host, roles).catch(() => undefined))
  const declared = evaluated || listDeclared(run, host, roles)
  const listed = declared.map(({ resource }) => resource)
  const all = mayAsk(host) && !listed.some(({ around }) => around) ? await expandReads(run, host, listed) : listed
  const ranks = [...new Set(all.flatMap(({ around = [] }) => around))].flatMap(surround =>
    surround.on.filter(mayAsk).map(async other => {
      const [before, afterwards] = await Promise.all([
        countStates(run, other, surround.before),
        countStates(run, other, surround.afterwards),
      ])
      return afterwards.due === 0 ? 0 : before.held + afterwards.due / (afterwards.due + 1)
    }),
  )
  return (await Promise.all(ranks)).reduce((sum, rank) => sum + rank, 0)
}

async function countStates(
  run: Run,
  host: string,
  list: readonly AnyResource[],
): Promise<{ held: number; due: number }> {
  const states = (await expandReads(run, host, list)).filter(one => !isCondition(one) && !one.always && !one.expand)
  const answers = await probeKnown(run, host, states)
  const due = answers.filter(([resource, answer]) => resource.diff(answer, { change: () => false }).length > 0).length
  return { held: answers.length - due, due }
}

async function expandReads(run: Run, host: string, list: readonly AnyResource[]): Promise<readonly AnyResource[]> {
  const reads = list.filter(({ expand }) => expand)
  if (reads.length === 0) return list
  const children = (await probeKnown(run, host, reads)).flatMap(([read, answer]) => read.expand?.(answer) ?? [])
  return [...list, ...(await expandReads(run, host, children))]
}

async function probeKnown(run: Run, host: string, resources: readonly AnyResource[]) {
  const { connection } = await run.hosts.session(host)
  const answers = await probeResources(resources, { host: connection, session: api => run.hosts.api(api) })
  return [...answers].flatMap(([resource, answer]) => (answer.is === 'unknown' ? [] : [[resource, answer] as const]))
}
