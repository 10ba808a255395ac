import { join } from 'node:path'
import { commandFor } from '../../engine/inventory/command-for.ts'
import type { Provider, ProviderContext } from '../../engine/provider/provider.ts'
import { createProbePredictor, ImageRecord } from '../shared/image-record.ts'
import { createAgainCommand } from '../shared/recreate.ts'
import { describeAccount } from './account.ts'
import { billableLeftovers, describePrice, forecastCost, readBill } from './cost.ts'
import { warnOfExpiry } from './expiry.ts'
import { Forecast } from './forecast.ts'
import { recoverLabId } from './host-key.ts'
import { architectureOf, findPinnedImage, labArchitecture, predictInstanceProbe } from './image.ts'
import { inventoryDifferences, lastSeenInstance } from './instance.ts'
import { type Ec2Lab, filterOwned, findNameConflict, listByLabName } from './lab.ts'
import { findLockout } from './lockout.ts'
import { findHosts } from './login.ts'
import { type Ec2Options, openLab, readLabSpec } from './open-lab.ts'
import { planCreation, planFirstLogin, planPowerCut, planRemoval, planStop } from './plans.ts'
import { listLeftovers } from './removal.ts'
import { academyRestart } from './student-accounts.ts'

/** Hosts on EC2, one instance each. Only tags decide what in an account belongs to the lab. */
export function ec2Provider(context: ProviderContext, options: Ec2Options): Provider {
  const { lab: inventory, stateFolder } = context
  const lab = openLab(context, options)
  const spec = readLabSpec(inventory, options)
  const { account, journal } = lab
  const record = new ImageRecord(join(context.cacheFolder, 'ec2', 'images'))
  const forecast = new Forecast(lab, spec, {
    unsupported: options.unsupported,
    hasImageRecords: () => record.hasEntries,
  })
  const listLastSeen = () => filterOwned(lab, account.instances.last ?? [])
  const restartNote = spec.settings.academy ? ` ${academyRestart}` : ''
  return {
    name: 'ec2',
    preflight: () => forecast.preflight(),
    assumeNewIfInaccessible: () => forecast.assumeNewIfInaccessible(),
    findBlockers: () => forecast.findBlockers(),
    describeNewCosts: () => forecast.describeNewCosts(),
    place: () => describeAccount(lab),
    async hasResources() {
      await recoverLabId(lab)
      return journal.id !== undefined && filterOwned(lab, await listByLabName(lab)).length > 0
    },
    async recover() {
      const id = (await listByLabName(lab)).find(one => one.lab !== undefined)?.lab
      if (id !== undefined) journal.initialize(id)
    },
    unappliedDifferences: () => inventoryDifferences(lab, spec.selected, host => createAgainCommand(inventory, host)),
    findNameConflict: () => recoverLabId(lab).then(() => findNameConflict(lab)),
    async architecture(host) {
      const existing = lastSeenInstance(lab, host)
      return existing ? architectureOf(existing.type) : labArchitecture(lab)
    },
    instanceType: host => forecast.hosts.find(({ name }) => name === host)?.type,
    async find(also = []) {
      const [seen] = await Promise.all([account.instances.get(), account.groups.get(), recoverLabId(lab)])
      const names = [...spec.hosts.map(({ name }) => name), ...also]
      const up = commandFor(inventory, 'up')
      return findHosts(lab, names, seen, () => findLockout(lab, spec.settings.operators !== undefined, up))
    },
    refresh: () => account.instances.invalidate(),
    expiryWarning: () => warnOfExpiry(listLastSeen(), inventory, options.dataOn ?? {}, account.clock.now()),
    operatorAddress: () => undefined,
    create: () => planCreation(lab, spec, stateFolder, forecast.addedZones),
    stop: () => planStop(lab, spec),
    cutPower: () => planPowerCut(lab, spec),
    destroy: () => planRemoval(lab, spec, stateFolder),
    firstLogin: host => planFirstLogin(lab, spec, host),
    findLeftovers: () => listLeftovers(lab),
    billableLeftovers: () => billableLeftovers(lab, spec.hosts, commandFor(inventory, 'down'), restartNote),
    bill: () => readBill(account),
    ...createImagePredictor(lab, record, forecast),
    describeTerms() {
      const running = listLastSeen().filter(({ state }) => state === 'running')
      const [first] = running.flatMap(({ expires }) => expires ?? []).sort()
      const price = describePrice(forecast.cost)
      return { price, ...(first && { expires: `${first.slice(0, 16).replace('T', ' ')} UTC` }) }
    },
    estimate: () =>
      `A new lab of ${inventory.file} would cost ${describePrice(forecastCost(account.region, spec.hosts))}${restartNote}`,
  }
}

/** Answers the probes of a host that does not exist yet, and explains once why some stay unknown. */
function createImagePredictor(
  lab: Ec2Lab,
  record: ImageRecord,
  forecast: Forecast,
): ReturnType<typeof createProbePredictor> {
  const { groups } = lab.account
  const predictor = createProbePredictor({
    record,
    image: () => lab.image ?? (groups.last && findPinnedImage(lab, groups.last)) ?? forecast.newestImage,
    fresh: lab.createdHosts,
    predict: (host, kind, id) => predictInstanceProbe(host, kind, id, lab.image !== undefined),
  })
  let isExplained = false
  return {
    ...predictor,
    pristine(host, kind, id) {
      const result = predictor.pristine(host, kind, id)
      if (result === undefined && !isExplained) lab.emit({ type: 'notice', level: 'info', text: unknownImageNotice })
      isExplained ||= result === undefined
      return result
    },
  }
}

/** Explains why unknown entries in a plan are harmless. */
const unknownImageNotice =
  'No host with this image was set up yet, so some entries are unknown until a host exists. ' +
  'The first up records them. From then on --check knows them (docs/reference/output.md#plans, "Hosts that do not exist yet").'
