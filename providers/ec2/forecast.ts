import { AndamioError } from '../../engine/errors.ts'
import type { SettingsOf } from '../../engine/inventory/provider-fields.ts'
import type { NewCosts } from '../../engine/provider/provider.ts'
import type { Failure, UnsentNotice } from '../../engine/report/events.ts'
import { describeAccount } from './account.ts'
import {
  type CostForecast,
  describeNewSpending,
  describePrice,
  forecastCost,
  isWithinBudget,
  requireWithinBudget,
} from './cost.ts'
import { resolveImage } from './image.ts'
import { lastSeenInstance } from './instance.ts'
import { type Ec2Lab, filterOwned } from './lab.ts'
import type { HostSpec } from './launch.ts'
import type { LabSpec } from './open-lab.ts'
import { findPreflightErrors } from './preflight.ts'
import { isAlive, isStopped } from './resource-info.ts'
import { planZones, zonesWithoutSubnet } from './spread.ts'
import { checkAcademyLimits, dropIneligibleTypes, warnOfAcademyLimit } from './student-accounts.ts'
import { isPrivate } from './validate.ts'

interface ForecastOptions {
  /** See `Ec2Options`. */
  readonly unsupported: Failure | undefined
  /** Whether the probe results of any image are cached. */
  hasImageRecords(): boolean
}

/** What `up` finds out before it creates anything: what AWS would refuse, where hosts go, and what they cost. */
export class Forecast {
  readonly #lab: Ec2Lab
  readonly #spec: LabSpec
  readonly #options: ForecastOptions
  #hasAnnounced = false
  /** Zones in which this run adds a subnet to the lab's own network. Set by `findBlockers`. */
  addedZones: readonly string[] = []
  /** The image for new hosts, if `findBlockers` has looked it up. */
  newestImage: string | undefined

  constructor(lab: Ec2Lab, spec: LabSpec, options: ForecastOptions) {
    this.#lab = lab
    this.#spec = spec
    this.#options = options
  }

