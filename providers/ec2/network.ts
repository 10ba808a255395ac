import type { CreateVpcRequest } from '@aws-sdk/client-ec2'
import type { Change } from '../../engine/report/events.ts'
import {
  type Answer,
  type AnyResource,
  absent,
  onOperator,
  present,
  type Resource,
  unknown,
} from '../../engine/resource/resource.ts'
import { type CachedRead, defaultRouteCidr, type NetworkPartInfo } from './account.ts'
import type { CallName, Ec2Api } from './api.ts'
import { createOnce, type Ec2Lab, filterOwned, type Identity, labTags, requireOwned, waitUntilListed } from './lab.ts'
import { removeAll } from './removal.ts'
import { toTagSpecifications, zoneTag } from './resource-info.ts'
import { LostResponseError } from './retry.ts'
import { isServiceError } from './service-error.ts'

/** How to create and remove a VPC, subnet or gateway. The part that contains it is created first. */
interface NetworkPart {
  readonly kind: string
  /** Default: the lab's name. */
  readonly id?: string
  /** Distinguishes it from other parts of this kind. */
  readonly matches?: (seen: NetworkPartInfo) => boolean
  /** Settings that a plan shows. */
  readonly changes?: (lab: Ec2Lab) => readonly Change[]
  /** For messages, and the key in the journal. */
  readonly what: string
  readonly call: CallName
  /** EC2's error code if the part exists and is not listed yet; undefined if EC2 would make a second one. */
  readonly duplicateCode?: string
  cachedRead(lab: Ec2Lab): CachedRead<readonly NetworkPartInfo[]>
  /** Id of the part if another read already shows it in use; saves one request per run. */
  findIdInUse?(lab: Ec2Lab): Promise<string | undefined>
  prepareCreate(lab: Ec2Lab): Promise<(api: Ec2Api) => Promise<unknown>>
  /** Attaches a part to the lab's VPC. */
  attach?(lab: Ec2Lab, id: string): Promise<unknown>
  remove(lab: Ec2Lab, part: NetworkPartInfo): Promise<unknown>
}

const nameTags = (lab: Identity) => labTags(lab, { Name: `andamio-${lab.name}` })

/** Id of the lab's own VPC. Throws if it does not exist yet. */
export async function ownVpc(lab: Pick<Ec2Lab, 'account' | 'journal' | 'name'>): Promise<string> {
  const [vpc] = requireOwned(lab, await lab.account.network.vpcs.get())
  if (vpc) return vpc.id
  throw new Error(`the VPC of lab ${lab.name} does not exist yet`)
}

/** The subnet of hosts that are not spread over zones. It covers the inventory's whole `network`. */
export const isFirstSubnet = ({ isSecondary }: NetworkPartInfo): boolean => !isSecondary

/** Id of the lab's subnet in a zone; without a zone, of its first subnet. */
export async function ownSubnet(lab: Ec2Lab, zone: string | undefined): Promise<string> {
  const isWanted = (seen: NetworkPartInfo) => (zone === undefined ? isFirstSubnet(seen) : seen.zone === zone)
  const subnet = requireOwned(lab, await lab.account.network.subnets.get()).find(isWanted)
  if (subnet) return subnet.id
  throw new Error(`the subnet of lab ${lab.name}${zone ? ` in ${zone}` : ''} does not exist yet`)
}

/** Used for the real request and for the dry run. */
export const vpcRequest = (lab: Identity & Pick<Ec2Lab, 'network'>): CreateVpcRequest => ({
  CidrBlock: lab.network.own,
  TagSpecifications: toTagSpecifications(nameTags(lab), 'vpc'),
})

const vpc: NetworkPart = {
  kind: 'ec2-vpc',
  what: 'network',
  call: 'createVpc',
  changes: ({ network }) => [{ attribute: 'addresses', before: null, after: network.own ?? null }],
  cachedRead: ({ account }) => account.network.vpcs,
  prepareCreate: async lab => {
    const spec = vpcRequest(lab)
    return api => api.createVpc(spec)
  },
  remove: ({ account }, { id: VpcId }) => account.call('deleteVpc', api => api.deleteVpc({ VpcId })),
}

