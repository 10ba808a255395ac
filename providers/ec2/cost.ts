import type { Instance, Volume } from '@aws-sdk/client-ec2'
import { type AndamioError, usageError } from '../../engine/errors.ts'
import {
  type Bill,
  type BilledDisk,
  type BilledHost,
  type Description,
  hoursOfMonth,
} from '../../engine/provider/provider.ts'
import { counted } from '../../engine/report/text.ts'
import { type Account, describeAccount } from './account.ts'
import { type Ec2Lab, filterOwned } from './lab.ts'
import { describeInstance, gibibytes, type HostSpec } from './launch.ts'
import { creditsOf, type Estimate, estimate, mostExpensiveType, pricesDate } from './prices.ts'
import {
  type InstanceInfo,
  idTag,
  isAlive,
  isAutoDeleted,
  isStopped,
  labTag,
  readTags,
  toInstanceInfo,
} from './resource-info.ts'

/** The part of a host's definition that determines its cost. */
type PricedSpec = Pick<HostSpec, 'name' | 'type' | 'otherTypes' | 'disk' | 'publicAddress' | 'expiry'>

export interface CostForecast {
  /** If AWS has capacity for the first type of each host. */
  readonly desired: Estimate
  /** If each host gets the most expensive type that it may have. */
  readonly worstCase: Estimate
  /** What CPU credits add to `desired` at most, in USD per hour. */
  readonly credits: number
  /** With the dearest types, the highest prices of the region and busy CPUs, in USD per hour. */
  readonly upperBound: number
  /** Hours after which the hosts terminate themselves. */
  readonly hours: number | undefined
  /** Hosts that are only stopped at expiry, and the cost of their disks from then on, in USD per hour. */
  readonly stopping: { readonly hosts: readonly string[]; readonly hourly: number }
}

export function forecastCost(region: string, hosts: readonly PricedSpec[]): CostForecast {
  const priciest = hosts.map(host => ({ ...host, type: mostExpensiveType([host.type, ...host.otherTypes]) }))
  // An unpriced type never counts as the most expensive, but AWS may still launch it.
  const others = hosts.flatMap(({ otherTypes, ...host }) => otherTypes.map(type => ({ ...host, type })))
  const desired = estimate(region, hosts)
  const unpriced = [...new Set([...desired.unpriced, ...estimate(region, others).unpriced])]
  // A stopped instance releases its public address.
  const stopped = hosts.flatMap(host => (host.expiry?.atEnd === 'stop' ? [{ ...host, publicAddress: false }] : []))
  const boundOf = (host: PricedSpec): number =>
    Math.max(
      ...[host.type, ...host.otherTypes].map(
        type => estimate(region, [{ ...host, type }], { upperBound: true }).hourly,
      ),
    )
  return {
    desired,
    credits: hosts.reduce((sum, { type }) => sum + creditsOf(type), 0),
    worstCase: { hourly: estimate(region, priciest).hourly, unpriced },
    upperBound: hosts.reduce((sum, host) => sum + boundOf(host), 0),
    hours: hosts[0]?.expiry?.hours,
    stopping: {
      hosts: stopped.map(({ name }) => name),
      hourly: estimate(region, stopped, { disksAlone: true }).hourly,
    },
  }
}

/** `about 0.16 USD an hour, 117 USD a month, up to 1.27 USD an hour if only other types are available (prices of ...)`. */
export function describeCost({ desired, worstCase, credits, hours }: CostForecast): string {
  const other =
    worstCase.hourly > desired.hourly
      ? `, up to ${formatCost(worstCase.hourly, hours)} if only other types are available`
      : ''
  const rest =
    worstCase.unpriced.length === 0 ? '' : `, plus ${worstCase.unpriced.join(' and ')}, whose price is unknown`
  return `about ${formatCost(desired.hourly, hours)}${other}${rest}${describeCredits(credits)} (prices of ${pricesDate}, without traffic)`
}

const describeCredits = (hourly: number): string =>
  hourly === 0 ? '' : `, plus up to ${hourly.toFixed(2)} USD an hour for CPU credits while the CPUs are busy`

/** The end of the cost message: how long the lab runs, and what it costs afterwards. */
export function describeExpiry({ hours, stopping }: CostForecast): string {
  if (hours === undefined) return 'until it is removed.'
  const end = 'then its hosts terminate themselves, each on its own timer.'
  if (stopping.hosts.length === 0) return end
  const [stopVerb, disks] = stopping.hosts.length === 1 ? ['stops', 'its disk costs'] : ['stop', 'their disks cost']
  const kept = `${disks} ${formatMonthly(stopping.hourly)} until it is removed`
  return `${end} ${stopping.hosts.join(' and ')} only ${stopVerb}: ${kept}.`
}

export const describePrice = (cost: CostForecast): string => `${describeCost(cost)}, ${describeExpiry(cost)}`

