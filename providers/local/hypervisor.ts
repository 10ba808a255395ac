// Decides whether a lab's hosts run on QEMU or on User Mode Linux, and remembers it.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { SettingsOf } from '../../engine/inventory/provider-fields.ts'
import { isRoot } from '../../engine/process/identity.ts'
import type { ProviderContext } from '../../engine/provider/provider.ts'
import type { Failure } from '../../engine/report/events.ts'
import { readJsonIfIntact, writeFileAtomically } from '../../engine/state/atomic.ts'
import { foldersIn, type HostLayout, labLayout } from '../../engine/state/layout.ts'
import type { HypervisorName } from './host-process.ts'
import { findQemuObstacle, type Obstacle } from './qemu.ts'

export const hypervisorTitles: Readonly<Record<HypervisorName, string>> = { qemu: 'QEMU', uml: 'User Mode Linux' }

export type LocalLab = Pick<ProviderContext, 'lab' | 'stateFolder'>

export interface Evidence {
  /** The inventory's `local.hypervisor`. */
  readonly configured?: HypervisorName | undefined
  /** What each existing host was last started on. */
  readonly recorded: readonly HypervisorName[]
  readonly obstacle?: Obstacle | undefined
  readonly hasPassedTrial?: boolean
}

export interface Choice {
  readonly name: HypervisorName
  readonly by: 'inventory' | 'hosts' | 'machine'
  /** No host of the lab runs on QEMU yet, and no trial guest has. */
  readonly needsTrial: boolean
  readonly obstacle: Obstacle | undefined
}

/** The inventory decides, then the existing hosts. Only a new lab takes what this machine can do. */
export function decideHypervisor({ configured, recorded, obstacle, hasPassedTrial }: Evidence): Choice {
  const isProven = hasPassedTrial || recorded.includes('qemu')
  const choose = (name: HypervisorName, by: Choice['by']): Choice => ({
    name,
    by,
    obstacle,
    needsTrial: name === 'qemu' && !isProven,
  })
  if (configured) return choose(configured, 'inventory')
  if (recorded.length > 0) return choose(recorded.includes('uml') ? 'uml' : 'qemu', 'hosts')
  return choose(obstacle ? 'uml' : 'qemu', 'machine')
}

/** Results by state folder. They last for one run, so a lab without hosts tries again. */
const trials = new Map<string, Obstacle | undefined>()

export function rememberTrial({ stateFolder }: LocalLab, obstacle: Obstacle | undefined): void {
  trials.set(stateFolder, obstacle)
}

/** Reads only. */
export function findChoice({ lab, stateFolder }: LocalLab): Choice {
  const layout = labLayout(stateFolder)
  const recorded = foldersIn(layout.hosts).flatMap(host => recordedHypervisor(layout.host(host)) ?? [])
  const obstacle = trials.get(stateFolder) ?? findQemuObstacle(isRoot() && !recorded.includes('qemu'))
  const configured = (lab.settings as SettingsOf<'local'>).hypervisor
  return decideHypervisor({ configured, recorded, obstacle, hasPassedTrial: trials.has(stateFolder) && !obstacle })
}

const recordFile = ({ folder }: HostLayout): string => join(folder, 'hypervisor.json')

export const recordHypervisor = (host: HostLayout, name: HypervisorName): void =>
  writeFileAtomically(recordFile(host), JSON.stringify({ name }))

/** Undefined for a host that never started, or whose record is damaged. Up to 0.6.0, hosts had no record. */
export const recordedHypervisor = (host: HostLayout): HypervisorName | undefined =>
  readJsonIfIntact<{ name: HypervisorName }>(recordFile(host))?.name ??
  (!existsSync(recordFile(host)) && existsSync(host.console) ? 'uml' : undefined)

const describeRemedy = (obstacle?: Obstacle): string[] => (obstacle?.remedy ? [`For QEMU, ${obstacle.remedy}.`] : [])

/** Says which hypervisor the lab uses, why, and what that costs. */
export function describeChoice({ name, by, needsTrial, obstacle }: Choice): string {
  const start = `Hosts run on ${hypervisorTitles[name]}`
  const costOfUml = 'is slower, has no kernel modules or AppArmor, and is compiled once'
  if (by === 'inventory') return `${start}, as local.hypervisor says${needsTrial ? ', after a trial boot' : ''}.`
  if (by === 'hosts')
    return `${start}, as before.${name === 'uml' && !obstacle ? ' This machine has KVM: `local: { hypervisor: qemu }` in the inventory moves the stopped lab to QEMU, with its data.' : ''}`
  if (obstacle) return [`${start}, because ${obstacle.cause}. It ${costOfUml}.`, ...describeRemedy(obstacle)].join(' ')
  if (!needsTrial) return `${start}, because a trial guest has booted. They use Debian's kernel, so none is compiled.`
  return `${start} if a trial guest boots, for which up downloads Debian's kernel (about 45 MB). Otherwise they run on User Mode Linux, which ${costOfUml}.`
}

export const adviceWithoutQemu =
  'To start the lab without QEMU, with all its data, set `local: { hypervisor: uml }` in the inventory.'

/** The failure of a lab that is bound to QEMU on a machine that cannot run it. */
export function findHypervisorBlocker({ name, obstacle }: Choice): Failure | undefined {
  if (name !== 'qemu' || !obstacle) return undefined
  return {
    code: 'local-hosts-impossible',
    message: "The lab's hosts cannot start on QEMU",
    place: 'this machine',
    cause: obstacle.cause,
    next: [...describeRemedy(obstacle), adviceWithoutQemu].join('\n'),
  }
}