const subnet: NetworkPart = {
  kind: 'ec2-subnet',
  what: 'subnet',
  call: 'createSubnet',
  duplicateCode: 'InvalidSubnet.Conflict',
  matches: isFirstSubnet,
  cachedRead: ({ account }) => account.network.subnets,
  prepareCreate: async lab => {
    const zone = await lab.zone()
    const place = {
      VpcId: await lab.vpc(),
      CidrBlock: lab.network.own,
      ...(zone === undefined ? {} : { AvailabilityZone: zone }),
    }
    const spec = { ...place, TagSpecifications: toTagSpecifications(nameTags(lab), 'subnet') }
    return api => api.createSubnet(spec)
  },
  remove: ({ account }, { id: SubnetId }) => account.call('deleteSubnet', api => api.deleteSubnet({ SubnetId })),
}

const gateway: NetworkPart = {
  kind: 'ec2-internet-gateway',
  what: 'internet gateway',
  call: 'createInternetGateway',
  cachedRead: ({ account }) => account.network.gateways,
  // If the default route has a gateway, that gateway exists.
  findIdInUse: async ({ account }) => (await account.network.routes.get())[0]?.gateway,
  prepareCreate: async lab => {
    const spec = { TagSpecifications: toTagSpecifications(nameTags(lab), 'internet-gateway') }
    return api => api.createInternetGateway(spec)
  },
  attach: async (lab, InternetGatewayId) => {
    const VpcId = await lab.vpc()
    return lab.account.call('attachInternetGateway', api => api.attachInternetGateway({ InternetGatewayId, VpcId }))
  },
  async remove({ account }, { id: InternetGatewayId, vpc: VpcId }) {
    if (VpcId !== undefined)
      await account
        .call('detachInternetGateway', api => api.detachInternetGateway({ InternetGatewayId, VpcId }))
        .catch(ignoreNotAttached)
    await account.call('deleteInternetGateway', api => api.deleteInternetGateway({ InternetGatewayId }))
  },
}

/**
 * The first subnet fills the VPC and cannot shrink, so more subnets need a secondary CIDR block. AWS allows
 * 100.64.0.0/10 with any primary block, and other private networks rarely use it.
 */
const secondaryPrefix = ({ network }: Ec2Lab): string => (network.own?.startsWith('100.64.') ? '100.65' : '100.64')

const zoneSubnetLabel = 'subnet in '

/** Its CIDR block derives from the zone's letter, so AWS refuses a duplicate. */
function subnetIn(zone: string): NetworkPart {
  const addresses = (lab: Ec2Lab) =>
    `${secondaryPrefix(lab)}.${zone.charCodeAt(zone.length - 1) - 'a'.charCodeAt(0)}.0/24`
  return {
    ...subnet,
    id: zone,
    what: zoneSubnetLabel + zone,
    matches: seen => !isFirstSubnet(seen) && seen.zone === zone,
    changes: lab => [{ attribute: 'addresses', before: null, after: addresses(lab) }],
    prepareCreate: async lab => {
      const TagSpecifications = toTagSpecifications(labTags(lab, { [zoneTag]: zone }), 'subnet')
      const spec = { VpcId: await lab.vpc(), CidrBlock: addresses(lab), AvailabilityZone: zone, TagSpecifications }
      return api => api.createSubnet(spec)
    },
  }
}

/** The lab's own VPC, with an extra subnet in each of `zones`. */
export const ownNetwork = (lab: Ec2Lab, zones: readonly string[]): readonly AnyResource[] => [
  ...[vpc, subnet, gateway].map(part => networkPart(lab, part)),
  internetRoute(lab),
  ...(zones.length === 0 ? [] : [secondaryCidrBlock(lab)]),
  ...zones.map(zone => networkPart(lab, subnetIn(zone))),
]

