import type { InternetGateway, RouteTable, Subnet, Vpc } from '@aws-sdk/client-ec2'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { backoff, notYet, type Polling, pollUntil } from '../../engine/process/poll.ts'
import type { Emit } from '../../engine/report/events.ts'
import { type CallName, type Ec2Api, findAccountId } from './api.ts'
import { Requests } from './requests.ts'
import {
  type InstanceInfo,
  idTag,
  isAlive,
  type KeyPairSummary,
  labFilters,
  type OwnedResource,
  readTags,
  type SecurityGroupInfo,
  toInstanceInfo,
  toKeyPairSummary,
  toSecurityGroupInfo,
  zoneTag,
} from './resource-info.ts'
import type { Clock } from './retry.ts'

/** A value with the sequence number of the read that returned it. */
interface Snapshot<T> {
  readonly sequence: number
  readonly value: T
}

/**
 * Cache of one remote read. Concurrent callers share a request. After `invalidate`, reads that began earlier are not
 * reused.
 */
export class CachedRead<T> {
  readonly #read: () => Promise<T>
  #sequence = 0
  #cached: Promise<Snapshot<T>> | undefined
  /** Result of the last successful read, for callers that cannot wait. */
  last: T | undefined

  constructor(read: () => Promise<T>) {
    this.#read = read
  }

  /** Returns the cached value; reads again if something has changed since. */
  async get(): Promise<T> {
    return (await this.getNewerThan(0)).value
  }

  /** Returns a read that began after the one with this sequence number. With 0 the cached one is enough. */
  async getNewerThan(sequence: number): Promise<Snapshot<T>> {
    if (this.#sequence <= sequence) this.invalidate()
    this.#cached ??= this.#startRead()
    return this.#cached
  }

  invalidate(): void {
    this.#cached = undefined
  }

  #startRead(): Promise<Snapshot<T>> {
    this.#sequence += 1
    const sequence = this.#sequence
    const cachedRead = this.#read().then(value => {
      this.last = value
      return { sequence, value }
    })
    cachedRead.catch(() => {
      // The next call tries again.
      if (this.#cached === cachedRead) this.#cached = undefined
    })
    return cachedRead
  }
}

interface AccountOptions {
  readonly lab: string
  readonly region: string
  readonly clock: Clock
  readonly emit: Emit
  readonly signal?: AbortSignal | undefined
  /** The hosts are in a VPC created for the lab. */
  readonly ownNetwork?: boolean
  /** For the advice of errors. */
  readonly inventory?: LabHosts
  open(region: string): Ec2Api
}

interface Wait {
  /** What is waiting: a host, or the lab. */
  readonly who: string
  readonly what: string
  readonly limitSeconds: number
}

/**
 * Error codes for a resource that one EC2 server already lists and another does not ("Eventual consistency in the
 * Amazon EC2 API", developer guide). The lab creates all these resources itself.
 */
const notFoundYet =
  /^Invalid(InstanceID|Group|SecurityGroupID|KeyPair|InternetGatewayID|GatewayID|RouteTableID)\.NotFound$/
/** Adds the VPC and subnet codes, for a lab with its own VPC. IDs from the inventory may simply be wrong. */
const notFoundYetWithVpc = new RegExp(`${notFoundYet.source}|^Invalid(VpcID|SubnetI[Dd])\\.NotFound$`)
/** For these calls "not found" is a valid response: removal code checks that resources are gone. */
const acceptsNotFound = /^(describe|delete|detach|revoke)/

/** All resources in an account that are tagged with the lab's name. Every EC2 call goes through here. */
export class Account {
  readonly region: string
  readonly lab: string
  readonly clock: Clock
  readonly instances: CachedRead<readonly InstanceInfo[]>
  readonly groups: CachedRead<readonly SecurityGroupInfo[]>
  readonly keys: CachedRead<readonly KeyPairSummary[]>
  readonly network: OwnNetwork
  /** Instances that RunInstances returned in this run and EC2 does not list yet, by id. */
  readonly #launched = new Map<string, InstanceInfo>()
  readonly #options: AccountOptions
  readonly #requests: Requests
  /** For a plan without access to AWS: every listing is empty, and sends no request. */
  isAssumedEmpty = false

