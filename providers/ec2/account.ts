import type { InternetGateway, RouteTable, Subnet, Vpc } from '@aws-sdk/client-ec2'
import { AndamioError } from '../../engine/errors.ts'
import type { Emit } from '../../engine/report/events.ts'
import { type CallName, type Ec2Api, ownerOf } from './api.ts'
import { type Clock, withRetries } from './retry.ts'
import {
  idTag,
  type Marked,
  ofLab,
  readTags,
  type SeenGroup,
  type SeenInstance,
  type SeenKey,
  seenGroup,
  seenInstance,
  seenKey,
  zoneTag,
} from './seen.ts'
import { serviceError } from './service-error.ts'

/** A value with the turn in which it was read. Later readings have higher turns. */
interface Read<T> {
  readonly turn: number
  readonly value: T
}

/**
 * A cached reading of something remote. Concurrent callers share one request. A reading that began before a change is
 * never kept after it.
 */
export class Reading<T> {
  readonly #read: () => Promise<T>
  #turn = 0
  #kept: Promise<Read<T>> | undefined
  /** Value of the last successful reading, for callers that cannot wait. */
  last: T | undefined

  constructor(read: () => Promise<T>) {
    this.#read = read
  }

  /** Returns the cached value; reads again if something has changed since. */
  async now(): Promise<T> {
    return (await this.after(0)).value
  }

  /** Returns a reading that began after the given turn. With 0 the cached one is enough. */
  async after(turn: number): Promise<Read<T>> {
    if (this.#turn <= turn) this.outdated()
    this.#kept ??= this.#begin()
    return this.#kept
  }

  outdated(): void {
    this.#kept = undefined
  }

  #begin(): Promise<Read<T>> {
    this.#turn += 1
    const turn = this.#turn
    const reading = this.#read().then(value => {
      this.last = value
      return { turn, value }
    })
    reading.catch(() => {
      // The next call tries again.
      if (this.#kept === reading) this.#kept = undefined
    })
    return reading
  }
}

interface AccountParts {
  readonly lab: string
  readonly region: string
  readonly clock: Clock
  readonly emit: Emit
  readonly signal?: AbortSignal | undefined
  /** The hosts are in a network that is made for the lab. */
  readonly ownNetwork?: boolean
  open(region: string): Ec2Api
}

interface Wait {
  /** What is waiting: a host, or the lab. */
  readonly who: string
  readonly what: string
  readonly limitSeconds: number
}

/**
 * Error codes for a thing that one EC2 server lists already and another does not know yet ("Eventual consistency in the
 * Amazon EC2 API" in its developer guide). The lab makes all of these things itself.
 */
const madeThings =
  /^Invalid(InstanceID|Group|SecurityGroupID|KeyPair|InternetGatewayID|GatewayID|RouteTableID)\.NotFound$/
/** The same for a lab with its own network. Otherwise the user names network and subnet, and may name wrong ones. */
const madeThingsAndNetwork = new RegExp(`${madeThings.source}|^Invalid(VpcID|SubnetI[Dd])\\.NotFound$`)
/** For these calls "not found" is a valid answer: code that removes things checks whether they are gone. */
const takesNotFound = /^(describe|delete|detach|revoke)/

const firstPauseSeconds = 2
const longestPauseSeconds = 30

/** Everything in an account that carries the lab's name. All calls to EC2 go through here. */
export class Account {
  readonly region: string
  readonly lab: string
  readonly clock: Clock
  readonly instances: Reading<readonly SeenInstance[]>
  readonly groups: Reading<readonly SeenGroup[]>
  readonly keys: Reading<readonly SeenKey[]>
  readonly network: OwnNetwork
  /** Instances that RunInstances returned in this run and EC2 does not list yet, by id. */
  readonly #launched = new Map<string, SeenInstance>()
  readonly #parts: AccountParts
  #api: Ec2Api | undefined