/** Subnets that were requested and may not be listed yet are awaited one by one; all others are removed together. */
export function noOwnNetwork(lab: Ec2Lab): readonly AnyResource[] {
  const awaited = lab.journal.pendingResources.flatMap(what =>
    what.startsWith(zoneSubnetLabel) ? subnetIn(what.slice(zoneSubnetLabel.length)) : [],
  )
  const others = { ...subnet, matches: (seen: NetworkPartInfo) => !awaited.some(({ matches }) => matches?.(seen)) }
  return [gateway, ...awaited, others, vpc].map(part => noNetworkPart(lab, part))
}

/** The secondary CIDR block of the lab's VPC. It is deleted with the VPC. */
function secondaryCidrBlock(lab: Ec2Lab): Resource<true, undefined> {
  const { account } = lab
  const CidrBlock = `${secondaryPrefix(lab)}.0.0/19`
  const has = (vpcs: readonly NetworkPartInfo[]) =>
    requireOwned(lab, vpcs).some(({ ranges }) => ranges?.includes(CidrBlock))
  return {
    kind: 'ec2-vpc-range',
    id: CidrBlock,
    probe: onOperator(async () => (has(await account.network.vpcs.get()) ? present(true) : absent)),
    diff: current => (current.is === 'present' ? [] : [{ attribute: 'in the network', before: false, after: true }]),
    async apply() {
      const VpcId = await lab.vpc()
      await account
        .call('associateVpcCidrBlock', api => api.associateVpcCidrBlock({ VpcId, CidrBlock }))
        .catch(error => {
          // An earlier request has added it, and it is not listed yet.
          if (!isServiceError(error, 'CidrConflict')) throw error
        })
      await waitUntilListed(lab, account.network.vpcs, has, 'second address range')
    },
  }
}

function ignoreNotAttached(error: unknown): void {
  if (!isServiceError(error, 'Gateway.NotAttached', 'InvalidVpcID.NotFound')) throw error
}

type PartState = { readonly ids: readonly string[]; readonly attached: boolean }

/** A part of the lab's own network. */
function networkPart(lab: Ec2Lab, part: NetworkPart): Resource<PartState, undefined> {
  const { kind, id = lab.name, what, matches = () => true } = part
  const cachedRead = part.cachedRead(lab)
  const find = async () => requireOwned(lab, await cachedRead.get()).filter(matches)
  return {
    kind,
    id,
    probe: onOperator(async (): Promise<Answer<PartState>> => {
      const known = await part.findIdInUse?.(lab)
      if (known !== undefined) return present({ ids: [known], attached: true })
      const seen = await find()
      const [one, second] = seen
      if (second)
        return unknown(
          `the lab has more than one ${what}: ${seen.map(({ id }) => id).join(' and ')}; down removes them`,
        )
      return one ? present({ ids: [one.id], attached: one.vpc !== undefined }) : absent
    }),
    diff(current) {
      if (current.is === 'absent')
        return [{ attribute: 'id', before: null, after: { late: 'given by AWS' } }, ...(part.changes?.(lab) ?? [])]
      return current.state.attached ? [] : [{ attribute: 'in the network', before: false, after: true }]
    },
    async apply() {
      const [existing] = await find()
      if (!existing) await createPart(lab, part)
      await waitUntilListed(lab, cachedRead, seen => seen.some(matches), what)
      const [created] = await find()
      if (created?.vpc !== undefined || !part.attach) return
      await part.attach(lab, created?.id ?? '').catch(ignoreAlreadyAttached)
      await waitUntilListed(lab, cachedRead, seen => seen.some(({ vpc }) => vpc !== undefined), what)
    },
  }
}