  constructor(options: AccountOptions) {
    this.#options = options
    this.region = options.region
    this.lab = options.lab
    this.clock = options.clock
    this.#requests = new Requests({
      ...options,
      hasInstances: () => this.lastInstances?.some(isAlive) ?? false,
      onRetry: (what, limitSeconds, detail) => this.#reportWait({ who: this.lab, what, limitSeconds }, detail),
    })
    const filters = { Filters: labFilters(options.lab) }
    this.instances = new CachedRead(async () => {
      const pages = await this.pages('describeInstances', (api, NextToken) =>
        api.describeInstances({ ...filters, ...NextToken }),
      )
      const listed = pages.flatMap(({ Reservations = [] }) =>
        Reservations.flatMap(({ Instances = [] }) => Instances.map(toInstanceInfo)),
      )
      for (const { id } of listed) this.#launched.delete(id)
      return [...listed, ...this.#launched.values()]
    })
    this.groups = new CachedRead(async () => {
      const pages = await this.pages('describeSecurityGroups', (api, NextToken) =>
        api.describeSecurityGroups({ ...filters, ...NextToken }),
      )
      return pages.flatMap(({ SecurityGroups = [] }) => SecurityGroups.map(toSecurityGroupInfo))
    })
    this.keys = new CachedRead(async () => {
      if (this.isAssumedEmpty) return []
      const { KeyPairs = [] } = await this.call('describeKeyPairs', api => api.describeKeyPairs(filters))
      return KeyPairs.map(toKeyPairSummary)
    })
    this.network = new OwnNetwork(this)
  }

  /** Adds an instance that AWS has started: it exists, and costs money, even while EC2 does not list it. */
  recordLaunch(instance: InstanceInfo): void {
    this.#launched.set(instance.id, instance)
    this.instances.invalidate()
  }

  /** Instances as last read, and those launched since. Sends no request; undefined if nothing was read yet. */
  get lastInstances(): readonly InstanceInfo[] | undefined {
    const { last } = this.instances
    return last && [...new Map([...this.#launched, ...last.map(one => [one.id, one] as const)]).values()]
  }

  /**
   * Sends a call, with retries (see `withRetries`). Throws a `ServiceError` if EC2 refuses it. `once`: never repeat a
   * call that may have been carried out, because it would take effect twice.
   */
  async call<T>(name: CallName, send: (api: Ec2Api) => Promise<T>, { once = false } = {}): Promise<T> {
    const writes = !/^(describe|get)/.test(name)
    const retryableCodes = this.#options.ownNetwork ? notFoundYetWithVpc : notFoundYet
    const notFoundCodes = acceptsNotFound.test(name) ? undefined : retryableCodes
    try {
      return await this.#requests.send(name, send, { once, isReadOnly: !writes, notFoundCodes })
    } finally {
      if (writes)
        for (const cachedRead of [this.instances, this.groups, this.keys, this.network]) cachedRead.invalidate()
    }
  }

  async pages<T extends { readonly NextToken?: string | undefined }>(
    name: CallName,
    send: (api: Ec2Api, next: { readonly NextToken?: string }) => Promise<T>,
  ): Promise<readonly T[]> {
    if (this.isAssumedEmpty) return []
    const pages: T[] = []
    let next: { readonly NextToken?: string } = {}
    for (;;) {
      const page = await this.call(name, api => send(api, next))
      pages.push(page)
      if (!page.NextToken) return pages
      next = { NextToken: page.NextToken }
    }
  }

  /**
   * Polls until `found` returns a value. Hosts that wait at the same time share requests. Returns undefined on timeout.
   */
  poll<S, T>(cachedRead: CachedRead<S>, found: (seen: S) => T | undefined, wait: Wait): Promise<T | undefined> {
    let sequence = 0
    return pollUntil<T, undefined>(this.polling(wait, backoff(2, 30)), async () => {
      const seen = await cachedRead.getNewerThan(sequence)
      sequence = seen.sequence
      return found(seen.value) ?? notYet()
    })
  }

  /** Options of `pollUntil` with this run's clock, signal and events. */
  polling(wait: Wait, everySeconds: Polling<unknown>['everySeconds'], detail?: string): Polling<unknown> {
    const { clock: timer, signal } = this.#options
    return {
      limitSeconds: wait.limitSeconds,
      everySeconds,
      timer,
      signal,
      onWait: () => this.#reportWait(wait, detail),
    }
  }

  #reportWait({ who, what, limitSeconds }: Wait, detail?: string): void {
    this.#options.emit({ type: 'wait', host: who, what, limitSeconds, seconds: 0, ...(detail ? { detail } : {}) })
  }
}

/** `account 123456789012 at AWS, eu-west-1`: where a run makes its changes. Fetched once per run. */
export async function describeAccount({
  account,
  once,
}: {
  readonly account: Account
  once<T>(what: string, ask: () => Promise<T>): Promise<T>
}): Promise<string> {
  const owner = await once('owner', () => account.call('describeSecurityGroups', findAccountId))
  return `${owner === undefined ? 'the account of these credentials' : `account ${owner}`} at AWS, ${account.region}`
}

/** A VPC, subnet or internet gateway of the lab. `vpc` is its VPC, if any. */
export interface NetworkPartInfo extends OwnedResource {
  readonly vpc: string | undefined
  /** IPv4; for VPCs and subnets. */
  readonly cidr?: string | undefined
  /** For subnets. */
  readonly zone?: string | undefined
  /** For subnets: it was added for hosts that are spread over zones. */
  readonly isSecondary?: boolean
  /** For VPCs: all CIDR blocks that subnets can use. */
  readonly ranges?: readonly string[]
}

/** Main route table of a VPC. AWS creates it with the VPC, without tags. */
interface RouteTableInfo {
  readonly table: string
  /** Target of the default route; undefined if there is none. */
  readonly gateway: string | undefined
}

export const defaultRouteCidr = '0.0.0.0/0'

/** Sends the requests of one lab. */
interface Pager {
  readonly lab: string
  pages<T extends { readonly NextToken?: string | undefined }>(
    name: CallName,
    send: (api: Ec2Api, next: { readonly NextToken?: string }) => Promise<T>,
  ): Promise<readonly T[]>
}

/** The lab's VPC and its parts, as EC2 lists them. Each part is read on first use. */
class OwnNetwork {
  readonly vpcs: CachedRead<readonly NetworkPartInfo[]>
  readonly subnets: CachedRead<readonly NetworkPartInfo[]>
  readonly gateways: CachedRead<readonly NetworkPartInfo[]>
  /** Main route table of each VPC. */
  readonly routes: CachedRead<readonly RouteTableInfo[]>

  constructor(account: Pager) {
    const Filters = labFilters(account.lab)
    this.vpcs = new CachedRead(async () => {
      const pages = await account.pages('describeVpcs', (api, next) => api.describeVpcs({ Filters, ...next }))
      return pages.flatMap(({ Vpcs = [] }) => Vpcs.map(toVpcInfo))
    })
    this.subnets = new CachedRead(async () => {
      const pages = await account.pages('describeSubnets', (api, next) => api.describeSubnets({ Filters, ...next }))
      return pages.flatMap(({ Subnets = [] }) => Subnets.map(toSubnetInfo))
    })
    this.gateways = new CachedRead(async () => {
      const pages = await account.pages('describeInternetGateways', (api, next) =>
        api.describeInternetGateways({ Filters, ...next }),
      )
      return pages.flatMap(({ InternetGateways = [] }) => InternetGateways.map(toGatewayInfo))
    })
    this.routes = new CachedRead(async () => {
      const ids = (await this.vpcs.get()).map(({ id }) => id)
      // A new VPC may be missing from one response and present in the next.
      if (ids.length === 0) this.vpcs.invalidate()
      if (ids.length === 0) return []
      const spec = [
        { Name: 'vpc-id', Values: ids },
        { Name: 'association.main', Values: ['true'] },
      ]
      const pages = await account.pages('describeRouteTables', (api, next) =>
        api.describeRouteTables({ Filters: spec, ...next }),
      )
      return pages.flatMap(({ RouteTables = [] }) => RouteTables.map(toRouteTableInfo))
    })
  }

  invalidate(): void {
    for (const cachedRead of [this.vpcs, this.subnets, this.gateways, this.routes]) cachedRead.invalidate()
  }
}

const toVpcInfo = ({ VpcId = '', CidrBlock, CidrBlockAssociationSet = [], Tags }: Vpc): NetworkPartInfo => ({
  id: VpcId,
  lab: readTags(Tags)[idTag],
  vpc: VpcId,
  cidr: CidrBlock,
  ranges: CidrBlockAssociationSet.flatMap(one => (one.CidrBlockState?.State === 'associated' && one.CidrBlock) || []),
})

const toSubnetInfo = ({ SubnetId = '', VpcId, CidrBlock, AvailabilityZone, Tags }: Subnet): NetworkPartInfo => ({
  id: SubnetId,
  lab: readTags(Tags)[idTag],
  vpc: VpcId,
  cidr: CidrBlock,
  zone: AvailabilityZone,
  isSecondary: zoneTag in readTags(Tags),
})

const toGatewayInfo = ({ InternetGatewayId = '', Attachments = [], Tags }: InternetGateway): NetworkPartInfo => ({
  id: InternetGatewayId,
  lab: readTags(Tags)[idTag],
  vpc: Attachments[0]?.VpcId,
})

/** A route whose gateway was deleted remains, but leads nowhere. */
const toRouteTableInfo = ({ RouteTableId = '', Routes = [] }: RouteTable): RouteTableInfo => ({
  table: RouteTableId,
  gateway: Routes.find(
    ({ DestinationCidrBlock, State, GatewayId }) =>
      DestinationCidrBlock === defaultRouteCidr && State === 'active' && GatewayId?.startsWith('igw-'),
  )?.GatewayId,
})
