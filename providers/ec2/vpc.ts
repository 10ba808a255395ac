import type { Subnet } from '@aws-sdk/client-ec2'
import { AndamioError } from '../../engine/errors.ts'
import { type Ec2Lab, filterOwned } from './lab.ts'
import type { HostSpec } from './launch.ts'
import { isFirstSubnet, ownVpc } from './network.ts'

type VpcContext = Pick<Ec2Lab, 'account' | 'journal' | 'name' | 'network' | 'once'>

/** The subnet from the inventory; undefined if AWS does not show it. Requested once per run. */
const readNamedSubnet = ({ account, network, once }: VpcContext): Promise<Subnet | undefined> =>
  once('subnet', async () => {
    const SubnetIds = network.subnet === undefined ? [] : [network.subnet]
    const { Subnets = [] } = await account.call('describeSubnets', api => api.describeSubnets({ SubnetIds }))
    return Subnets[0]
  })

/** The hosts' VPC: the lab's own, the subnet's, the one in the inventory, or the region's default. */
export async function resolveVpc(lab: VpcContext): Promise<string> {
  const { account, network } = lab
  const { vpc, subnet, own } = network
  if (own !== undefined) return ownVpc(lab)
  const place = `EC2 in ${account.region}`
  if (subnet !== undefined) {
    const found = (await readNamedSubnet(lab))?.VpcId
    if (found !== undefined && (vpc === undefined || vpc === found)) return found
    throw new AndamioError({
      code: 'ec2-subnet-elsewhere',
      message: found === undefined ? `There is no subnet ${subnet}` : `Subnet ${subnet} is not in ${vpc}`,
      place,
      cause: `it is in ${found ?? 'no visible VPC'}`,
      next: 'Correct `subnet` or `vpc` under `ec2` in the inventory; `subnet` alone is enough.',
    })
  }
  if (vpc !== undefined) return vpc
  const Filters = [{ Name: 'is-default', Values: ['true'] }]
  const { Vpcs = [] } = await account.call('describeVpcs', api => api.describeVpcs({ Filters }))
  const found = Vpcs[0]?.VpcId
  if (found !== undefined) return found
  throw new AndamioError({
    code: 'ec2-no-network',
    message: 'The account has no default VPC in this region',
    place,
    next: 'Set `subnet` under `ec2` in the inventory, or create the default VPC: aws ec2 create-default-vpc.',
  })
}

/** Throws `subnet-small` if the subnet from the inventory has too few free addresses for the missing hosts. */
export async function refuseFullSubnet(lab: Ec2Lab, missing: readonly HostSpec[]): Promise<void> {
  const { SubnetId, AvailableIpAddressCount: free = missing.length } = (await readNamedSubnet(lab)) ?? {}
  if (free >= missing.length) return
  throw new AndamioError({
    code: 'subnet-small',
    message: `Subnet ${SubnetId} has no room for ${missing.length} more hosts`,
    place: `EC2 in ${lab.account.region}`,
    cause: `${free} of its addresses are free; stopped instances keep theirs`,
    next: 'Set another `subnet` under `ec2` in the inventory, or free addresses in this one.',
  })
}

/** Zones of the region, each with the lab's instance types that it offers. */
export type TypeOfferings = ReadonlyMap<string, ReadonlySet<string>>

/** Undefined if these credentials do not permit the request. */
export const readTypeOfferings = ({ account, once, types }: Ec2Lab): Promise<TypeOfferings | undefined> =>
  once('offers', async () => {
    const Filters = [{ Name: 'instance-type', Values: [...new Set(types.flat())] }]
    const spec = { LocationType: 'availability-zone', Filters } as const
    const offers = new Map<string, Set<string>>()
    try {
      for (const { InstanceTypeOfferings = [] } of await account.pages('describeInstanceTypeOfferings', (api, next) =>
        api.describeInstanceTypeOfferings({ ...spec, ...next }),
      ))
        for (const { Location = '', InstanceType = '' } of InstanceTypeOfferings)
          offers.set(Location, new Set([...(offers.get(Location) ?? []), InstanceType]))
      return offers
    } catch (error) {
      if (error instanceof AndamioError && error.failure.code === 'ec2-not-permitted') return undefined
      throw error
    }
  })

/** Not a Local Zone or a Wavelength Zone, which are never a default. */
export const isStandardZone = (region: string, zone: string): boolean => /^[a-z]$/.test(zone.slice(region.length))

/**
 * Chooses the zone for the first subnet of the lab's own network: the one in the inventory, otherwise a zone that has an
 * allowed type for every host, and of these the one with the most preferred types. AWS might choose a zone that has
 * none of the types.
 */
