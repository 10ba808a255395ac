import type { Connection, UploadEntry } from '../../connection/connection.ts'
import { AndamioError, type ExitCode, exitCode } from '../../errors.ts'
import type { LabHosts } from '../../inventory/lab.ts'
import type { Description, Found, Provider } from '../../provider/provider.ts'
import type { Emit, Failure, HostCount, HostLoss, Json, Outcome } from '../../report/events.ts'
import { roleFacts } from '../../resource/facts.ts'
import type { HostFacts, HostWriter } from '../../resource/host.ts'
import { queryHost } from '../../resource/host-query.ts'
import { Late } from '../../resource/late.ts'
import type { ApiSession, ApiTarget, Reach } from '../../resource/probe.ts'
import { type Answer, absent, present, unknown } from '../../resource/resource.ts'
import { HostWriterOverSsh } from '../../resource/writer.ts'
import { addRoleWarning } from '../../resources/call-site.ts'
import { didYouMean } from '../../suggest.ts'
import { type Backups, type ConsentPrompt, LossGate } from '../consent/loss-gate.ts'
import {
  adviseUp,
  type InProgress,
  type OnAnswers,
  type RunCore,
  type RunDependencies,
  type RunOptions,
} from '../context.ts'
import { PlaybookError } from '../ending/playbook-error.ts'
import type { Holder } from '../locks/lab-lock.ts'
import type { LabLease } from '../locks/lease.ts'
import { addressesFact, defineFact, type Fact, hostFact, osFact } from '../roles/fact.ts'
import type { FoldRule } from '../roles/folds.ts'
import { type AnyRole, inventoryVarsOf, type RoleView, resolveVars } from '../roles/role.ts'
import { type FirstBoot, factsAfterFirstBoot } from './first-boot.ts'
import { SharedValues } from './host-values.ts'
import { leaseFor } from './lab-lease.ts'
import { loopback, Ports } from './ports.ts'
import { ReadAhead } from './read-ahead.ts'

interface HostSession {
  readonly connection: Connection
  readonly facts: Promise<HostFacts>
  /** Probe results from before the end of the first boot may be outdated. */
  readonly firstBoot: Promise<FirstBoot>
}

export const backupsFact = defineFact<BackupsOf>('backups')
type BackupsOf = (run: Run) => Backups

