import type { LabHosts } from '../../inventory/lab.ts'
import type { Provider } from '../../provider/provider.ts'
import type { Emit } from '../../report/events.ts'
import type { Reach } from '../../resource/probe.ts'
import { type Backups, LossGate } from '../consent/loss-gate.ts'
import type { InProgress, OnAnswers, RunCore, RunDependencies, RunOptions } from '../context.ts'
import { Ending } from '../ending/ending.ts'
import type { Holder } from '../locks/lab-lock.ts'
import type { LabLease } from '../locks/lease.ts'
import { defineFact } from '../roles/fact.ts'
import type { FoldRule } from '../roles/folds.ts'
import type { AnyRole, RoleView } from '../roles/role.ts'
import { Facts } from './facts.ts'
import { SharedValues } from './host-values.ts'
import { Hosts } from './hosts.ts'
import { leaseFor } from './lab-lease.ts'
import { LocalFiles } from './local-files.ts'
import { loopback, Ports } from './ports.ts'
import { ReadAhead } from './read-ahead.ts'
import { Results } from './results.ts'
import { createRoleView } from './role-view.ts'

export const backupsFact = defineFact<(run: Run) => Backups>('backups')

/** Holds the parts of one run of a playbook. A step gets all of them; a function takes the part that it uses. */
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

  readonly hosts: Hosts
  readonly ports: Ports
  readonly facts: Facts
  readonly ending: Ending = new Ending(this)
  readonly gate: LossGate = new LossGate(this, () => this.facts.get(backupsFact)?.(this))
  readonly results: Results = new Results()
  readonly localFiles: LocalFiles = new LocalFiles()
  readonly ahead: ReadAhead = new ReadAhead()
  readonly values: SharedValues = new SharedValues(({ host, script, timeoutSeconds }) =>
    this.hosts.readOn(host, script, timeoutSeconds),
  )
  foldRule: FoldRule | undefined
  /** The playbook that is performed. */
  playbook: {
    readonly steps: readonly { readonly rolesOn?: ((run: Run, target: string) => readonly AnyRole[]) | undefined }[]
    readonly report?: string | undefined
  } = { steps: [] }

  readonly #warnings = new Set<string>()

  constructor(parts: RunDependencies) {
    this.options = parts.options
    this.lab = parts.lab
    this.provider = parts.provider
    this.stateFolder = parts.stateFolder
    this.emit = parts.emit
    this.signal = parts.signal
    this.onAnswers = parts.onAnswers
    this.inProgress = parts.inProgress
    this.heldBy = parts.heldBy
    this.facts = new Facts(parts, () => this.ahead.discard())
    this.hosts = new Hosts(this, parts.connect)
    this.ports = new Ports(this.hosts)
    this.lease = parts.lease && leaseFor(this, parts.lease)
  }

  /** The lab as a role sees it. `onMissingFact` receives the name of each host whose facts are read before they are known. */
  view(host: string, onMissingFact: (host: string) => void = () => undefined): RoleView {
    return createRoleView(this, host, onMissingFact)
  }

  /** The lab as a resource or an API sees it. */
  reach(): Reach {
    return reachOf(this)
  }

  /** Prints a warning once per run, even if every host raises it. */
  warnOnce(text: string): void {
    if (!this.#warnings.has(text)) this.emit({ type: 'notice', level: 'warning', text })
    this.#warnings.add(text)
  }

  async close(): Promise<void> {
    await this.ahead.settled
    this.ports.close()
    await this.hosts.close()
  }
}

function reachOf(run: Run): Reach {
  const { hosts } = run
  return {
    lab: run.lab.name,
    stateFolder: run.stateFolder,
    hostsOf: group => run.lab.groups.get(group) ?? [],
    takesPart: host => hosts.takesPart(host),
    addressOf: host => {
      const found = hosts.found.get(host)
      return found?.is === 'running' ? found.endpoint.address : undefined
    },
    publishedPort: (host, port) => {
      const found = hosts.found.get(host)
      return found?.is === 'running' ? found.published?.get(port) : undefined
    },
    readOn: (host, script, timeoutSeconds) => hosts.readOn(host, script, timeoutSeconds),
    values: run.values,
    shellOn: host => hosts.writer(host),
    api: target => hosts.api(target),
    tunnelTo: host =>
      hosts.found.get(host)?.is === 'running'
        ? (port, at = 'itself') => run.ports.connect(host, port, at === 'itself' ? loopback : undefined)
        : undefined,
    isCheck: run.options.check,
    mayWrite: async () => {
      run.ahead.end()
      await run.lease?.permit()
    },
    consent: losses => run.gate.consent(losses),
    notify: (level, text, options) => run.emit({ type: 'notice', level, text, ...options }),
    waiting: (host, what, limitSeconds, detail) =>
      run.emit({ type: 'wait', host, what, limitSeconds, seconds: 0, ...(detail ? { detail } : {}) }),
    signal: run.signal,
  }
}