export async function chooseFirstZone(lab: Ec2Lab): Promise<string | undefined> {
  const { account, emit, network, types } = lab
  if (network.zones.length > 0) return network.zones[0]
  const offers = await readTypeOfferings(lab)
  if (offers === undefined) {
    const text =
      'These credentials do not permit ec2:DescribeInstanceTypeOfferings, so AWS chooses the zone of the network. ' +
      'If that zone offers none of your instance types, set `zones` under `ec2` in the inventory.'
    emit({ type: 'notice', level: 'warning', text })
    return undefined
  }
  const countDesired = (zone: string): number => types.filter(([desired = '']) => offers.get(zone)?.has(desired)).length
  const [best] = [...offers.keys()]
    .filter(zone => isStandardZone(account.region, zone) && types.every(some => offersAny(offers, zone, some)))
    .sort((one, other) => countDesired(other) - countDesired(one) || one.localeCompare(other))
  if (best !== undefined) return best
  throw new AndamioError({
    code: 'ec2-type-unknown',
    message: 'No zone of this region has an instance type for every host, and a subnet cannot span zones',
    place: `EC2 in ${account.region}`,
    cause: describeOffers(offers),
    next: 'Correct `type` in the inventory, allow more (`otherTypes`), or leave out `network` under `ec2`.',
  })
}

/** Throws `ec2-type-unknown` if the zone of the lab's first subnet has no allowed type for a host. */
export async function refuseUnofferedTypes(lab: Ec2Lab, missing: readonly HostSpec[]): Promise<void> {
  const { account, network } = lab
  if ((network.own ?? network.subnet) === undefined) return
  const existing =
    network.own === undefined ? [] : filterOwned(lab, await account.network.subnets.get()).filter(isFirstSubnet)
  const zone =
    network.own === undefined
      ? (await readNamedSubnet(lab))?.AvailabilityZone
      : (existing[0]?.zone ?? (await lab.zone()))
  const offers = zone === undefined ? undefined : await readTypeOfferings(lab)
  if (zone === undefined || offers === undefined) return
  const host = missing.find(({ type, otherTypes }) => !offersAny(offers, zone, [type, ...otherTypes]))
  if (host === undefined) return
  const movable = network.own !== undefined && existing.length === 0
  throw new AndamioError({
    code: 'ec2-type-unknown',
    message: `${host.name} cannot be made in ${zone}, where the lab's subnet is`,
    place: `EC2 in ${account.region}`,
    cause: `${zone} has no ${[host.type, ...host.otherTypes].join(' or ')}; ${describeOffers(offers)}`,
    next: `Correct \`type\` or \`otherTypes\` of the host${movable ? ', or `zones` under `ec2`' : ''}.`,
  })
}

const offersAny = (offers: TypeOfferings, zone: string, types: readonly string[]): boolean =>
  types.some(type => offers.get(zone)?.has(type))

const describeOffers = (offers: TypeOfferings): string =>
  offers.size === 0
    ? 'AWS has none of these types in this region'
    : [...offers].map(([zone, types]) => `${zone} has ${[...types].sort().join(', ')}`).join('; ')

/**
 * Throws `ec2-network-differs` if the inventory now names a different VPC: security groups cannot move, and a network
 * keeps its CIDR block and zone. Also throws if the inventory's VPC does not exist.
 */
export async function refuseNetworkChange(lab: Ec2Lab): Promise<void> {
  const { account, network } = lab
  const groups = filterOwned(lab, await account.groups.get())
  const vpcs = network.own === undefined ? [] : filterOwned(lab, await account.network.vpcs.get())
  const other = vpcs.find(({ cidr }) => cidr !== undefined && cidr !== network.own)
  if (other) throw mismatch(lab, `The lab's network is ${other.cidr}, and the inventory wants ${network.own}`)
  const [wanted] = network.zones
  if (network.own !== undefined && wanted !== undefined) {
    const zone = filterOwned(lab, await account.network.subnets.get()).find(isFirstSubnet)?.zone
    if (zone && zone !== wanted)
      throw mismatch(lab, `The lab's subnet is in ${zone}, and the inventory wants ${wanted}`)
  }
  if (groups.length === 0) return
  const desired = network.own === undefined ? [await lab.vpc()] : vpcs.map(({ id }) => id)
  const existing = groups.find(({ vpc = '' }) => !desired.includes(vpc))?.vpc
  if (existing === undefined) return
  throw mismatch(lab, `The lab is in the VPC ${existing}, and the inventory wants ${desired[0] ?? 'a VPC of its own'}`)
}

const mismatch = ({ account }: Ec2Lab, message: string): AndamioError =>
  new AndamioError({
    code: 'ec2-network-differs',
    message,
    place: `EC2 in ${account.region}`,
    next: 'Put `network`, `zones`, `vpc` and `subnet` under `ec2` back to what they were; or remove the lab with down and create it again.',
  })