/** State of a run: hosts as they were found, open connections, changes and failures. */
export class Run implements RunCore {
  readonly options: RunOptions
  readonly lab: LabHosts
  readonly provider: Provider
  readonly stateFolder: string
  readonly emit: Emit
  readonly signal: AbortSignal
  readonly onAnswers: OnAnswers | undefined
  readonly inProgress: InProgress | undefined
  /** Checked before every write on a host or API of the lab. */
  readonly lease: LabLease | undefined
  /** Another run that is changing the lab while this one only reads. */
  readonly heldBy: Holder | undefined
  /** Hosts that failed or are unreachable; they are skipped from then on. */
  readonly failures = new Map<string, ExitCode>()
  readonly counts = new Map<string, HostCount>()
  /** What is left for the user to do; printed at the end, where it does not scroll away. */
  readonly reminders: string[] = []
  /** Reminders for a run that ends early; evaluated only then. */
  readonly earlyExitReminders: (() => Description | undefined)[] = []
  /** Every failure so far, for reminders that depend on their kind. */
  readonly reportedFailures: Failure[] = []
  /** False once the same command would be refused, and so cannot resume this run. */
  isRepeatable = true
  /** Names of the APIs that were used. */
  readonly apis = new Set<string>()
  readonly ports: Ports = new Ports(this)
  readonly ahead: ReadAhead = new ReadAhead()
  readonly gate: LossGate = new LossGate(this, () => (this.#facts.get(backupsFact) as BackupsOf | undefined)?.(this))
  readonly values: SharedValues = new SharedValues(value =>
    readOn(this, value.host, value.script, value.timeoutSeconds),
  )
  /** The host from which each local file is fetched. */
  readonly fetchedFrom = new Map<string, string>()
  /** For each local step since the last play: takes what its result has become for its own work. */
  acceptLocalResults: (() => Promise<void>)[] = []
  found: ReadonlyMap<string, Found> = new Map()
  /** In check mode: the last local step that would have run. Roles may read files that it has not written. */
  skippedLocal: string | undefined
  /** In check mode: whether a `fetchFile` may have changed its copy, and in which play. */
  skippedFetch: 'this play' | 'earlier play' | undefined
  foldRule: FoldRule | undefined
  /** The playbook that is performed. */
  playbook: {
    readonly steps: readonly { readonly rolesOn?: ((run: Run, target: string) => readonly AnyRole[]) | undefined }[]
    readonly tells?: string | undefined
  } = { steps: [] }

  readonly #connect: RunDependencies['connect']
  readonly #hosts = new Map<string, Promise<HostSession>>()
  readonly #apis = new Map<ApiTarget<unknown, unknown>, Promise<Answer<ApiSession<unknown, unknown>>>>()
  readonly #changed = new Map<string, Set<string>>()
  readonly #facts = new Map<string, unknown>()
  readonly #factNames: readonly string[] | undefined
  readonly #roundTripCounters: (() => number)[] = []
  readonly #queues = new Map<string, Promise<unknown>>()
  readonly #warnings = new Set<string>()
  #isClosed = false

  constructor(parts: RunDependencies) {
    this.options = parts.options
    this.lab = parts.lab
    this.provider = parts.provider
    this.stateFolder = parts.stateFolder
    this.emit = parts.emit
    this.signal = parts.signal
    this.#connect = parts.connect
    this.onAnswers = parts.onAnswers
    this.inProgress = parts.inProgress
    this.heldBy = parts.heldBy
    this.#factNames = parts.facts
    for (const [name, value] of Object.entries(parts.known ?? {})) this.#facts.set(name, value)
    this.lease = parts.lease && leaseFor(this, parts.lease)
  }

  /** Throws if the existing lab of this name belongs to someone else, because any report about it would be wrong. */
  async refuseNameConflict(): Promise<void> {
    const failure = await this.provider.findNameConflict?.()
    if (failure) throw new AndamioError(failure)
  }

  /** Asks the provider for the state of its hosts. `also` adds hosts that are no longer in the inventory. */
  async find(also?: readonly string[]): Promise<void> {
    this.found = await this.provider.find(also)
    // A stopped host may come back at another address or port.
    for (const [host, session] of this.#hosts) {
      if (this.found.has(host) && this.found.get(host)?.is !== 'stopped') continue
      this.#hosts.delete(host)
      session.then(({ connection }) => connection.close()).catch(() => undefined)
    }
  }

  /** Hosts of a group (or one host by its name) that take part in the run. */
  hostsIn(group: string): readonly string[] {
    const hosts =
      this.lab.groups.get(group) ?? this.lab.hosts.filter(({ name }) => name === group).map(({ name }) => name)
    return hosts.filter(host => !this.failures.has(host) && this.takesPart(host))
  }

  /** Not left out by `--limit`. */
  takesPart(host: string): boolean {
    return this.lab.selected.includes(host)
  }

  /** Only some hosts or roles take part: nothing is removed that the others may need. */
  get isPartial(): boolean {
    return this.#leavesHostsOut || this.options.onlyRoles !== undefined
  }

  /** The name of `isPartial` up to 0.4.0. */
  get limited(): boolean {
    return this.isPartial
  }

  get #leavesHostsOut(): boolean {
    return this.lab.selected.length < this.lab.hosts.length
  }

  /**
   * One connection per host and run, opened when first needed. Failures are not kept, so that the next caller tries
   * again.
   */
  session(host: string): Promise<HostSession> {
    const open = this.#hosts.get(host)
    if (open) return open
    const opening = this.#open(host)
    this.#hosts.set(host, opening)
    opening.catch(() => this.#hosts.delete(host))
    return opening
  }

  async #open(host: string): Promise<HostSession> {
    // A background request may still try another host, and its connection would keep the process alive.
    if (this.#isClosed) throw new Error('the run has ended')
    const found = this.found.get(host) ?? { is: 'absent' }
    if (found.is !== 'running') throw notRunning(host, found, adviseUp(this, 'Start it'))
    const began = performance.now()
    const connection = await this.#connect(host, found)
    this.#roundTripCounters.push(() => connection.roundTrips)
    this.emit({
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
    this.#hosts.set(host, Promise.resolve(session))
    await session.facts
  }

  #readFacts(host: string, connection: Connection): HostSession {
    const firstBoot = factsAfterFirstBoot(connection, this).then(found => {
      this.setFact(hostFact(host), roleFacts(found.facts))
      this.setFact(osFact(host), found.facts.os)
      this.setFact(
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
    const opening = target.open(this.reach()).then(answer => {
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
  async hostWriter(host: string, bundle: readonly UploadEntry[] = []): Promise<HostWriter> {
    this.ahead.end()
    const { connection, facts } = await this.session(host)
    return new HostWriterOverSsh({
      connection,
      facts: await facts,
      emit: this.emit,
      signal: this.signal,
      ...(this.lease ? { permission: this.lease } : {}),
      onCommandStart: what => this.inProgress?.trackCommand(host, what),
      writerOf: target => this.apiWriter(target, host),
      bundle,
      rebooted: () => this.refreshFacts(host),
    })
  }

  /** Returns the writer of an API that exists. Its waits are reported under `name`. */
  async apiWriter<W>(target: ApiTarget<unknown, W>, name: string): Promise<W> {
    const session = await this.api(target)
    if (session.is === 'present') return session.state.writerFor(name)
    throw new Error(`${target.name} is ${session.is === 'unknown' ? `not known: ${session.why}` : 'not there'}`)
  }

  changedOn(target: string): Set<string> {
    const changed = this.#changed.get(target) ?? new Set()
    this.#changed.set(target, changed)
    return changed
  }

  /** Asks for consent to data losses. Lets a step prompt early, before the destructive resources are applied. */
  consent(losses: readonly HostLoss[], question?: ConsentPrompt): Promise<void> {
    return this.gate.consent(losses, question)
  }

  /** Prints a warning once per run, even if every host raises it. */
  warnOnce(text: string): void {
    if (!this.#warnings.has(text)) this.emit({ type: 'notice', level: 'warning', text })
    this.#warnings.add(text)
  }

  remind(text: string): void {
    this.reminders.push(text)
  }

  /** Provides a fact to the roles of later plays. */
  setFact<T>(fact: Fact<T>, value: NoInfer<T> | undefined): void {
    this.ahead.discard()
    this.#facts.set(fact, value)
  }

  /** The name of `setFact` up to 0.4.0, which steps of users' playbooks may call. */
  tell(name: string, value: unknown): void {
    this.setFact(name, value)
  }

  count(target: string, outcome: Outcome | 'unreachable' | 'ignored'): void {
    const count = this.counts.get(target) ?? { ok: 0, changed: 0, unknown: 0, failed: 0, unreachable: 0 }
    const column = outcome === 'would-change' ? 'changed' : outcome
    count[column] = (count[column] ?? 0) + 1
    this.counts.set(target, count)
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

  /** The lab as a role sees it. `onMissingFact` receives the name of each host whose facts are read before they are known. */
  view(host: string, onMissingFact: (host: string) => void = () => undefined): RoleView {
    const inventoryHost = this.lab.hosts.find(({ name }) => name === host)
    const view: RoleView = {
      host,
      groups: inventoryHost?.groups ?? [],
      facts: new Late(hostFact(host), () => view.lab.fact(hostFact(host)).value),
      asked: {
        limited: this.#leavesHostsOut,
        takeOver: this.options.takeOver?.includes(host) ?? false,
        pruneData: this.options.pruneData ?? false,
        inventory: this.lab.asked?.inventory,
      },
      lab: {
        name: this.lab.name,
        key: this.lab.key,
        source: this.lab.source,
        hostsOf: group => this.#membersOf(group),
        firstSelected: group => this.#firstSelected(group),
        addressOf: name => {
          if (!this.#hasHost(name)) throw this.#unknownHostError(name)
          return new Late(`address of ${name}`, () => this.#internalAddress(name))
        },
        publicAddressOf: name =>
          view.lab.addressOf(name).map(address => {
            const found = this.found.get(name)
            return (found?.is === 'running' && found.publicAddress) || address
          }),
        varsOf: (host, role) => resolveVars(role, this.varsOf(host, role.name), view),
        fact: <T>(name: Fact<T>) => {
          const factHost = this.#hostOfFact(name)
          return new Late(name, () => {
            const value = this.#facts.get(name) as T | undefined
            if (value === undefined && factHost !== undefined) onMissingFact(factHost)
            return value
          })
        },
      },
      varsOf: role => view.lab.varsOf(host, role),
    }
    return view
  }

  #membersOf(group: string): readonly string[] {
    const members = this.lab.groups.get(group)
    if (!members)
      addRoleWarning(`the inventory has no group ${group}, so it has no hosts; ${this.#suggestGroup(group)}`)
    return members ?? []
  }

  #firstSelected(group: string): string | undefined {
    const members = this.lab.groups.get(group)
    if (!members) throw new PlaybookError(`the inventory has no group ${group}`, capitalize(this.#suggestGroup(group)))
    return members.find(name => this.takesPart(name))
  }

  #suggestGroup(group: string): string {
    const nonEmpty = [...this.lab.groups].flatMap(([name, members]) => (members.length > 0 ? name : []))
    return didYouMean(group, nonEmpty, 'there are')
  }

  #hasHost = (host: string): boolean => this.found.has(host) || this.lab.hosts.some(({ name }) => name === host)

  #unknownHostError(host: string): PlaybookError {
    const names = this.lab.hosts.map(({ name }) => name)
    return new PlaybookError(`the lab has no host ${host}`, capitalize(didYouMean(host, names, 'there are')))
  }

  /**
   * Returns the host that a fact is about, undefined for a fact that a step provides. Throws if nothing provides it.
   */
  #hostOfFact(name: string): string | undefined {
    if (this.#facts.has(name) && !/^(facts|os|addresses) of /.test(name)) return undefined
    if (this.#factNames?.includes(name)) return undefined
    const [, host] = /^(?:facts|os|addresses) of (.+)$/.exec(name) ?? []
    if (host !== undefined && this.#hasHost(host)) return host
    if (this.#factNames === undefined) return undefined
    if (host !== undefined) throw this.#unknownHostError(host)
    const names = [...new Set([...this.#factNames, ...this.#facts.keys(), 'os of HOST', 'addresses of HOST'])]
    throw new PlaybookError(`no step provides the fact ${name}`, capitalize(didYouMean(name, names, 'there are')))
  }

  #internalAddress(host: string): string | undefined {
    const found = this.found.get(host)
    return found && found.is !== 'unknown' ? found.address : undefined
  }

  varsOf(host: string, role: string): Readonly<Record<string, Json>> {
    return inventoryVarsOf(this.lab, host, role)
  }

  reach(): Reach {
    return reachOf(this)
  }

  /** Round trips of all open connections. */
  roundTrips(): number {
    return this.#roundTripCounters.reduce((total, count) => total + count(), 0)
  }

  async close(): Promise<void> {
    await this.ahead.settled
    this.#isClosed = true
    this.ports.close()
    await this.disconnect()
  }

  /** Closes all sessions; the next caller opens a new one. */
  async disconnect(): Promise<void> {
    const hosts = await Promise.allSettled([...this.#hosts.values()])
    const apis = await Promise.allSettled([...this.#apis.values()])
    this.#hosts.clear()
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

const capitalize = (text: string): string => `${text.slice(0, 1).toUpperCase()}${text.slice(1)}`

/** The parts of a run that targets with their own sessions use. */
function reachOf(run: Run): Reach {
  return {
    lab: run.lab.name,
    stateFolder: run.stateFolder,
    hostsOf: group => run.lab.groups.get(group) ?? [],
    takesPart: host => run.takesPart(host),
    addressOf: host => {
      const found = run.found.get(host)
      return found?.is === 'running' ? found.endpoint.address : undefined
    },
    publishedPort: (host, port) => {
      const found = run.found.get(host)
      return found?.is === 'running' ? found.published?.get(port) : undefined
    },
    readOn: (host, script, timeoutSeconds = 20) => readOn(run, host, script, timeoutSeconds),
    values: run.values,
    shellOn: host => run.hostWriter(host),
    api: target => run.api(target),
    tunnelTo: host =>
      run.found.get(host)?.is === 'running'
        ? (port, at = 'itself') => run.ports.connect(host, port, at === 'itself' ? loopback : undefined)
        : undefined,
    isCheck: run.options.check,
    mayWrite: async () => {
      run.ahead.end()
      await run.lease?.permit()
    },
    consent: losses => run.consent(losses),
    notify: (level, text, options) => run.emit({ type: 'notice', level, text, ...options }),
    waiting: (host, what, limitSeconds, detail) =>
      run.emit({ type: 'wait', host, what, limitSeconds, seconds: 0, ...(detail ? { detail } : {}) }),
    signal: run.signal,
  }
}

async function readOn(run: RunCore, host: string, script: string, timeoutSeconds: number): Promise<Answer<string>> {
  const found = run.found.get(host) ?? { is: 'absent' }
  if (found.is === 'absent') return absent
  if (found.is === 'unknown') return unknown(found.why)
  if (found.is === 'stopped') return unknown(`${host} is stopped`)
  const { connection } = await run.session(host)
  const [answer] = await queryHost(connection, [{ script, timeoutSeconds }])
  if (!answer) return unknown(`${host} gave an incomplete answer`)
  return answer.status === 0
    ? present(answer.stdout)
    : unknown(`${host}: ${answer.stderr || `status ${answer.status}`}`)
}
