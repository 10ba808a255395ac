import { AndamioError } from '../../../engine/errors.ts'
import { calledAs } from '../../../engine/inventory/called-as.mjs'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { type Bill, type BilledDisk, type BilledHost, hoursOfMonth } from '../../../engine/provider/provider.ts'
import { counted } from '../../../engine/report/text.ts'

/** Everything in one lab that costs money. */
export interface BilledLab {
  readonly lab: string
  readonly id: string
  readonly hosts: readonly string[]
  /** Those of `hosts` that are stopped: their expiry timers no longer run, and their disks remain. */
  readonly stopped: readonly string[]
  /** Disks that are not attached to a host. */
  readonly leftDisks: readonly Pick<BilledDisk, 'disk' | 'gibibytes'>[]
  /** Earliest start, ISO 8601. */
  readonly since: string | null
  /** Earliest expiry, ISO 8601. */
  readonly expires: string | null
  /** Null if one of the prices is not known. */
  readonly usdPerHour: number | null
  /** Sum of the known prices, and the instance types without a known price. */
  readonly usdPerHourKnown: number
  readonly unpriced: readonly string[]
  /** Since the last start of each host, or the creation of each disk. */
  readonly usdSoFar: number | null
}

const hour = 3_600_000
const formatTime = (text: string | null): string => (text === null ? '-' : text.slice(0, 16).replace('T', ' '))

type Billed = BilledHost | BilledDisk

export function billByLab({ hosts, disks }: Bill, now: number): readonly BilledLab[] {
  const labs = new Map<string, Billed[]>()
  for (const one of [...hosts, ...disks]) {
    const key = `${one.lab} ${one.id}`
    labs.set(key, [...(labs.get(key) ?? []), one])
  }
  return [...labs.values()].map(members => {
    const [{ lab, id }] = members as [Billed]
    const known = sum(members.map(({ usdPerHour = 0 }) => usdPerHour))
    const priced = members.every(({ usdPerHour }) => usdPerHour !== undefined)
    const soFar = ({ since, usdPerHour = 0 }: Billed) =>
      since === undefined ? 0 : ((now - Date.parse(since)) / hour) * usdPerHour
    const first = (dates: readonly (string | undefined)[]) => dates.filter(date => date !== undefined).sort()[0] ?? null
    return {
      lab,
      id,
      hosts: hostsOf(members).map(nameOf).sort(),
      stopped: hostsOf(members).filter(isStopped).map(nameOf).sort(),
      leftDisks: members.flatMap(one => ('disk' in one ? { disk: one.disk, gibibytes: one.gibibytes } : [])),
      since: first(members.map(({ since }) => since)),
      expires: first(hostsOf(members).map(({ expires }) => expires)),
      usdPerHour: priced ? known : null,
      usdPerHourKnown: known,
      unpriced: [...new Set(hostsOf(members).flatMap(one => (one.usdPerHour === undefined ? one.type : [])))],
      usdSoFar: priced ? sum(members.map(soFar)) : null,
    }
  })
}

const hostsOf = (members: readonly Billed[]): readonly BilledHost[] =>
  members.flatMap(one => ('host' in one ? one : []))
const nameOf = ({ host }: BilledHost): string => host
const isStopped = ({ state }: BilledHost): boolean => /^stop/.test(state)

/** With no running host, no expiry timer fires, and the disks cost money until someone removes them. */
const isFullyStopped = ({ hosts, stopped }: BilledLab): boolean => hosts.length === stopped.length

/** The lab exists past its expiry: the timer was removed, or it stopped hosts that were never deleted. */
export const isExpired = ({ expires }: BilledLab, now: number): boolean => expires !== null && Date.parse(expires) < now

/** Shows what the inventory's lab would cost; needs no account. */
export const estimate = (): Step =>
  defineStep({
    title: 'Estimate the cost of the lab',
    offline: true,
    async perform({ provider, emit }: Run): Promise<void> {
      if (provider.estimate) emit({ type: 'notice', level: 'info', text: provider.estimate() })
    },
  })

