import type { Connection, UploadEntry } from '../../connection/connection.ts'
import { AndamioError, exitCode } from '../../errors.ts'
import type { Found, Provider } from '../../provider/provider.ts'
import { roleFacts } from '../../resource/facts.ts'
import type { HostFacts, HostWriter } from '../../resource/host.ts'
import { queryHost } from '../../resource/host-query.ts'
import type { ApiSession, ApiTarget, Reach } from '../../resource/probe.ts'
import { type Answer, absent, present, unknown } from '../../resource/resource.ts'
import { HostWriterOverSsh } from '../../resource/writer.ts'
import { adviseUp, type InProgress, type RunCore, type RunDependencies } from '../context.ts'
import { addressesFact, hostFact, osFact } from '../roles/fact.ts'
import { type Facts, unknownNameError } from './facts.ts'
import { type FirstBoot, factsAfterFirstBoot } from './first-boot.ts'
import type { ReadAhead } from './read-ahead.ts'
import type { Results } from './results.ts'

interface HostSession {
  readonly connection: Connection
  readonly facts: Promise<HostFacts>
  /** Probe results from before the end of the first boot may be outdated. */
  readonly firstBoot: Promise<FirstBoot>
}

interface Owner extends RunCore {
  readonly provider: Provider
  readonly inProgress: InProgress | undefined
  readonly facts: Facts
  readonly results: Results
  readonly ahead: ReadAhead
  reach(): Reach
}

/** The hosts of a run as the provider has found them, and the sessions on them and on their APIs. */
export class Hosts {
  found: ReadonlyMap<string, Found> = new Map()
  /** Names of the APIs that were used. */
  readonly apis = new Set<string>()

  readonly #run: Owner
  readonly #connect: RunDependencies['connect']
  readonly #sessions = new Map<string, Promise<HostSession>>()
  readonly #apis = new Map<ApiTarget<unknown, unknown>, Promise<Answer<ApiSession<unknown, unknown>>>>()
  readonly #roundTripCounters: (() => number)[] = []
  readonly #queues = new Map<string, Promise<unknown>>()
  #isClosed = false

  constructor(run: Owner, connect: RunDependencies['connect']) {
    this.#run = run
    this.#connect = connect
  }

  /** Throws if the existing lab of this name belongs to someone else, because any report about it would be wrong. */
  async refuseNameConflict(): Promise<void> {
    const failure = await this.#run.provider.findNameConflict?.()
    if (failure) throw new AndamioError(failure)
  }

  /** Asks the provider for the state of its hosts. `also` adds hosts that are no longer in the inventory. */
  async find(also?: readonly string[]): Promise<void> {
    this.found = await this.#run.provider.find(also)
    // A stopped host may come back at another address or port.
    for (const [host, session] of this.#sessions) {
      if (this.found.has(host) && this.found.get(host)?.is !== 'stopped') continue
      this.#sessions.delete(host)
      session.then(({ connection }) => connection.close()).catch(() => undefined)
    }
  }