const formatMonthly = (hourly: number): string => `${Math.round(hourly * hoursOfMonth)} USD a month`

const formatCost = (hourly: number, hours: number | undefined): string => {
  const total =
    hours === undefined ? formatMonthly(hourly) : `${(hourly * hours).toFixed(2)} USD in ${counted(hours, 'hour')}`
  return `${hourly.toFixed(2)} USD an hour, ${total}`
}

/** False without a limit, and for a type of unknown price. */
export const isWithinBudget = (cost: CostForecast, maxPerHour: number | undefined): boolean =>
  maxPerHour !== undefined && cost.upperBound <= maxPerHour && cost.worstCase.unpriced.length === 0

/** Throws `ec2-too-dear`, exit 64, if hosts may cost more than the inventory allows, or if their price is unknown. */
export function requireWithinBudget(cost: CostForecast, maxPerHour: number | undefined, file: string): void {
  if (maxPerHour === undefined || isWithinBudget(cost, maxPerHour)) return
  const bound = `the upper bound for this region is ${cost.upperBound.toFixed(3)}`
  throw overBudget(
    `they cost ${describeCost(cost)}; ${bound}, and the inventory allows ${maxPerHour.toFixed(2)} USD an hour`,
    file,
  )
}

const overBudget = (cause: string, place: string): AndamioError =>
  usageError({
    code: 'ec2-too-dear',
    message: 'These hosts cost more than the inventory allows',
    place,
    cause,
    next: 'Use fewer or smaller hosts (`type`, `otherTypes`), or raise `mostPerHour` under `ec2`.',
  })

/**
 * `make 2 instances (cp, nfs) in account 123456789012 at AWS, eu-west-1, for about 0.06 USD an hour`: the hosts that
 * this run starts to pay for. Undefined if none will be created or started.
 */
export async function describeNewSpending(lab: Ec2Lab, specs: readonly HostSpec[]): Promise<string | undefined> {
  const existing = filterOwned(lab, await lab.account.instances.get()).filter(isAlive)
  const instanceOf = (spec: HostSpec) => existing.find(({ host }) => host === spec.name)
  const toMake = specs.filter(spec => !instanceOf(spec))
  const toStart = specs.filter(spec => {
    const one = instanceOf(spec)
    return one !== undefined && isStopped(one)
  })
  if (toMake.length + toStart.length === 0) return undefined
  const started = toStart.map(spec => ({ ...spec, type: instanceOf(spec)?.type ?? spec.type, otherTypes: [] }))
  const { desired, worstCase, credits } = forecastCost(lab.account.region, [...toMake, ...started])
  const upTo = worstCase.hourly > desired.hourly ? `, up to ${worstCase.hourly.toFixed(2)}` : ''
  const unpriced = worstCase.unpriced.length === 0 ? '' : `, plus ${worstCase.unpriced.join(' and ')} of unknown price`
  const what = [
    ...(toMake.length === 0 ? [] : [`make ${formatInstances(toMake)}`]),
    ...(toStart.length === 0 ? [] : [`start ${formatInstances(toStart)}`]),
  ]
  const price = `about ${desired.hourly.toFixed(2)} USD an hour${upTo}${unpriced}${describeCredits(credits)}`
  return `${what.join(' and ')} in ${await describeAccount(lab)}, for ${price}`
}

const formatInstances = (specs: readonly HostSpec[]): string =>
  `${counted(specs.length, 'instance')} (${specs.map(({ name }) => name).join(', ')})`

/**
 * The lab's instances, as last seen or launched since, with their cost and how to remove them, and requested instances
 * that may still appear. Undefined if there are none.
 */
