/** Spreads the hosts of a group over availability zones, so that the loss of one zone affects few of them. */
import { AndamioError } from '../../engine/errors.ts'
import { type Ec2Lab, filterOwned } from './lab.ts'
import { describeInstance, type HostSpec } from './launch.ts'
import { isFirstSubnet } from './network.ts'
import { isAlive } from './resource-info.ts'
import { isStandardZone, readTypeOfferings, type TypeOfferings } from './vpc.ts'

/**
 * Chooses the zones of the missing hosts that are to be spread, and keeps them in `lab.zonesByHost`. Existing hosts never
 * move. Sends no request if none of these hosts is missing, or if the inventory allows only one zone.
 */
export async function planZones(lab: Ec2Lab, missing: readonly HostSpec[]): Promise<void> {
  if (lab.network.zones.length === 1) return
  for (const group of new Set(missing.flatMap(({ spread }) => spread ?? []))) {
    const specs = missing.filter(({ spread }) => spread === group)
    const warning = await planGroup(lab, group, specs)
    if (warning) lab.emit({ type: 'notice', level: 'warning', text: warning })
  }
}

/** Returns a warning if the loss of one zone would take most of the group. */
async function planGroup(lab: Ec2Lab, group: string, missing: readonly HostSpec[]): Promise<string | undefined> {
  const members = lab.groups.get(group) ?? []
  const notSpread = `The hosts of ${group} are not spread over zones`
  if (lab.network.subnet !== undefined) return `${notSpread}: \`subnet\` under \`ec2\` selects a single zone.`
  const offers = await readTypeOfferings(lab)
  const { usable, ready } = await listZones(lab, offers)
  if (usable.length === 0) return `${notSpread}: no zone is known. List them in \`zones\` under \`ec2\`.`

  const zoneByHost = await findOccupiedZones(lab, members)
  const countIn = (zone: string): number => [...zoneByHost.values()].filter(one => one === zone).length
  const rankZones = (spec: HostSpec): readonly string[] =>
    filterByOffers(usable, spec, offers).toSorted(
      (one, other) => countIn(one) - countIn(other) || Number(ready.includes(other)) - Number(ready.includes(one)),
    )
  for (const spec of missing) {
    const [zone] = rankZones(spec)
    if (zone !== undefined && !zoneByHost.has(spec.name)) zoneByHost.set(spec.name, zone)
  }
  for (const spec of missing) {
    const zone = zoneByHost.get(spec.name)
    // No subnet is made for a zone that is only a fallback.
    const others = rankZones(spec).filter(other => other !== zone && (ready.includes(other) || countIn(other) > 0))
    if (zone !== undefined) lab.zonesByHost.set(spec.name, [zone, ...others])
  }

  const crowded = [...zoneByHost.values()].find(zone => countIn(zone) > members.length / 2)
  return crowded && `${countIn(crowded)} of the ${members.length} hosts of ${group} will be in one zone, ${crowded}.`
}

/**
 * The zone of each member that exists, or that a killed run has requested and EC2 does not list yet. Hosts that have
 * left the inventory do not count, so their successors take their zones.
 */
async function findOccupiedZones(lab: Ec2Lab, members: readonly string[]): Promise<Map<string, string>> {
  const { account, journal } = lab
  const instances = filterOwned(lab, await account.instances.get()).filter(isAlive)
  return new Map(
    members.flatMap(name => {
      const requested = journal.isPending(describeInstance(name))
        ? journal.findRequest(describeInstance(name))?.zone
        : undefined
      const zone = instances.find(({ host }) => host === name)?.zone ?? requested
      return zone === undefined ? [] : [[name, zone] as const]
    }),
  )
}

interface Zones {
  /** In order of preference. */
  readonly usable: readonly string[]
  /** Zones that need no new subnet. */
  readonly ready: readonly string[]
}

async function listZones(lab: Ec2Lab, offers: TypeOfferings | undefined): Promise<Zones> {
  const { account, network } = lab
  const typesIn = (zone: string): number => offers?.get(zone)?.size ?? 0
  const chooseCandidates = (zones: readonly string[]): readonly string[] =>
    network.zones.length > 0
      ? network.zones
      : zones
          .filter(zone => isStandardZone(account.region, zone))
          .sort((one, other) => typesIn(other) - typesIn(one) || one.localeCompare(other))
  if (network.own === undefined) {
    const usable = chooseCandidates(network.zones.length > 0 ? [] : await listDefaultVpcZones(lab))
    return { usable, ready: usable }
  }
  const subnets = filterOwned(lab, await account.network.subnets.get())
  const first = subnets.find(isFirstSubnet)?.zone ?? (await lab.zone())
  const others = chooseCandidates([...(offers?.keys() ?? [])]).filter(zone => zone !== first)
  if (first === undefined || (offers === undefined && others.length === 0)) return { usable: [], ready: [] }
  return { usable: [first, ...others], ready: [first, ...subnets.flatMap(({ zone }) => zone ?? [])] }
}

/** Empty if the credentials do not permit the request. */
async function listDefaultVpcZones({ account }: Ec2Lab): Promise<readonly string[]> {
  const Filters = [{ Name: 'default-for-az', Values: ['true'] }]
  try {
    const pages = await account.pages('describeSubnets', (api, next) => api.describeSubnets({ Filters, ...next }))
    return pages.flatMap(({ Subnets = [] }) => Subnets.flatMap(({ AvailabilityZone }) => AvailabilityZone ?? []))
  } catch (error) {
    if (error instanceof AndamioError && error.failure.code === 'ec2-not-permitted') return []
    throw error
  }
}

/** Zones that offer the host's first available type, because the cost estimate uses that type. */
function filterByOffers(zones: readonly string[], { type, otherTypes }: HostSpec, offers: TypeOfferings | undefined) {
  if (offers === undefined) return zones
  const byType = [type, ...otherTypes].map(one => zones.filter(zone => offers.get(zone)?.has(one)))
  return byType.find(some => some.length > 0) ?? []
}

/** The planned zones of the lab's own network that have no subnet yet. */
export async function zonesWithoutSubnet(lab: Ec2Lab): Promise<readonly string[]> {
  if (lab.network.own === undefined || lab.zonesByHost.size === 0) return []
  const { ready } = await listZones(lab, await readTypeOfferings(lab))
  return [...new Set([...lab.zonesByHost.values()].flat())].filter(zone => !ready.includes(zone)).sort()
}
