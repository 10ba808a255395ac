import { randomUUID } from 'node:crypto'
import { hostname } from 'node:os'
import { userName } from '../../process/identity.ts'
import { LeaseRefused, type Permit } from '../../resource/writer.ts'
import type { HostSessions, RunCore, RunDependencies } from '../context.ts'
import { type LabLease, Lease } from '../locks/lease.ts'

/** The lease that a run takes before its first write; undefined if there is no host to hold it. */
export function leaseFor(
  run: RunCore & { readonly hosts: HostSessions },
  { hosts, stateFolderId }: NonNullable<RunDependencies['lease']>,
): LabLease | undefined {
  const toAscii = (text: string): string => text.replace(/[^\x20-\x7e]/g, '?')
  const me = {
    id: randomUUID(),
    stateFolderId,
    who: toAscii(`${userName()}@${hostname()}, process ${process.pid}`),
    what: toAscii(`${run.options.playbook} of lab ${run.lab.name}`),
  }
  const guard = hosts.length === 1 ? 'the lock on this machine prevents' : 'the leases on other hosts prevent'
  const leases = hosts.map(
    host =>
      new Lease({
        host,
        me,
        signal: run.signal,
        connect: async () =>
          run.hosts.found.get(host)?.is === 'running' ? (await run.hosts.session(host)).connection : undefined,
        onUnreachable: cause =>
          run.emit({
            type: 'notice',
            level: 'warning',
            text: `${host} cannot be reached (${cause}), so only ${guard} concurrent runs.`,
          }),
      }),
  )
  return leases.length > 1 ? new MajorityLease(leases) : leases[0]
}

const isUnreachable = (error: unknown): boolean =>
  error instanceof LeaseRefused && error.failure.code === 'lease-unreachable'

/**
 * Leases on several hosts, of which a majority is enough: the run survives the loss of the others, and two runs cannot
 * both have a majority. The run ends if another run holds the lease on any host.
 */
export class MajorityLease implements LabLease {
  readonly #leases: readonly LabLease[]
  readonly #majority: number
  /** Fixed for the run: a higher fencing token would reject this run's own commands in flight. */
  #token: number | undefined

  constructor(leases: readonly LabLease[]) {
    this.#leases = leases
    this.#majority = Math.floor(leases.length / 2) + 1
  }

  get refused(): LeaseRefused | undefined {
    const refusals = this.#leases.flatMap(({ refused }) => refused ?? [])
    const hasMajority = this.#leases.length - refusals.length >= this.#majority
    return refusals.find(refusal => !isUnreachable(refusal)) ?? (hasMajority ? undefined : refusals[0])
  }

  get acquiredAt(): number {
    return Math.max(...this.#leases.map(({ acquiredAt }) => acquiredAt))
  }

  async permit(): Promise<Permit | undefined> {
    // The first permit waits for every host, because any of them may have issued the previous run's token.
    const quorum = this.#token === undefined ? this.#leases.length : this.#majority
    const permits = await this.#gather(quorum, lease => lease.permit())
    if (permits.length === 0) return undefined
    this.#token ??= Math.max(...permits.map(({ token }) => token))
    return { token: this.#token, until: Math.min(...permits.map(({ until }) => until)) }
  }

  async verify(): Promise<void> {
    await this.#gather(this.#majority, lease => lease.verify().then(() => true))
  }

  async release(): Promise<void> {
    await Promise.all(this.#leases.map(lease => lease.release()))
  }

  /** Returns as soon as `quorum` hosts have answered. Throws if too many have failed, or another run holds a lease. */
  async #gather<T>(quorum: number, request: (lease: LabLease) => Promise<T | undefined>): Promise<readonly T[]> {
    const responses: T[] = []
    const errors: unknown[] = []
    await new Promise<void>(resolve => {
      const requests = this.#leases.map(async lease => {
        const response = await request(lease).catch(error => void errors.push(error))
        if (response !== undefined && responses.push(response) >= quorum) resolve()
      })
      void Promise.all(requests).then(() => resolve())
    })
    if (this.refused) throw this.refused
    if (responses.length < this.#majority && errors.length > 0) throw errors[0]
    return responses
  }
}