function noNetworkPart(lab: Ec2Lab, part: NetworkPart): Resource<PartState, undefined> {
  const { kind, id = lab.name, what, matches = () => true } = part
  const cachedRead = part.cachedRead(lab)
  return {
    kind,
    id,
    probe: onOperator(async () => {
      const seen = filterOwned(lab, await cachedRead.get()).filter(matches)
      if (seen.length === 0 && !lab.journal.isPending(what)) return absent
      return present({ ids: seen.map(({ id }) => id), attached: true })
    }),
    diff: current =>
      current.is === 'absent'
        ? []
        : [{ attribute: 'id', before: current.state.ids.join(', ') || 'asked for, not seen yet', after: null }],
    apply: () =>
      removeAll(lab, {
        what,
        cachedRead,
        matches: matches,
        remove: seen => part.remove(lab, seen).catch(ignoreNotFound),
      }),
  }
}

const mostCreateRequests = 3

/** A request without a response is repeated only when its result can no longer appear. */
async function createPart(lab: Ec2Lab, part: NetworkPart): Promise<void> {
  for (let requests = 1; !(await waitForRequested(lab, part)); requests++) {
    const send = await part.prepareCreate(lab)
    try {
      return await createOnce(lab, part.what, part.call, send, part.duplicateCode)
    } catch (error) {
      if (!(error instanceof LostResponseError)) throw error
      // The request may have arrived just before its timeout.
      lab.journal.recordRequest(part.what)
      if (requests === mostCreateRequests) throw error
    }
  }
}

/** Waits for a part that was requested before: AWS would make a second one. */
async function waitForRequested(lab: Ec2Lab, part: NetworkPart): Promise<NetworkPartInfo | undefined> {
  const limitSeconds = lab.journal.secondsLeft(part.what)
  const wait = { who: lab.name, what: `the requested ${part.what}`, limitSeconds }
  return lab.account.poll(part.cachedRead(lab), seen => filterOwned(lab, seen).find(part.matches ?? Boolean), wait)
}

function ignoreAlreadyAttached(error: unknown): void {
  if (!isServiceError(error, 'Resource.AlreadyAssociated')) throw error
}

function ignoreNotFound(error: unknown): void {
  if (!isServiceError(error, /^Invalid(VpcID|SubnetID|InternetGatewayID)\.NotFound$/)) throw error
}

type RouteState = { readonly gateway: string | null }

/** The default route of the lab's VPC. It is deleted with the VPC. */
function internetRoute(lab: Ec2Lab): Resource<RouteState, undefined> {
  const { network } = lab.account
  return {
    kind: 'ec2-route',
    id: defaultRouteCidr,
    probe: onOperator(async () => {
      const [routes] = await network.routes.get()
      return routes ? present({ gateway: routes.gateway ?? null }) : absent
    }),
    diff: current =>
      current.is === 'present' && current.state.gateway !== null
        ? []
        : [{ attribute: 'gateway', before: null, after: { late: "the lab's internet gateway" } }],
    async apply() {
      const { account } = lab
      // A new resource may be in one EC2 response and missing from the next.
      await waitUntilListed(lab, network.gateways, seen => seen.length > 0, 'internet gateway')
      await waitUntilListed(lab, network.routes, seen => seen.length > 0, 'route table')
      const [gateway] = requireOwned(lab, await network.gateways.get())
      const [routes] = await network.routes.get()
      if (!gateway || !routes) throw new Error('there is no internet gateway or no route table')
      const spec = { RouteTableId: routes.table, DestinationCidrBlock: defaultRouteCidr, GatewayId: gateway.id }
      try {
        await account.call('createRoute', api => api.createRoute(spec))
      } catch (error) {
        // The existing route leads to a gateway that was deleted.
        if (!isServiceError(error, 'RouteAlreadyExists')) throw error
        await account.call('replaceRoute', api => api.replaceRoute(spec))
      }
      await waitUntilListed(lab, network.routes, ([seen]) => seen?.gateway === gateway.id, 'route to the internet')
    },
  }
}