  async preflight(): Promise<void> {
    const missing = await this.#findMissingHosts()
    const [first] = await this.#findErrors(missing)
    if (first) throw first
    if (missing.length === 0 || this.#hasAnnounced) return
    // If there is no prompt, this is the only message that names the account.
    this.#hasAnnounced = true
    const text = `New hosts are made in ${await describeAccount(this.#lab)}.`
    this.#lab.emit({ type: 'notice', level: 'info', text })
  }

  async assumeNewIfInaccessible(): Promise<AndamioError | undefined> {
    const { journal, account } = this.#lab
    if (journal.id !== undefined) return undefined
    try {
      await account.instances.get()
      return undefined
    } catch (error) {
      if (!(error instanceof AndamioError) || !inaccessibleCodes.test(error.failure.code)) throw error
      account.isAssumedEmpty = true
      return error
    }
  }

  /** Several steps call this, and the notices must appear once. */
  findBlockers(): Promise<readonly Failure[]> {
    return this.#lab.once('foreseen', async () => {
      for (const text of warnOfPrivateRanges(this.#spec.settings)) this.#warn(text)
      return this.#lab.account.isAssumedEmpty ? this.#planWithoutAws() : this.#plan()
    })
  }

  async describeNewCosts(): Promise<NewCosts | undefined> {
    if ((await this.#findMissingHosts()).length > 0) this.#requireAffordable()
    const what = await describeNewSpending(this.#lab, this.#spec.selected)
    if (what === undefined) return undefined
    const { cost } = this
    const limit = (Math.ceil(cost.upperBound * 100) / 100).toFixed(2)
    return {
      what,
      isWithinLimit: isWithinBudget(cost, this.#spec.settings.mostPerHour),
      howToLimit:
        cost.worstCase.unpriced.length > 0 ? undefined : `set \`mostPerHour: ${limit}\` under \`ec2\` in the inventory`,
    }
  }

  /** The lab's hosts: one that exists has the type that it got, and a new one those that the account allows. */
  get hosts(): readonly HostSpec[] {
    return this.#spec.hosts.map(host => {
      const existing = lastSeenInstance(this.#lab, host.name)
      return existing ? { ...host, type: existing.type, otherTypes: [] } : dropIneligibleTypes(this.#lab, host)
    })
  }

  get cost(): CostForecast {
    return forecastCost(this.#spec.settings.region, this.hosts)
  }

  #planWithoutAws(): readonly Failure[] {
    const { unsupported } = this.#options
    const text = 'AWS was not asked, so this is the plan of a new lab, whatever the account has.'
    this.#lab.emit({ ...priceNotice('It', this.#requireAffordable()), text, closing: true })
    return unsupported ? [unsupported] : []
  }

  async #plan(): Promise<readonly Failure[]> {
    const lab = this.#lab
    const missing = await this.#findMissingHosts()
    const failures = (await this.#findErrors(missing)).map(({ failure }) => failure)
    if (missing.length === 0) return failures
    const cost = this.#requireAffordable()
    if (failures.length === 0) {
      const eligible = missing.map(host => dropIneligibleTypes(lab, host))
      await planZones(lab, eligible)
      this.addedZones = await zonesWithoutSubnet(lab)
    }
    // If this image's probe results are cached, the plan has fewer unknowns.
    if (this.#options.hasImageRecords())
      this.newestImage = (await resolveImage(lab).catch(ignoreUnlessAborted(lab.signal)))?.ImageId
    const where = failures.length === 0 ? `In ${await describeAccount(lab)}, this` : 'This'
    lab.emit(priceNotice(`${where} lab`, cost))
    return failures
  }

  /** Selected hosts that do not exist in the account. */
  async #findMissingHosts(): Promise<readonly HostSpec[]> {
    const alive = new Set((await this.#lab.account.instances.get()).filter(isAlive).map(({ host }) => host))
    return this.#spec.selected.filter(({ name }) => !alive.has(name))
  }

  #findErrors(missing: readonly HostSpec[]): Promise<readonly AndamioError[]> {
    return this.#lab.once('refusals', () => findPreflightErrors(this.#lab, missing, () => this.#checkLimits()))
  }

  /** Limits that EC2's dry runs do not show. */
  async #checkLimits(): Promise<void> {
    const lab = this.#lab
    const { settings, hosts, selected } = this.#spec
    const { unsupported } = this.#options
    const alive = filterOwned(lab, await lab.account.instances.get()).filter(isAlive)
    const starts = ({ name }: HostSpec) => alive.every(one => one.host !== name || isStopped(one))
    const newCount = selected.filter(({ name }) => alive.every(({ host }) => host !== name)).length
    if (settings.academy) await checkAcademyLimits(lab, selected.filter(starts), newCount)
    if (settings.academy === undefined && alive.length < hosts.length)
      for (const text of warnOfAcademyLimit(settings.region, hosts.length)) this.#warn(text)
    if (unsupported === undefined) return
    if (alive.length === 0) throw new AndamioError(unsupported)
    this.#warn(`${unsupported.message}. ${unsupported.next}`)
  }

  /** Returns the cost. Throws `ec2-too-dear`. */
  #requireAffordable(): CostForecast {
    const { cost } = this
    requireWithinBudget(cost, this.#spec.settings.mostPerHour, this.#spec.inventory.file)
    return cost
  }

  #warn(text: string): void {
    this.#lab.emit({ type: 'notice', level: 'warning', text })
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
    const network = [settings[field] ?? []].flat().find(isPrivate)
    if (network === undefined || jump.length > 0) return []
    return [
      `\`${field}\` under \`ec2\` is ${network}: that is a private range, and hosts on the internet never see traffic from it. ` +
        'Leave it out, or give the public address; or go through `jump`.',
    ]
  })

const priceNotice = (subject: string, cost: CostForecast): UnsentNotice => ({
  type: 'notice',
  level: 'info',
  text: `${subject} costs ${describePrice(cost)}`,
  data: { usdPerHour: cost.desired.hourly, usdPerHourAtMost: cost.upperBound },
})

const inaccessibleCodes = /^ec2-(not-reached|no-credentials|credentials-\w+)$/
