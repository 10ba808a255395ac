import type { SshEndpoint } from '../connection/connection.ts'
import type { LabHosts } from '../inventory/lab.ts'
import type { Emit, Failure, Json } from '../report/events.ts'
import type { Answer, AnyResource, Ref } from '../resource/resource.ts'

/** State of a host, as its provider sees it. */
export type Found =
  | {
      readonly is: 'running'
      readonly endpoint: SshEndpoint /** Address the lab's hosts use among themselves. */
      readonly address: string
      /** Address for clients outside the hosts' network, if it differs from `address`. It may change at each start. */
      readonly publicAddress?: string
      /**
       * Set if this machine reaches only these ports of the host, under other numbers at the endpoint's address:
       * `49154` for 6443. All others are reached through its SSH connection.
       */
      readonly published?: ReadonlyMap<number, number>
    }
  /**
   * With the address that the host will have, if it is known already, and a more precise state from the provider: `it
   * is suspended`.
   */
  | {
      readonly is: 'stopped' | 'absent'
      readonly address?: string
      readonly why?: string
      /** The provider is starting it, or does not show its address at the moment. */
      readonly isChanging?: true
    }
  | { readonly is: 'unknown'; readonly why: string }

/** The same information as text and as data. */
export interface Description {
  readonly text: string
  readonly data?: Readonly<Record<string, Json>>
}

/** Resources on the operator's side: shared ones, and those of each host. */
export interface ProviderPlan {
  readonly shared: readonly AnyResource[]
  /** Converged in parallel. */
  readonly hosts: ReadonlyMap<string, readonly AnyResource[]>
  /** Hosts that the others need until they stop, such as their NFS server; these are removed last. */
  readonly last?: readonly string[]
}

/**
 * Where hosts come from. Expressed as resources of this machine or an account, so that `--check` shows what would be
 * created and destroyed by the same code that does it.
 */
export interface NewCosts {
  /** `make 2 instances in ..., for ...` */
  readonly what: string
  /** The inventory has a limit on the price, and the lab keeps it. */
  readonly isWithinLimit: boolean
  /** The setting that would accept this price: `set ... in the inventory`. None does if the price is unknown. */
  readonly howToLimit: string | undefined
}

export interface Provider {
  readonly name: string
  /** Set if hosts existed before the lab and must stay: `down` refuses them without `--uninstall`. */
  readonly hostsStay?: true
  /** Throws one error that names everything missing and how to get it. Not called by `--check`. */
  preflight(): Promise<void>
  /**
   * Returns problems that would keep hosts from being created now: `--check` reports them beside its plan, the real run
   * ends with the first. Throws if the inventory itself is invalid. Reads only.
   */
  findBlockers?(): Promise<readonly Failure[]>
  /**
   * For `--check`. If the account cannot be read and this machine knows no such lab, the provider answers from now on as
   * for a new lab. Returns the error with which the run ends after its plan.
   */
  assumeNewIfInaccessible?(): Promise<Error | undefined>
  /** Hosts that this run creates will report the memory of the machine that they share, and not their own limit. */
  allowOvercommit?(): void
  /** The one-time setup that this machine still needs, if any; `findBlockers` reports it too. Reads only. */
  findSetup?(): Promise<Setup | undefined>
  /** What this run will create or start that costs money from then on. Reads only. */
  describeNewCosts?(): Promise<NewCosts | undefined>
  /** Where the hosts are, if not on this machine: `account 123456789012 at AWS, eu-west-1`. Reads only. */
  place?(): Promise<string>
  /** Whether anything that was created from this state folder exists in the current account and region. Reads only. */
  hasResources?(): Promise<boolean>
  /**
   * Fills an empty state folder with the records that `destroy` needs to remove the existing lab of this name, even
   * one of another user. Changes nothing else.
   */
  recover?(): Promise<void>
  /** Whether hosts of this name run although their state folder has certainly been deleted. Reads only. */
  isOrphaned?(): Promise<boolean>
  /** Differences between existing hosts and the inventory that `create` does not change, one sentence each. They stop `up`. */
  unappliedDifferences?(): Promise<readonly string[]>
  /**
   * Advice if this name belongs to another operator's lab, whose hosts would be reported as absent. Undefined if there
   * is none. Reads only.
   */
  findNameConflict?(): Promise<Failure | undefined>
  /** CPU architecture of a host that may not exist yet, as `uname -m` or Go names it. Reads only. */
  architecture?(host: string): Promise<string | undefined>
  /** The type that a host has or will get, which may be one of its `otherTypes`. Sends no request. */
  instanceType?(host: string): string | undefined
  /** State of the inventory's hosts, and of those in `also`, which are no longer in the inventory. */
  find(also?: readonly string[]): Promise<ReadonlyMap<string, Found>>
  /** Drops what `find` has cached. */
  refresh?(): void
  /** A warning if hosts will soon be deleted by their time limit, as last seen. Sends no request. */
  expiryWarning?(): string | undefined
  /** Address at which the hosts reach this machine; undefined if there is none yet, or if they cannot reach it. */
  operatorAddress(): string | undefined
  /** The network namespace of `operatorAddress`, if it is not this machine's own. */
  findOperatorNamespace?(): Promise<Namespace | undefined>
  /** Shared resources first, then the hosts. A stopped host is started, never replaced. */
  create(): ProviderPlan
  /**
   * For each host, the resources that shut it down cleanly and keep its disk. A host that is stopped or absent has no
   * difference. Missing if `create` could not start the hosts again.
   */
  stop?(): ProviderPlan['hosts']
  /** Like `stop`, but without a shutdown: programs get no signal, and what they have not synced may be lost. */
  cutPower?(): ProviderPlan['hosts']
  /** Hosts first, then shared resources. */
  destroy(): ProviderPlan
  /**
   * Parts of the lab that cost money by the hour, as last seen, and how to remove them: for a run that ends early.
   * Sends no request, because it may be called at any moment. Undefined if there are none.
   */
  billableLeftovers?(): Description | undefined
  /** Resources that are applied on a host at its first login, before all others. */
  firstLogin?(host: string): readonly AnyResource[]
  /** Leftovers that still carry the lab's name; called after removal. */
  findLeftovers?(): Promise<Leftovers>
  /** Expected cost of the lab in the inventory: a sentence. Sends no request. */
  estimate?(): string
  /** What the running lab costs, and when its first host expires, as last seen. Sends no request. */
  describeTerms?(): { readonly price: string; readonly expires?: string }
  /** Everything that costs money by the hour, for all labs in the same place as this one. */
  bill?(): Promise<Bill>
  /** Predicted probe result on a host freshly created from this provider's image; undefined if it is not known. */
  pristine(host: string, kind: string, id: string): Answer<Json> | undefined
  /** Receives the results each time a host is probed. */
  onProbed?(host: string, answers: ReadonlyMap<Ref, Answer<Json>>): void
}