  /** Hosts of a group (or one host by its name) that take part in the run. */
  inGroup(group: string): readonly string[] {
    const hosts =
      this.#run.lab.groups.get(group) ??
      this.#run.lab.hosts.filter(({ name }) => name === group).map(({ name }) => name)
    return hosts.filter(host => !this.#run.results.failures.has(host) && this.takesPart(host))
  }

  /** Not left out by `--limit`. */
  takesPart(host: string): boolean {
    return this.#run.lab.selected.includes(host)
  }

  /** Only some hosts or roles take part: nothing is removed that the others may need. */
  get isPartial(): boolean {
    return this.isLimited || this.#run.options.onlyRoles !== undefined
  }

  /** `--limit` leaves some hosts out. */
  get isLimited(): boolean {
    return this.#run.lab.selected.length < this.#run.lab.hosts.length
  }

  /** Whether the inventory or the provider knows the host. */
  has(host: string): boolean {
    return this.found.has(host) || this.#run.lab.hosts.some(({ name }) => name === host)
  }

  /** Throws a `PlaybookError` for a host that the lab lacks. */
  require(host: string): void {
    if (this.has(host)) return
    const names = this.#run.lab.hosts.map(({ name }) => name)
    throw unknownNameError(`the lab has no host ${host}`, host, names)
  }

  /**
   * One connection per host and run, opened when first needed. Failures are not kept, so that the next caller tries
   * again.
   */
  session(host: string): Promise<HostSession> {
    const open = this.#sessions.get(host)
    if (open) return open
    const opening = this.#open(host)
    this.#sessions.set(host, opening)
    opening.catch(() => this.#sessions.delete(host))
    return opening
  }

  async #open(host: string): Promise<HostSession> {
    // A background request may still try another host, and its connection would keep the process alive.
    if (this.#isClosed) throw new Error('the run has ended')
    const found = this.found.get(host) ?? { is: 'absent' }
    if (found.is !== 'running') throw notRunning(host, found, adviseUp(this.#run, 'Start it'))
    const began = performance.now()
    const connection = await this.#connect(host, found)
    this.#roundTripCounters.push(() => connection.roundTrips)
    this.#run.emit({
      type: 'host.ready',
      host,
      address: found.endpoint.address,
      seconds: (performance.now() - began) / 1000,
    })
    return this.#readFacts(host, connection)
  }

  /** After a reboot, the host's kernel and uptime are different. */
  async refreshFacts(host: string): Promise<void> {
    const session = this.#readFacts(host, (await this.session(host)).connection)
    this.#sessions.set(host, Promise.resolve(session))
    await session.facts
  }

  #readFacts(host: string, connection: Connection): HostSession {
    const firstBoot = factsAfterFirstBoot(connection, this.#run).then(found => {
      this.#run.facts.set(hostFact(host), roleFacts(found.facts))
      this.#run.facts.set(osFact(host), found.facts.os)
      this.#run.facts.set(
        addressesFact(host),
        found.facts.addresses.map(({ address }) => address),
      )
      return found
    })
    const facts = firstBoot.then(found => found.facts)
    facts.catch(() => undefined) // callers await `facts`; an earlier failure of the host is reported separately
    return { connection, facts, firstBoot }
  }

  /** One session per API and run. An API that does not exist yet is not cached, so the next caller checks again. */
  async api<R, W>(target: ApiTarget<R, W>): Promise<Answer<ApiSession<R, W>>> {
    this.apis.add(target.name)
    const open = this.#apis.get(target)
    // Sessions are kept by their target, so the type is that of the target.
    if (open) return open as Promise<Answer<ApiSession<R, W>>>
    const opening = target.open(this.#run.reach()).then(answer => {
      if (answer.is === 'present') this.#roundTripCounters.push(() => answer.state.roundTrips())
      else this.#apis.delete(target)
      return answer
    })
    this.#apis.set(target, opening)
    opening.catch(() => this.#apis.delete(target))
    return opening
  }

  /** For an API that has been replaced: the next caller opens a new session. */
  async closeApi(target: ApiTarget<unknown, unknown>): Promise<void> {
    const session = await this.#apis.get(target)?.catch(() => undefined)
    this.#apis.delete(target)
    if (session?.is === 'present') await session.state.close()
  }

  /** Returns the writer of a running host, whose next upload also writes `bundle`. */
  async writer(host: string, bundle: readonly UploadEntry[] = []): Promise<HostWriter> {
    this.#run.ahead.end()
    const { connection, facts } = await this.session(host)
    return new HostWriterOverSsh({
      connection,
      facts: await facts,
      emit: this.#run.emit,
      signal: this.#run.signal,
      ...(this.#run.lease ? { permission: this.#run.lease } : {}),
      onCommandStart: what => this.#run.inProgress?.trackCommand(host, what),
      writerOf: target => this.apiWriter(target, host),
      bundle,
      isVerbose: this.#run.options.verbose,
      rebooted: () => this.refreshFacts(host),
    })
  }

  /** Returns the writer of an API that exists. Its waits are reported under `name`. */
  async apiWriter<W>(target: ApiTarget<unknown, W>, name: string): Promise<W> {
    const session = await this.api(target)
    if (session.is === 'present') return session.state.writerFor(name)
    throw new Error(`${target.name} is ${session.is === 'unknown' ? `not known: ${session.why}` : 'not there'}`)
  }

  /** Runs `work` after this host's earlier work: a host in two parallel plays plays them one after the other. */
  async inTurn<T>(host: string, work: () => Promise<T>): Promise<T> {
    const before = this.#queues.get(host) ?? Promise.resolve()
    const result = before.then(work, work)
    this.#queues.set(
      host,
      result.catch(() => undefined),
    )
    return result
  }

  /** Runs a script that only reads. */
  async readOn(host: string, script: string, timeoutSeconds = 20): Promise<Answer<string>> {
    const found = this.found.get(host) ?? { is: 'absent' }
    if (found.is === 'absent') return absent
    if (found.is === 'unknown') return unknown(found.why)
    if (found.is === 'stopped') return unknown(`${host} is stopped`)
    const { connection } = await this.session(host)
    const [answer] = await queryHost(connection, [{ script, timeoutSeconds }])
    if (!answer) return unknown(`${host} gave an incomplete answer`)
    return answer.status === 0
      ? present(answer.stdout)
      : unknown(`${host}: ${answer.stderr || `status ${answer.status}`}`)
  }

  /** Round trips of all open connections. */
  roundTrips(): number {
    return this.#roundTripCounters.reduce((total, count) => total + count(), 0)
  }

  /** Closes all sessions, and opens no further one. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.disconnect()
  }

  /** Closes all sessions; the next caller opens a new one. */
  async disconnect(): Promise<void> {
    const hosts = await Promise.allSettled([...this.#sessions.values()])
    const apis = await Promise.allSettled([...this.#apis.values()])
    this.#sessions.clear()
    this.#apis.clear()
    await Promise.allSettled([
      ...apis.map(api =>
        api.status === 'fulfilled' && api.value.is === 'present' ? api.value.state.close() : undefined,
      ),
      ...hosts.map(host => (host.status === 'fulfilled' ? host.value.connection.close() : undefined)),
    ])
  }
}

function notRunning(host: string, found: Found, next: string): AndamioError {
  const cause = ('why' in found && found.why) || `it is ${found.is}`
  return new AndamioError(
    {
      code: 'host-not-running',
      message: `${host} cannot be reached`,
      cause,
      next,
    },
    exitCode.unreachable,
  )
}
