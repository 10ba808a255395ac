import type { SshEndpoint } from '../../engine/connection/connection.ts'
import { AndamioError } from '../../engine/errors.ts'
import { orphanAdvice } from '../../engine/provider/provider.ts'
import type { Emit, Failure } from '../../engine/report/events.ts'
import { type Answer, absent, onOperator, present, type Resource, unknown } from '../../engine/resource/resource.ts'
import type { LabLayout } from '../../engine/state/layout.ts'
import type { Account, CachedRead } from './account.ts'
import type { CallName, Ec2Api } from './api.ts'
import { type Journal, visibilitySeconds } from './journal.ts'
import { idTag, isAlive, labTag, type OwnedResource, type Tags } from './resource-info.ts'
import { isServiceError, ServiceError } from './service-error.ts'

/** A lab on EC2, as its resources see it. */
export interface Ec2Lab {
  readonly name: string
  readonly account: Account
  readonly journal: Journal
  readonly layout: LabLayout
  readonly emit: Emit
  readonly signal?: AbortSignal | undefined
  readonly openPorts: readonly OpenPort[]
  /** Hosts by group. */
  readonly groups: ReadonlyMap<string, readonly string[]>
  networks(): Promise<AllowedNetworks>
  /** Sends a request once per run; later callers get the same response. */
  once<T>(what: string, ask: () => Promise<T>): Promise<T>
  readonly network: NetworkSpec
  /** Id of the hosts' VPC. */
  vpc(): Promise<string>
  /** Zone for the first subnet of the lab's own network; undefined: AWS chooses. */
  zone(): Promise<string | undefined>
  /** Allowed types of each host, the preferred one first. */
  readonly types: readonly (readonly string[])[]
  /** Types that the account's free plan has refused in a dry run. */
  readonly ineligibleTypes: Set<string>
  /** For missing hosts that are spread over zones: the planned zone, then those to try if it has no capacity. */
  readonly zonesByHost: Map<string, readonly string[]>
  /** Hosts created in this run. They are still unchanged. */
  readonly createdHosts: Set<string>
  /** Hosts whose expiry was changed in this run: their own timers are outdated. */
  readonly expiryChanged: Set<string>
  /** Image id from the inventory, in place of the newest image. */
  readonly image?: string | undefined
  readonly login: Login
  readonly hostKeys: 'delivered' | 'console'
  /** Waits until a host's SSH server responds; false on timeout. */
  isReachable(host: string, endpoint: SshEndpoint, limitSeconds: number, signal?: AbortSignal): Promise<boolean>
}

export interface Login {
  readonly user: string
  /** Jump hosts, outermost first. With them, hosts are reached at their private addresses. */
  readonly jump: readonly SshEndpoint[]
}

interface NetworkSpec {
  readonly vpc?: string | undefined
  readonly subnet?: string | undefined
  /** IPv4 CIDR block of the lab's own VPC and its first subnet, such as 10.60.0.0/24. */
  readonly own?: string | undefined
  /** From the inventory. The first subnet is in the first zone. */
  readonly zones: readonly string[]
}

/** Determines the tags and names of everything in a lab. */
export interface Identity {
  readonly name: string
  readonly journal: Pick<Journal, 'id'>
}

/** Tags for every resource of a lab. The lab must have an id. */
export function labTags({ name, journal }: Identity, more: Tags = {}): Tags {
  const { id } = journal
  if (id === undefined) throw new Error(`lab ${name} has no id yet`)
  return { Name: ['andamio', name].join('-'), ...more, [labTag]: name, [idTag]: id }
}

/** Prefix for names that must be unique in an account. */
export const namePrefix = ({ name, journal }: Identity): string => `andamio-${name}-${journal.id}`

/**
 * Explains why a resource must not be changed: it belongs to another lab of this name, or someone set our tag by hand.
 * Undefined if all are ours.
 */
export function findOwnershipConflict(
  { name, journal, account }: Pick<Ec2Lab, 'name' | 'journal' | 'account'>,
  resources: readonly OwnedResource[],
): string | undefined {
  const other = resources.find(({ lab }) => lab === undefined || lab !== journal.id)
  if (!other) return undefined
  if (other.lab === undefined)
    return (
      `${other.id} in ${account.region} carries the tag ${labTag}=${name} and no ${idTag}, so it does not belong to a lab; ` +
      `to keep it, remove its tag ${labTag}; otherwise delete it by hand`
    )
  const ours = journal.id === undefined ? 'this machine knows no lab of this name' : `ours is ${journal.id}`
  return `the account has another lab ${name} in ${account.region}: ${other.id} belongs to lab id ${other.lab}, and ${ours}`
}

/**
 * Returns the resources unchanged. Throws if one belongs to another lab: the probe then reports `unknown`, and nothing
 * is changed.
 */
export function requireOwned<T extends OwnedResource>(
  lab: Pick<Ec2Lab, 'name' | 'journal' | 'account'>,
  resources: readonly T[],
): readonly T[] {
  const why = findOwnershipConflict(lab, resources)
  if (why !== undefined) throw new Error(why)
  return resources
}

/** Resources with this lab's id. Only these are removed; a matching name is not enough. */
export const filterOwned = <T extends OwnedResource>(
  { journal: { id } }: Pick<Ec2Lab, 'journal'>,
  resources: readonly T[],
): readonly T[] => (id === undefined ? [] : resources.filter(({ lab }) => lab === id))

/**
 * The id that distinguishes this lab from others of its name in the same account. None is chosen while the name is
 * taken.
 */
