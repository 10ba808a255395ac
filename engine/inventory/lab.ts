import type { Json } from '../report/events.ts'
import type { AppEntry } from './app-entry.ts'

export interface InventoryHost {
  readonly name: string
  /** Every group of the host, `all` first. */
  readonly groups: readonly string[]
  /** Fields for its provider: `memory`, `cpus`, `address`, `user`, `type` ...; validated by the provider's schema. */
  readonly size: Readonly<Record<string, Json>>
  /**
   * By role: `{ 'nfs-server': { path: '/srv' } }`; merged from the inventory, the host's groups and the host, in this
   * order.
   */
  readonly vars: Readonly<Record<string, Readonly<Record<string, Json>>>>
}

/** A number of hosts, or a share of them such as `25%`. */
type BatchSize = number | string
/** The size of each batch of a rollout. In a list, the last size repeats. */
export type Serial = BatchSize | readonly BatchSize[]
export const percentage = /^([1-9]\d?|100)%$/

export interface RoleEntry {
  /** A file, a folder or an npm package, as written. */
  readonly role: string
  /** Groups or hosts. */
  readonly on: readonly string[]
  readonly stage: 'before-cluster' | 'after-cluster'
  readonly serial?: Serial | undefined
  /** Names of earlier roles that must have finished on all their hosts. */
  readonly after?: readonly string[] | undefined
  /** Variables of this entry, which override host and group variables. */
  readonly vars?: Readonly<Record<string, Json>> | undefined
  /** Its line in the inventory. */
  readonly place: string
}

/** A file that `mirror --export` has written. */
export interface MirrorArchive {
  /** A URL or a path. */
  readonly archive: string
  readonly sha256: string
}

/** An inventory after parsing, validation and selection. */
export interface LabHosts {
  /** The lab's name: `[a-z][a-z0-9-]{0,19}`. */
  readonly name: string
  /** Set during a run; see `labKey`. */
  readonly key?: string | undefined
  /** Path of the inventory, relative to the working folder, for messages. */
  readonly file: string
  /** `--inventory` and `--source` from the command line; undefined if neither was given. */
  readonly asked?: {
    readonly inventory: string | undefined
    /** See `LabSelection`. */
    readonly isImplied?: boolean | undefined
    readonly source?: 'mirror' | 'upstream' | undefined
  }
  readonly provider: 'local' | 'static' | 'ec2' | 'vagrant' | 'multipass' | 'docker'
  /** The provider's own settings, validated by its schema. */
  readonly settings: Readonly<Record<string, Json>>
  /** Source of packages and images. */
  readonly source: 'mirror' | 'upstream'
  /** Imported in place of building the mirror. */
  readonly mirror?: MirrorArchive
  /** Whether every loss of data is refused; undefined keeps the lab's stored setting. */
  readonly protect?: boolean
  /** `up` prepares the hosts, and leaves the cluster to the user. */
  readonly manualCluster?: true
  /** The file of the lab's own playbook, as it is written. */
  readonly playbook?: string
  /** Every host of the lab, even with `--limit`: roles need the whole lab, e.g. to keep export lists complete. */
  readonly hosts: readonly InventoryHost[]
  /** Names of the hosts that match `--limit`, by default all: plays run only on these. */
  readonly selected: readonly string[]
  /** Hosts by group, including `all`, in the inventory's order. */
  readonly groups: ReadonlyMap<string, readonly string[]>
  readonly apps?: Readonly<Record<string, AppEntry>>
  /** Folders of the user's own systems, as written in the inventory. */
  readonly systems?: readonly string[]
  /** The user's own roles; undefined without the key `roles`. */
  readonly roles?: readonly RoleEntry[]
  /** Variables of roles that run on no host, such as `manifests`. */
  readonly vars: Readonly<Record<string, Readonly<Record<string, Json>>>>
}

/** Name of a lab's files on this machine: the lab's name, or e.g. `lab.ec2` if another lab shares that name. */
export const labKey = ({ name, key = name }: Pick<LabHosts, 'name' | 'key'>): string => key

/** The variables of a role, wherever the inventory sets them. `entryRoles` has the role of each entry of `roles:`. */
export const allVarsOf = (
  { vars, hosts, roles = [] }: LabHosts,
  role: string,
  entryRoles: readonly string[] = [],
): readonly Readonly<Record<string, Json>>[] =>
  [
    vars[role],
    ...hosts.map(host => host.vars[role]),
    ...roles.filter((_, index) => entryRoles[index] === role).map(entry => entry.vars),
  ].filter(found => found !== undefined)

/**
 * Default of a role's variable that comes from the lab: the addresses of a group. An inventory may set a list instead.
 */
export class AddressesOf {
  readonly group: string
  constructor(group: string) {
    this.group = group
  }
}

/** Default of a variable: the addresses of all hosts in a group, known once they exist. */
export const addressesOf = (group: string): AddressesOf => new AddressesOf(group)