  constructor(parts: AccountParts) {
    this.#parts = parts
    this.region = parts.region
    this.lab = parts.lab
    this.clock = parts.clock
    const filters = { Filters: ofLab(parts.lab) }
    this.instances = new Reading(async () => {
      const pages = await this.pages('describeInstances', (api, NextToken) =>
        api.describeInstances({ ...filters, ...NextToken }),
      )
      const shown = pages.flatMap(({ Reservations = [] }) =>
        Reservations.flatMap(({ Instances = [] }) => Instances.map(seenInstance)),
      )
      for (const { id } of shown) this.#launched.delete(id)
      return [...shown, ...this.#launched.values()]
    })
    this.groups = new Reading(async () => {
      const pages = await this.pages('describeSecurityGroups', (api, NextToken) =>
        api.describeSecurityGroups({ ...filters, ...NextToken }),
      )
      return pages.flatMap(({ SecurityGroups = [] }) => SecurityGroups.map(seenGroup))
    })
    this.keys = new Reading(async () => {
      const { KeyPairs = [] } = await this.call('describeKeyPairs', api => api.describeKeyPairs(filters))
      return KeyPairs.map(seenKey)
    })
    this.network = new OwnNetwork(this)
  }

  /** Adds an instance that AWS has started: it exists, and costs money, even while EC2 does not list it. */
  launched(instance: SeenInstance): void {
    this.#launched.set(instance.id, instance)
    this.instances.outdated()
  }

  /** Instances as last read, and those launched since. Sends no request; undefined if nothing was read yet. */
  get lastInstances(): readonly SeenInstance[] | undefined {
    const { last } = this.instances
    return last && [...new Map([...this.#launched, ...last.map(one => [one.id, one] as const)]).values()]
  }

  /**
   * Sends a call, with retries (see `withRetries`). Throws a `ServiceError` if EC2 refuses it. `once`: never repeat a
   * call that may have been carried out, because it would take effect twice.
   */
  async call<T>(name: CallName, send: (api: Ec2Api) => Promise<T>, { once = false } = {}): Promise<T> {
    this.#api ??= this.#parts.open(this.region)
    const api = this.#api
    const { clock, region, signal } = this.#parts
    const waiting = (what: string, limitSeconds: number, detail: string) =>
      this.#waiting({ who: this.lab, what, limitSeconds }, detail)
    const writes = !/^(describe|get)/.test(name)
    const ofTheLab = this.#parts.ownNetwork ? madeThingsAndNetwork : madeThings
    const made = takesNotFound.test(name) ? undefined : ofTheLab
    try {
      return await withRetries(name, () => send(api), { clock, region, signal, waiting, once, reads: !writes, made })
    } catch (error) {
      if (error instanceof AndamioError || signal?.aborted) throw error
      throw serviceError(error, name, region)
    } finally {
      if (writes) for (const reading of [this.instances, this.groups, this.keys, this.network]) reading.outdated()
    }
  }

  async pages<T extends { readonly NextToken?: string | undefined }>(
    name: CallName,
    send: (api: Ec2Api, next: { readonly NextToken?: string }) => Promise<T>,
  ): Promise<readonly T[]> {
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
   * Polls until `found` returns something. Hosts that wait at the same time share the readings. Returns undefined after
   * the limit, in seconds.
   */
  async poll<S, T>(reading: Reading<S>, found: (seen: S) => T | undefined, wait: Wait): Promise<T | undefined> {
    const { clock, signal } = this.#parts
    const deadline = clock.now() + wait.limitSeconds * 1000
    let turn = 0
    for (let pause = firstPauseSeconds; ; pause = Math.min(pause * 1.5, longestPauseSeconds)) {
      const seen = await reading.after(turn)
      turn = seen.turn
      const result = found(seen.value)
      if (result !== undefined) return result
      const left = (deadline - clock.now()) / 1000
      if (left <= 0) return undefined
      this.#waiting(wait)
      await clock.sleep(Math.min(pause, left) * 1000, signal)
    }
  }

  #waiting({ who, what, limitSeconds }: Wait, detail?: string): void {
    this.#parts.emit({ type: 'wait', host: who, what, limitSeconds, seconds: 0, ...(detail ? { detail } : {}) })
  }
}

/** `account 123456789012 at AWS, eu-west-1`: where a run creates and removes things. Requested once per run. */
export async function placeOf({
  account,
  once,
}: {
  readonly account: Account
  once<T>(what: string, ask: () => Promise<T>): Promise<T>
}): Promise<string> {
  const owner = await once('owner', () => account.call('describeSecurityGroups', ownerOf))
  return `${owner === undefined ? 'the account of these credentials' : `account ${owner}`} at AWS, ${account.region}`
}

/** A part of the lab's own network. `vpc` is the network that it belongs to, if any. */
export interface SeenPart extends Marked {
  readonly vpc: string | undefined
  /** IPv4; for networks and subnets. */
  readonly cidr?: string | undefined
  /** For subnets. */
  readonly zone?: string | undefined
  /** For subnets: it was added for hosts that are spread over zones. */
  readonly isAdded?: boolean
  /** For networks: all address ranges that subnets can use. */
  readonly ranges?: readonly string[]
}

/** Main route table of a network. AWS makes it with the network and gives it no tags. */
interface SeenRoutes {
  readonly table: string
  /** Target of the default route; undefined if there is none. */
  readonly gateway: string | undefined
}

export const everywhere = '0.0.0.0/0'

/** Sends the requests of one lab. */
interface Asked {
  readonly lab: string
  pages<T extends { readonly NextToken?: string | undefined }>(
    name: CallName,
    send: (api: Ec2Api, next: { readonly NextToken?: string }) => Promise<T>,
  ): Promise<readonly T[]>
}

/** The lab's own network as the account shows it, part by part. Each part is read on first use. */
class OwnNetwork {
  readonly vpcs: Reading<readonly SeenPart[]>
  readonly subnets: Reading<readonly SeenPart[]>
  readonly gateways: Reading<readonly SeenPart[]>
  /** Main route table of each of these networks. */
  readonly routes: Reading<readonly SeenRoutes[]>

  constructor(account: Asked) {
    const Filters = ofLab(account.lab)
    this.vpcs = new Reading(async () => {
      const pages = await account.pages('describeVpcs', (api, next) => api.describeVpcs({ Filters, ...next }))
      return pages.flatMap(({ Vpcs = [] }) => Vpcs.map(seenVpc))
    })
    this.subnets = new Reading(async () => {
      const pages = await account.pages('describeSubnets', (api, next) => api.describeSubnets({ Filters, ...next }))
      return pages.flatMap(({ Subnets = [] }) => Subnets.map(seenSubnet))
    })
    this.gateways = new Reading(async () => {
      const pages = await account.pages('describeInternetGateways', (api, next) =>
        api.describeInternetGateways({ Filters, ...next }),
      )
      return pages.flatMap(({ InternetGateways = [] }) => InternetGateways.map(seenGateway))
    })
    this.routes = new Reading(async () => {
      const ids = (await this.vpcs.now()).map(({ id }) => id)
      // While the network is new, one answer may lack it and the next one may show it.
      if (ids.length === 0) this.vpcs.outdated()
      if (ids.length === 0) return []
      const spec = [
        { Name: 'vpc-id', Values: ids },
        { Name: 'association.main', Values: ['true'] },
      ]
      const pages = await account.pages('describeRouteTables', (api, next) =>
        api.describeRouteTables({ Filters: spec, ...next }),
      )
      return pages.flatMap(({ RouteTables = [] }) => RouteTables.map(seenRoutes))
    })
  }

  outdated(): void {
    for (const reading of [this.vpcs, this.subnets, this.gateways, this.routes]) reading.outdated()
  }
}

const seenVpc = ({ VpcId = '', CidrBlock, CidrBlockAssociationSet = [], Tags }: Vpc): SeenPart => ({
  id: VpcId,
  lab: readTags(Tags)[idTag],
  vpc: VpcId,
  cidr: CidrBlock,
  ranges: CidrBlockAssociationSet.flatMap(one => (one.CidrBlockState?.State === 'associated' && one.CidrBlock) || []),
})

const seenSubnet = ({ SubnetId = '', VpcId, CidrBlock, AvailabilityZone, Tags }: Subnet): SeenPart => ({
  id: SubnetId,
  lab: readTags(Tags)[idTag],
  vpc: VpcId,
  cidr: CidrBlock,
  zone: AvailabilityZone,
  isAdded: zoneTag in readTags(Tags),
})

const seenGateway = ({ InternetGatewayId = '', Attachments = [], Tags }: InternetGateway): SeenPart => ({
  id: InternetGatewayId,
  lab: readTags(Tags)[idTag],
  vpc: Attachments[0]?.VpcId,
})

/** A route whose gateway was deleted remains, but leads nowhere. */
const seenRoutes = ({ RouteTableId = '', Routes = [] }: RouteTable): SeenRoutes => ({
  table: RouteTableId,
  gateway: Routes.find(
    ({ DestinationCidrBlock, State, GatewayId }) =>
      DestinationCidrBlock === everywhere && State === 'active' && GatewayId?.startsWith('igw-'),
  )?.GatewayId,
})