export function billableLeftovers(
  { account, journal, name }: Pick<Ec2Lab, 'account' | 'journal' | 'name'>,
  specs: readonly HostSpec[],
  down: string,
  restartNote = '',
): Description | undefined {
  const existing = (account.lastInstances ?? []).filter(one => isAlive(one) && one.lab === journal.id)
  const awaited = specs.flatMap(({ name }) =>
    journal.isPending(describeInstance(name)) && existing.every(({ host }) => host !== name) ? [name] : [],
  )
  if (existing.length + awaited.length === 0) return undefined
  const stopped = existing.filter(isStopped)
  const running = existing.filter(one => !isStopped(one))
  const specOf = (host: string) => specs.find(({ name }) => name === host)
  const priced = ({ host, type, publicAddress }: InstanceInfo) => ({
    type,
    disk: specOf(host)?.disk ?? gibibytes(undefined),
    publicAddress: publicAddress !== undefined || (specOf(host)?.publicAddress ?? false),
  })
  const { hourly, unpriced } = estimate(account.region, running.map(priced))
  const disks = estimate(
    account.region,
    stopped.map(one => ({ ...priced(one), publicAddress: false })),
    { disksAlone: true },
  )
  const usdPerHour = hourly + disks.hourly
  const price = running.length === 0 ? formatCost(usdPerHour, undefined) : `${usdPerHour.toFixed(2)} USD an hour`
  const sentences = [
    ...(running.length === 0
      ? []
      : [
          `${counted(running.length, 'instance')} of the lab ${name} ${plural(running, 'runs', 'run')} in ${account.region}: ${namesAndIds(running)}.`,
        ]),
    ...(stopped.length === 0
      ? []
      : [
          `${namesAndIds(stopped)} ${plural(stopped)} stopped, and ${plural(stopped, 'its disk', 'their disks')} kept.${restartNote}`,
        ]),
    ...(awaited.length === 0
      ? []
      : [`${awaited.join(', ')} ${plural(awaited, 'was', 'were')} requested and may still appear.`]),
    ...(existing.length === 0 ? [] : [`That costs about ${price}${formatUnpriced(unpriced)}.`]),
    ...(running.some(({ expires }) => expires)
      ? ['Of these, only those that up has logged in to will shut down at expiry.']
      : []),
    `To remove it all: ${down}`,
  ]
  return {
    text: sentences.join(' '),
    data: {
      instances: existing.map(({ id, host, state }) => ({ id, host, state })),
      awaited,
      usdPerHour,
      unpriced,
      remove: down,
    },
  }
}

const plural = (items: readonly unknown[], one = 'is', more = 'are'): string => (items.length === 1 ? one : more)
const formatUnpriced = (unpriced: readonly string[]): string =>
  unpriced.length === 0 ? '' : `, plus ${unpriced.join(' and ')}, whose price is unknown`
const namesAndIds = (instances: readonly InstanceInfo[]): string =>
  instances.map(({ host, id }) => `${host} ${id}`).join(', ')

/** All labs in the account and region, with their approximate cost. */
export async function readBill(account: Account): Promise<Bill> {
  const { region } = account
  const Filters = [{ Name: 'tag-key', Values: [labTag] }]
  const [instances, volumes] = await Promise.all([
    account.pages('describeInstances', (api, next) => api.describeInstances({ Filters, ...next })),
    account.pages('describeVolumes', (api, next) => api.describeVolumes({ Filters, ...next })),
  ])
  const alive = instances
    .flatMap(({ Reservations = [] }) => Reservations.flatMap(({ Instances = [] }) => Instances))
    .map((instance: Instance) => ({ lab: labOf(instance), seen: toInstanceInfo(instance) }))
    .filter(({ seen }) => isAlive(seen))
  const existing = new Set(alive.map(({ seen }) => seen.id))
  const orphaned: Volume[] = []
  const disks = new Map<string, number>()
  for (const volume of volumes.flatMap(({ Volumes = [] }) => Volumes)) {
    const instanceId = volume.Attachments?.find(({ InstanceId = '' }) => existing.has(InstanceId))?.InstanceId
    if (instanceId !== undefined) disks.set(instanceId, (disks.get(instanceId) ?? 0) + (volume.Size ?? 0))
    else if (!isAutoDeleted(volume.State, volume.Attachments ?? [], id => !existing.has(id))) orphaned.push(volume)
  }
  return {
    hosts: alive.map(({ lab, seen }) => billHost(region, lab, seen, disks.get(seen.id) ?? 0)),
    disks: orphaned.map(volume => billDisk(region, volume)),
  }
}

const labOf = ({ Tags }: Instance): string => readTags(Tags)[labTag] ?? ''

function billHost(region: string, lab: string, seen: InstanceInfo, disk: number): BilledHost {
  const { host, state, type, launched, expires, publicAddress } = seen
  // A stopped instance costs only its disk.
  const whileRunning = estimate(region, [{ type, disk, publicAddress: publicAddress !== undefined }])
  const { hourly, unpriced } = isStopped(seen) ? estimateDisk(region, disk) : whileRunning
  return {
    lab,
    id: seen.lab ?? 'none',
    host,
    state,
    type,
    ...(launched === undefined ? {} : { since: launched }),
    ...(expires === undefined ? {} : { expires }),
    ...(unpriced.length > 0 ? {} : { usdPerHour: hourly }),
  }
}

function billDisk(region: string, { VolumeId = '', Size = 0, CreateTime, Tags }: Volume): BilledDisk {
  const tags = readTags(Tags)
  return {
    lab: tags[labTag] ?? '',
    id: tags[idTag] ?? 'none',
    disk: VolumeId,
    gibibytes: Size,
    ...(CreateTime === undefined ? {} : { since: CreateTime.toISOString() }),
    usdPerHour: estimateDisk(region, Size).hourly,
  }
}

const estimateDisk = (region: string, disk: number) =>
  estimate(region, [{ type: 'none', disk, publicAddress: false }], { disksAlone: true })