export interface Namespace {
  /** Command prefix that enters the namespace. */
  readonly enter: readonly string[]
  /** Unique among the existing namespaces. */
  readonly id: string
}

/** What an administrator must do once on this machine. */
export interface Setup {
  /** What is missing, one phrase each. */
  readonly causes: readonly string[]
  /** For `sh -ec`, as root. */
  readonly script: string
}

/** Resources that are left after removal, one line each. */
export interface Leftovers {
  readonly ours: readonly string[]
  /** Belongs to other labs or to none, so it must stay. */
  readonly others: readonly string[]
}

export interface Bill {
  readonly hosts: readonly BilledHost[]
  /** Unattached disks. Attached disks are included in the price of their hosts. */
  readonly disks: readonly BilledDisk[]
}

/** A host that costs money, of this lab or another one. */
export interface BilledHost {
  readonly lab: string
  /** Id of the lab, which distinguishes labs with the same name. */
  readonly id: string
  readonly host: string
  readonly state: string
  readonly type: string
  /** Last start: ISO 8601. */
  readonly since?: string
  /** When the host shuts itself down: ISO 8601. */
  readonly expires?: string
  /** In the host's current state. Missing if the price is unknown. */
  readonly usdPerHour?: number
}

/** A remaining disk that costs money, of this lab or another one. */
export interface BilledDisk {
  readonly lab: string
  readonly id: string
  /** The provider's id. */
  readonly disk: string
  readonly gibibytes: number
  /** ISO 8601. */
  readonly since?: string
  readonly usdPerHour: number
}

export interface ProviderContext {
  readonly lab: LabHosts
  /** `$XDG_STATE_HOME/andamio/<key>`, 0700: keys, known_hosts, process identities. */
  readonly stateFolder: string
  /** `$XDG_CACHE_HOME/andamio`: files that can be made again. */
  readonly cacheFolder: string
  readonly emit: Emit
  /** Aborted when the run is interrupted: ends all waits. */
  readonly signal?: AbortSignal
}

/** The end of the advice for `lab-name-taken`. */
export const orphanAdvice =
  'If that lab is yours and its state folder is lost, down --orphans removes it with all its data.'

/** The month that prices refer to. */
export const hoursOfMonth = 730
