import { join } from 'node:path'
import { withTimeout } from '../../engine/connection/failures.ts'
import { httpGet } from '../../engine/connection/http-get.ts'
import { AndamioError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import type { HostFieldsOf, SettingsOf } from '../../engine/inventory/provider-fields.ts'
import type { Provider, ProviderContext } from '../../engine/provider/provider.ts'
import type { Failure, UnsentNotice } from '../../engine/report/events.ts'
import { Late } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { foldersIn, labLayout } from '../../engine/state/layout.ts'
import { createProbePredictor, ImageRecord } from '../shared/image-record.ts'
import { loginKey, noHostKey, noLoginKey } from '../shared/keys.ts'
import { Account, describeAccount } from './account.ts'
import { type Ec2Api, findAccountId, openApi } from './api.ts'
import {
  billableLeftovers,
  type CostForecast,
  describeCost,
  describeExpiry,
  describeNewSpending,
  forecastCost,
  readBill,
  requireWithinBudget,
} from './cost.ts'
import { expiryTimer, needsExpiryUpdate, noExpiryTimer, warnOfExpiry } from './expiry.ts'
import { keyPair, noKeyPair, ownHostKey } from './host-key.ts'
import {
  architectureOf,
  findPinnedImage,
  labArchitecture,
  pinnedImage,
  predictInstanceProbe,
  resolveImage,
} from './image.ts'
import { instance, inventoryDifferences, noInstance } from './instance.ts'
import { Journal } from './journal.ts'
import {
  type AllowedNetworks,
  type Ec2Lab,
  filterOwned,
  findNameConflict,
  labId,
  listByLabName,
  listSecurityGroupNames,
  type OpenPort,
} from './lab.ts'
import { gibibytes, type HostSpec } from './launch.ts'
import { findLockout } from './lockout.ts'
import { findHosts, isReachable as isReachableBySsh, loginOf } from './login.ts'
import { noOwnNetwork, ownNetwork } from './network.ts'
import { findPreflightErrors } from './preflight.ts'
import { listLeftovers } from './removal.ts'
import { isAlive, isStopped } from './resource-info.ts'
import { type Clock, realClock } from './retry.ts'
import { runningInstance } from './running.ts'
import { groupRules, noGroupRules, noSecurityGroup, securityGroup } from './security-group.ts'
import { planZones, zonesWithoutSubnet } from './spread.ts'
import { stoppedInstance, terminatedAtExpiry } from './stop.ts'
import { checkAcademyLimits, dropIneligibleTypes, warnOfAcademyLimit } from './student-accounts.ts'
import { isPrivate } from './validate.ts'
import { chooseFirstZone, resolveVpc } from './vpc.ts'

/** Hosts on EC2, one instance each. Only tags decide what in an account belongs to the lab. */
export function ec2Provider(context: ProviderContext, options: Ec2Options): Provider {
  const settings = context.lab.settings as SettingsOf<'ec2'>
  const lab = openLab(context, options)
  const { account, layout } = lab
  const groups = listSecurityGroupNames(lab.openPorts, lab.groups)
  const specs = context.lab.hosts.map(({ name, groups: own, size }): HostSpec => {
    const { type, otherTypes = [], disk } = size as HostFieldsOf<'ec2'>
    const spread = options.spread?.find(group => own.includes(group) && (lab.groups.get(group) ?? []).length > 1)
    return {
      name,
      type,
      otherTypes,
      zones: lab.network.zones.slice(0, lab.network.own === undefined || spread ? undefined : 1),
      spread,
      disk: gibibytes(disk),
      groups: groups.filter(group => own.includes(group)),
      publicAddress: lab.login.jump.length === 0,
      expiry: expiryOf(settings, own, options.keepsData ?? []),
    }
  })
  const names = specs.map(({ name }) => name)
  const isSelected = ({ name }: HostSpec): boolean => context.lab.selected.includes(name)
  const warn = (text: string) => context.emit({ type: 'notice', level: 'warning', text })
  const record = new ImageRecord(join(context.cacheFolder, 'ec2', 'images'))
  /** The image for new hosts, if it is known. */
  let newest: string | undefined
  const currentImage = (): string | undefined =>
    settings.image ?? (account.groups.last && findPinnedImage(lab, account.groups.last)) ?? newest

  /** Selected hosts that do not exist in the account. */
  const missingHosts = async (): Promise<readonly HostSpec[]> => {
    const alive = new Set((await account.instances.get()).filter(isAlive).map(({ host }) => host))
    return specs.filter(spec => isSelected(spec) && !alive.has(spec.name))
  }

  /** Limits that EC2's dry runs do not show. */
  const checkLimits = async (): Promise<void> => {
    const alive = filterOwned(lab, await account.instances.get()).filter(isAlive)
    const starts = ({ name }: HostSpec) => alive.every(one => one.host !== name || isStopped(one))
    if (settings.academy) await checkAcademyLimits(lab, specs.filter(isSelected).filter(starts))
    if (settings.academy === undefined && alive.length < specs.length)
      for (const text of warnOfAcademyLimit(settings.region, specs.length)) warn(text)
    if (options.unsupported === undefined) return
    if (alive.length === 0) throw new AndamioError(options.unsupported)
    warn(`${options.unsupported.message}. ${options.unsupported.next}`)
  }

  const preflightErrorsOnce = (missing: readonly HostSpec[]): Promise<readonly AndamioError[]> =>
    lab.once('refusals', () => findPreflightErrors(lab, missing, checkLimits))

  /** Cost of the whole lab. Throws `ec2-too-dear`. */
  const checkedCost = (): CostForecast => {
    const eligible = specs.map(host => dropIneligibleTypes(lab, host))
    const cost = forecastCost(settings.region, eligible)
    requireWithinBudget(cost, settings.mostPerHour, context.lab.file)
    return cost
  }

  const lastSeen = (host: string) => account.instances.last?.find(one => one.host === host && isAlive(one))

  /** A host's expiry time; unknown while this run is about to change it. */
  const expiryTimeOf = (host: string): Late<string> =>
    new Late(`end of ${host}`, () => {
      const seen = lastSeen(host)
      const spec = specs.find(({ name }) => name === host)
      return seen && !needsExpiryUpdate(seen.expires, seen.atEnd, spec?.expiry, lab.account.clock.now())
        ? seen.expires
        : undefined
    })

  /** A new host gets its expiry at its first boot. */
  const hasCurrentTimer = (host: string): boolean =>
    !lab.expiryChanged.has(host) && (lab.createdHosts.has(host) || lastSeen(host) === undefined)

  const expiryResources = (host: string): readonly AnyResource[] => {
    if (!settings.hours) return noExpiryTimer()
    if (hasCurrentTimer(host)) return []
    const terminates = specs.some(({ name, expiry }) => name === host && expiry?.atEnd === 'terminate')
    return [...expiryTimer(expiryTimeOf(host)), ...(terminates ? [terminatedAtExpiry(lab, host)] : [])]
  }

  /** Zones in which this run adds a subnet to the lab's own network. */
  let addedZones: readonly string[] = []
  let explained = false
  let announced = false
  const predictor = createProbePredictor({
    record,
    image: currentImage,
    fresh: lab.createdHosts,
    predict: (host, kind, id) => predictInstanceProbe(host, kind, id, settings.image !== undefined),
  })

  /** Hosts that exist in the account, have files on this machine, or may still appear. */
  const everyHost = (): readonly string[] => {
    const seen = filterOwned(lab, account.instances.last ?? []).flatMap(one => (isAlive(one) ? one.host : []))
    const kept = [...foldersIn(layout.hosts), ...seen]
    return [...new Set([...names, ...kept.filter(host => host !== '')])]
  }
  const everyGroup = (): readonly string[] => [
    ...new Set([...groups, ...filterOwned(lab, account.groups.last ?? []).map(({ group }) => group)]),
  ]

  return {
    name: 'ec2',
    async preflight() {
      const missing = await missingHosts()
      const [first] = await preflightErrorsOnce(missing)
      if (first) throw first
      if (missing.length === 0 || announced) return
      // If there is no prompt, this is the only message that names the account.
      announced = true
      context.emit({ type: 'notice', level: 'info', text: `New hosts are made in ${await describeAccount(lab)}.` })
    },
    async assumeNewIfInaccessible() {
      if (lab.journal.id !== undefined) return undefined
      try {
        await account.instances.get()
        return undefined
      } catch (error) {
        if (!(error instanceof AndamioError) || !inaccessibleCodes.test(error.failure.code)) throw error
        account.isAssumedEmpty = true
        return error
      }
    },
    // Several steps call this, and the notices must appear once.
    findBlockers: () =>
      lab.once('foreseen', async () => {
        for (const text of warnOfPrivateRanges(settings)) warn(text)
        if (account.isAssumedEmpty) {
          const text = 'AWS was not asked, so this is the plan of a new lab, whatever the account has.'
          context.emit({ ...priceNotice('It', checkedCost()), text, closing: true })
          return options.unsupported ? [options.unsupported] : []
        }
        const missing = await missingHosts()
        const failures = (await preflightErrorsOnce(missing)).map(({ failure }) => failure)
        if (missing.length === 0) return failures
        const cost = checkedCost()
        if (failures.length === 0) {
          await planZones(
            lab,
            missing.map(host => dropIneligibleTypes(lab, host)),
          )
          addedZones = await zonesWithoutSubnet(lab)
        }
        // If this image's probe results are cached, the plan has fewer unknowns.
        if (record.hasEntries) newest = (await resolveImage(lab).catch(ignoreUnlessAborted(context.signal)))?.ImageId
        const where = failures.length === 0 ? `In ${await describeAccount(lab)}, this` : 'This'
        context.emit(priceNotice(`${where} lab`, cost))
        return failures
      }),
    async describeNewCosts() {
      if ((await missingHosts()).length > 0) checkedCost()
      return describeNewSpending(lab, specs.filter(isSelected))
    },
    place: () => describeAccount(lab),
    hasResources: async () => lab.journal.id !== undefined && filterOwned(lab, await listByLabName(lab)).length > 0,
    async recover() {
      const id = (await listByLabName(lab)).find(one => one.lab !== undefined)?.lab
      if (id !== undefined) lab.journal.initialize(id)
    },
    async unappliedDifferences() {
      return inventoryDifferences(lab, specs.filter(isSelected), commandFor(context.lab, 'up'))
    },
    findNameConflict: () => findNameConflict(lab),
    async architecture(host) {
      const existing = lastSeen(host)
      return existing ? architectureOf(existing.type) : labArchitecture(lab)
    },
    async find(also = []) {
      const [seen] = await Promise.all([account.instances.get(), account.groups.get()])
      const up = commandFor(context.lab, 'up')
      return findHosts(lab, [...names, ...also], seen, () => findLockout(lab, settings.operators !== undefined, up))
    },
    refresh: () => account.instances.invalidate(),
    expiryWarning: () =>
      warnOfExpiry(
        filterOwned(lab, account.instances.last ?? []),
        context.lab,
        options.dataOn ?? {},
        account.clock.now(),
      ),
    operatorAddress: () => undefined,
    create: () => ({
      shared: [
        labId(lab),
        loginKey(lab.name, context.stateFolder),
        keyPair(lab),
        ...(lab.network.own === undefined ? [] : ownNetwork(lab, addedZones)),
        ...groups.map(group => securityGroup(lab, group)),
        ...groups.map(group => groupRules(lab, group)),
        pinnedImage(lab),
      ],
      hosts: new Map(
        specs.map((spec): [string, AnyResource[]] => [spec.name, [instance(lab, spec), runningInstance(lab, spec)]]),
      ),
    }),
    stop: () => new Map(everyHost().map(host => [host, [stoppedInstance(lab, host)]])),
    destroy: () => ({
      hosts: new Map(
        everyHost().map((host): [string, AnyResource[]] => [
          host,
          [noInstance(lab, host), noHostKey(host, context.stateFolder)],
        ]),
      ),
      shared: [
        ...everyGroup().map(group => noGroupRules(lab, group)),
        ...everyGroup().map(group => noSecurityGroup(lab, group)),
        ...noOwnNetwork(lab),
        noKeyPair(lab),
        noLoginKey(lab.name, context.stateFolder),
      ],
    }),
    firstLogin: host => [ownHostKey(host, layout.host(host)), ...expiryResources(host)],
    findLeftovers: () => listLeftovers(lab),
    billableLeftovers: () => billableLeftovers(lab, specs, commandFor(context.lab, 'down')),
    bill: () => readBill(account),
    ...predictor,
    pristine(host, kind, id) {
      const result = predictor.pristine(host, kind, id)
      if (result === undefined && !explained) context.emit({ type: 'notice', level: 'info', text: unknownImageNotice })
      explained ||= result === undefined
      return result
    },
    describeTerms() {
      const running = filterOwned(lab, account.instances.last ?? []).filter(({ state }) => state === 'running')
      const [first] = running.flatMap(({ expires }) => expires ?? []).sort()
      return {
        price: describePrice(
          forecastCost(
            settings.region,
            specs.map(host => dropIneligibleTypes(lab, host)),
          ),
        ),
        ...(first && { expires: `${first.slice(0, 16).replace('T', ' ')} UTC` }),
      }
    },
    estimate: () =>
      `A new lab of ${context.lab.file} would cost ${describePrice(forecastCost(settings.region, specs))}`,
  }
}

/** Ignores errors here, because the real run reports them. */
const ignoreUnlessAborted = (signal: AbortSignal | undefined) => (error: Error) => {
  if (signal?.aborted) throw error
  return undefined
}

/** Hosts that are reached at public addresses never see traffic from a private one. */
const warnOfPrivateRanges = ({ jump = [], ...settings }: SettingsOf<'ec2'>): readonly string[] =>
  (['operators', 'clients'] as const).flatMap(field => {
    const network = settings[field]
    if (network === undefined || jump.length > 0 || !isPrivate(network)) return []
    return [
      `\`${field}\` under \`ec2\` is ${network}: that is a private range, and hosts on the internet never see traffic from it. ` +
        'Leave it out, or give the public address; or go through `jump`.',
    ]
  })

const describePrice = (cost: CostForecast): string => `${describeCost(cost)}, ${describeExpiry(cost)}`

const priceNotice = (subject: string, cost: CostForecast): UnsentNotice => ({
  type: 'notice',
  level: 'info',
  text: `${subject} costs ${describePrice(cost)}`,
  data: { usdPerHour: cost.desired.hourly, usdPerHourAtMost: cost.upperBound },
})

const inaccessibleCodes = /^ec2-(not-reached|no-credentials|credentials-\w+)$/

/** Explains why unknown entries in a plan are harmless. */
const unknownImageNotice =
  'No host with this image was set up yet, so some entries are unknown until a host exists. ' +
  'The first up records them. From then on --check knows them (docs/guides/ec2.md, "Limits").'

function expiryOf({ hours }: SettingsOf<'ec2'>, own: readonly string[], keepsData: readonly string[]) {
  return hours === undefined
    ? undefined
    : ({ hours, atEnd: own.some(group => keepsData.includes(group)) ? 'stop' : 'terminate' } as const)
}

/** Amazon's service that returns the address a request comes from. */
const checkIpUrl = 'https://checkip.amazonaws.com/'
const limitMilliseconds = 45_000

/** If the lookup fails, the network may be lost. A call to EC2 waits until it is back. */
const findOperatorNetwork = (account: Account, signal: AbortSignal | undefined): Promise<string> =>
  operatorNetwork(signal).catch(async () => {
    signal?.throwIfAborted()
    await account.call('describeSecurityGroups', findAccountId)
    return operatorNetwork(signal)
  })

/** This machine's public address as a network: `203.0.113.7/32`. Throws `ec2-own-address-unknown`. */
async function operatorNetwork(signal?: AbortSignal): Promise<string> {
  try {
    // SSH comes from this machine's address, not from that of its proxy.
    const response = await httpGet(checkIpUrl, withTimeout(signal, limitMilliseconds), { direct: true })
    const text = response.body.toString().trim()
    if (!response.ok || !/^\d{1,3}(\.\d{1,3}){3}$/.test(text))
      throw new Error(`${checkIpUrl} answered ${response.status}`)
    return `${text}/32`
  } catch (error) {
    if (signal?.aborted) throw error
    throw new AndamioError({
      code: 'ec2-own-address-unknown',
      message: 'Cannot find out the public address of this machine, which the firewall must allow',
      place: checkIpUrl,
      cause: (error as Error).message,
      next: 'Set the address in the inventory: `operators` under `ec2`, such as 203.0.113.7/32.',
    })
  }
}

export interface Ec2Options {
  /** All open ports of the lab's hosts. */
  readonly table: readonly OpenPort[]
  /** Groups whose hosts hold data: when the lab's time is over they are only stopped. */
  readonly keepsData?: readonly string[]
  /** What the disks of each group hold, for the warning before they expire. */
  readonly dataOn?: Readonly<Record<string, string>>
  /** Groups whose hosts are spread over zones, if they have more than one. */
  readonly spread?: readonly string[]
  /** Something in the inventory that cannot work on EC2: refused for a new lab, a warning for an existing one. */
  readonly unsupported?: Failure | undefined
  open?(region: string): Ec2Api
  readonly clock?: Clock
  isReachable?: Ec2Lab['isReachable']
}

/** The lab that an inventory describes, in its account. Sends no request yet. */
function openLab({ lab, stateFolder, emit, signal }: ProviderContext, options: Ec2Options): Ec2Lab {
  const settings = lab.settings as SettingsOf<'ec2'>
  const { clock = realClock, open = openApi, isReachable = isReachableBySsh, table } = options
  const requests = new Map<string, Promise<unknown>>()
  const once = <T>(what: string, send: () => Promise<T>): Promise<T> => {
    const result = (requests.get(what) as Promise<T> | undefined) ?? send()
    requests.set(what, result)
    // After a failure the next caller tries again.
    result.catch(() => requests.delete(what))
    return result
  }
  const ownNetwork = settings.network !== undefined
  const account = new Account({ lab: lab.name, region: settings.region, clock, emit, signal, ownNetwork, open })
  const network = { vpc: settings.vpc, subnet: settings.subnet, own: settings.network, zones: settings.zones ?? [] }
  const journal = new Journal(stateFolder, clock)
  const opened: Ec2Lab = {
    name: lab.name,
    account,
    journal,
    layout: labLayout(stateFolder),
    emit,
    signal,
    openPorts: table,
    ineligibleTypes: new Set(),
    zonesByHost: new Map(),
    createdHosts: new Set(),
    expiryChanged: new Set(),
    groups: lab.groups,
    network,
    image: settings.image,
    hostKeys: settings.hostKeys ?? 'delivered',
    login: loginOf(settings.user ?? 'ubuntu', settings.jump),
    isReachable,
    types: lab.hosts.map(({ size }) => {
      const { type, otherTypes = [] } = size as HostFieldsOf<'ec2'>
      return [type, ...otherTypes]
    }),
    vpc: () => once('vpc', () => resolveVpc(opened)),
    zone: () => once('zone', () => chooseFirstZone(opened)),
    networks: () =>
      once('networks', () =>
        networksOf(settings, async () =>
          account.isAssumedEmpty ? 'this-machine' : findOperatorNetwork(account, signal),
        ),
      ),
    once,
  }
  return opened
}

/** Networks that may connect: those in the inventory, otherwise only this machine. */
async function networksOf(
  { operators, clients }: SettingsOf<'ec2'>,
  findOwn: () => Promise<string>,
): Promise<AllowedNetworks> {
  const own = operators ?? (await findOwn())
  return { operators: own, clients: clients ?? own }
}