export const labId = (lab: Ec2Lab): Resource<string, undefined> => ({
  kind: 'ec2-lab-id',
  id: lab.name,
  probe: onOperator(() => readState(lab)),
  diff: current =>
    current.is === 'present' ? [] : [{ attribute: 'id', before: null, after: { late: 'chosen at creation' } }],
  apply: async () => lab.journal.initialize(),
})

/** Resources tagged with the lab's name in this account and region, with any id. */
export async function listByLabName({ account, network }: Ec2Lab): Promise<readonly OwnedResource[]> {
  const resources = await Promise.all([
    account.instances.get().then(seen => seen.filter(isAlive)),
    account.groups.get(),
    account.keys.get(),
    network.own === undefined ? [] : account.network.vpcs.get(),
  ])
  return resources.flat()
}

async function readState(lab: Ec2Lab): Promise<Answer<string>> {
  if (lab.journal.id !== undefined) return present(lab.journal.id)
  const why = findOwnershipConflict(lab, await listByLabName(lab))
  return why === undefined ? absent : unknown(why)
}

/**
 * Returns `lab-name-taken` if the account has a lab of this name in this region and nothing of ours: the two would be
 * confused. If both labs have resources, each resource's probe reports the conflict.
 */
export async function findNameConflict(
  lab: Pick<Ec2Lab, 'account' | 'journal' | 'name'>,
): Promise<Failure | undefined> {
  const { account, journal, name } = lab
  const [instances, groups, keys] = await Promise.all([
    account.instances.get(),
    account.groups.get(),
    account.keys.get(),
  ])
  const resources = [...instances.filter(isAlive), ...groups, ...keys]
  // Resources without a lab id belong to no lab.
  const conflict = resources.find(one => one.lab !== undefined && one.lab !== journal.id)
  if (conflict === undefined || filterOwned(lab, resources).length > 0) return undefined
  const lack = journal.isDamaged ? 'is damaged' : 'has no lab id'
  const known = journal.id === undefined ? lack : `has the id ${journal.id}, which no resource has`
  return {
    code: 'lab-name-taken',
    message: `The account has a lab ${name} in ${account.region}, which was not made from this state folder`,
    place: `EC2 in ${account.region}, ${conflict.id}`,
    cause: `${conflict.id} carries ${idTag}=${conflict.lab}, and ${journal.file} ${known}`,
    next:
      'Run the same command as the user and with the XDG_STATE_HOME of the other lab, or give this lab another ' +
      `name in its inventory. To share it: docs/guides/access.md#share-a-lab. ${orphanAdvice}`,
  }
}

/**
 * Creates a resource that must exist only once, journalling the request first. `duplicateCode` is EC2's error code for
 * a duplicate (created by an earlier run, not listed yet). Without one, each request would create another.
 */
export async function createOnce(
  { account, journal }: Ec2Lab,
  what: string,
  call: CallName,
  send: (api: Ec2Api) => Promise<unknown>,
  duplicateCode?: string,
): Promise<void> {
  try {
    await account.call(
      call,
      api => {
        // Refresh the timestamp on each attempt: a late request is listed late.
        journal.recordRequest(what)
        return send(api)
      },
      { once: duplicateCode === undefined },
    )
  } catch (error) {
    if (duplicateCode !== undefined && isServiceError(error, duplicateCode)) return
    // After a refusal nothing was created. Without a response, that is unknown.
    if (error instanceof ServiceError && error.answered) journal.clearRequest(what)
    throw error
  }
}

/** Waits until EC2 lists a change (eventual consistency). Throws `ec2-not-shown`. */
export async function waitUntilListed<S>(
  lab: Ec2Lab,
  cachedRead: CachedRead<S>,
  isListed: (seen: S) => boolean,
  what: string,
): Promise<void> {
  const wait = { who: lab.name, what: `the ${what} to be listed`, limitSeconds: visibilitySeconds }
  if (await lab.account.poll(cachedRead, seen => (isListed(seen) ? true : undefined), wait))
    return lab.journal.clearRequest(what)
  throw new AndamioError({
    code: 'ec2-not-shown',
    message: `EC2 has made the ${what} of lab ${lab.name} but does not list it`,
    place: `EC2 in ${lab.account.region}`,
    cause: `it did not appear within ${visibilitySeconds} s`,
    next:
      'Run the same command again; it will find the created resource. ' +
      'If the problem remains, check whether AWS has an outage (health.aws.amazon.com).',
  })
}

/** Sources that may reach a port: hosts of a group, the operator's network, or the network of the lab's clients. */
export type TrafficSource = { readonly group: string } | 'operators' | 'clients'

/** One entry in the table of open ports. All other ports are closed. */
export interface OpenPort {
  /** Hosts in this group, or `all`. */
  readonly to: string
  readonly from: TrafficSource
  readonly protocol: 'tcp' | 'udp'
  /** First and last port. */
  readonly ports: readonly [number, number]
  readonly what: string
  /** Set if the lab works without it, so that `doctor` does not require it. */
  readonly isOptional?: boolean
}

/** Groups with a security group of their own: those that the table names as source or target. */
export function listSecurityGroupNames(
  table: readonly OpenPort[],
  hosts: ReadonlyMap<string, readonly string[]>,
): readonly string[] {
  const named = table.flatMap(({ to, from }) => (typeof from === 'object' ? [to, from.group] : [to]))
  return [...new Set(['all', ...named])].filter(group => group === 'all' || (hosts.get(group) ?? []).length > 0)
}

export interface AllowedNetworks {
  readonly operators: readonly string[]
  readonly clients: readonly string[]
}