/** Shows the cost of each lab in the account, per hour and since its last start. */
export function cost(): Step {
  return step('Show the cost of labs', async (run, labs) => {
    for (const lab of labs) run.emit({ type: 'notice', level: 'info', text: describeCost(lab), data: { ...lab } })
    if (labs.length === 0) reportNoLabs(run)
  })
}

/** Lists expired labs. Throws `labs-expired` if there are any. */
export function expired(): Step {
  return step('Look for expired labs', async (run, labs) => {
    const expiredLabs = labs.filter(lab => isExpired(lab, Date.now()))
    for (const lab of labs.filter(lab => isFullyStopped(lab) && !expiredLabs.includes(lab)))
      run.emit({ type: 'notice', level: 'warning', text: describeCost(lab), data: { ...lab } })
    if (expiredLabs.length === 0) {
      run.emit({ type: 'notice', level: 'info', text: `No lab at ${run.provider.name} has expired.` })
      return
    }
    throw new AndamioError({
      code: 'labs-expired',
      message:
        expiredLabs.length === 1
          ? 'A lab has expired and still exists'
          : `${expiredLabs.length} labs have expired and still exist`,
      place: run.provider.name,
      cause: expiredLabs.map(describeCost).join('; '),
      next: `Remove each with its own inventory: ${calledAs('down')} --inventory ITS_INVENTORY`,
    })
  })
}

function step(title: string, report: (run: Run, labs: readonly BilledLab[]) => Promise<void>): Step {
  return defineStep({
    title,
    anyLab: true,
    async perform(run: Run): Promise<void> {
      const bill = await run.provider.bill?.()
      if (bill !== undefined) return report(run, billByLab(bill, Date.now()))
      const text = `Provider \`${run.provider.name}\` has no running costs.`
      run.emit({ type: 'notice', level: 'info', text })
    },
  })
}

const reportNoLabs = (run: Run): void =>
  run.emit({ type: 'notice', level: 'info', text: `There is no lab at ${run.provider.name}.` })

function describeCost(billed: BilledLab): string {
  const { lab, id, hosts, leftDisks, since, usdPerHour, usdSoFar, usdPerHourKnown, unpriced } = billed
  const price =
    usdPerHour === null || usdSoFar === null
      ? `about ${usdPerHourKnown.toFixed(2)} USD an hour excluding ${unpriced.join(' and ')}, whose price is not known`
      : `about ${usdPerHour.toFixed(2)} USD an hour, ${describeTotal(billed, usdPerHour, usdSoFar)}`
  const disks = leftDisks.map(({ disk, gibibytes }) => `${disk} of ${gibibytes} GiB`).join(' and ')
  const detachedDisksNote = disks === '' ? '' : `, ${disks} not attached to a host,`
  return `${lab} (${id}): ${counted(hosts.length, 'host')}${detachedDisksNote} since ${formatTime(since)} UTC, ${price}, ${describeExpiry(billed)}`
}

/** A provider does not report earlier runs of a host, so a stopped lab's total would be nearly zero. */
const describeTotal = (lab: BilledLab, usdPerHour: number, usdSoFar: number): string =>
  isFullyStopped(lab)
    ? `${(usdPerHour * hoursOfMonth).toFixed(2)} USD a month`
    : `${usdSoFar.toFixed(2)} USD since the last start`

/** Describes when the lab ends by itself, if it does. */
function describeExpiry(lab: BilledLab): string {
  const { expires, stopped } = lab
  const stoppedNote =
    stopped.length === 0 ? '' : `; ${stopped.join(', ')} ${stopped.length === 1 ? 'is' : 'are'} stopped but not deleted`
  const time = expires === null ? '' : `expires at ${formatTime(expires)} UTC`
  if (isFullyStopped(lab)) return `${time === '' ? '' : `${time}, but `}never ends by itself${stoppedNote}`
  if (time === '') return `never ends by itself${stoppedNote}`
  return `${time}, then ends by itself${stoppedNote}`
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0)
