import { defineFact } from '../../engine/play/roles/fact.ts'
import type { RoleView } from '../../engine/play/roles/role.ts'
import type { Failure } from '../../engine/report/events.ts'
import type { Answer } from '../../engine/resource/resource.ts'
import { compareVersions } from '../../engine/resources/dpkg-probe.ts'
import { controlPlaneGroup } from '../api/cluster.ts'
import { etcdGroup } from '../control-plane/etcd.ts'
import { surveyOf } from '../control-plane/survey.ts'
import { desiredVersion, pinnedVersion } from '../source.ts'
import { componentVersionsOf, kubernetesMinors, minorOf } from '../versions.ts'
import { type Installed, type Program, programs } from './packages.ts'

/**
 * The remaining upgrade work. The packages show each node's progress, so a killed run resumes: kubeadm is replaced
 * before the static pods, the kubelet after the drain, and kubectl when the node is uncordoned.
 */
export interface Upgrade {
  readonly version: string
  /** The nodes that have an older package, in upgrade order. */
  readonly outdated: { readonly [host: string]: Installed }
}

export const upgradeFact = defineFact<Upgrade>('upgrade')

type View = Pick<RoleView, 'lab'>

export const upgradeOf = ({ lab }: View): Upgrade | undefined => lab.fact(upgradeFact).value

/** Undefined unless the host still has to be upgraded. */
export const installedVersion = (view: View, host: string, program: Program): string | undefined =>
  upgradeOf(view)?.outdated[host]?.[program] || undefined

/** kubeadm's settings and addons are upgraded after the last control plane. */
export const oldestControlPlaneVersion = (view: View): string | undefined =>
  surveyOf(view)
    .members.flatMap(host => installedVersion(view, host, 'kubeadm') ?? [])
    .toSorted(compareVersions)[0]

/** The patch of etcd that a member with this version of Kubernetes needs before the upgrade, if any. */
export function interimEtcdVersion(view: View, running: string | undefined): string | undefined {
  const version = upgradeOf(view)?.version
  if (!version || !running || minorOf(running) === minorOf(version)) return undefined
  return view.lab.hostsOf(surveyOf(view).etcd ? etcdGroup : controlPlaneGroup).length > 1
    ? componentVersionsOf(version).etcdBefore
    : undefined
}

/** Packages by host, control planes first. */
export type InstalledByHost = ReadonlyMap<string, Answer<Installed>>

const versionsIn = (installed: Installed): readonly string[] => programs.map(name => installed[name]).filter(Boolean)

/** Undefined if every node has the version. */
export function planUpgrade(version: string, installedByHost: InstalledByHost): Upgrade | undefined {
  const outdated = [...installedByHost].flatMap(([host, answer]) =>
    answer.is === 'present' && versionsIn(answer.state).some(found => found !== version)
      ? [[host, answer.state] as const]
      : [],
  )
  return outdated.length === 0 ? undefined : { version, outdated: Object.fromEntries(outdated) }
}

const minorNumber = (version: string): number => Number(version.split('.')[1])

/** Returns why the nodes cannot get this version. */
export function findVersionBlocker({ version, outdated }: Upgrade): Failure | undefined {
  const found = Object.entries(outdated)
    .flatMap(([host, installed]) => versionsIn(installed).map(running => ({ host, running })))
    .toSorted((a, b) => compareVersions(a.running, b.running))
  const [oldest, newest] = [found.at(0), found.at(-1)]
  if (newest && compareVersions(newest.running, version) > 0)
    return {
      code: 'downgrade',
      message: `${newest.host} has Kubernetes ${newest.running}, and a cluster cannot go back to ${version}`,
      next: `Set the version to ${newest.running}. To go back, keep ${version} and restore the backup from before the upgrade.`,
    }
  if (oldest && minorNumber(version) - minorNumber(oldest.running) > 1)
    return {
      code: 'minor-skipped',
      message: `${oldest.host} has Kubernetes ${oldest.running}, and an upgrade takes one minor at a time`,
      next: `Upgrade to a patch of 1.${minorNumber(oldest.running) + 1} first.`,
    }
  return undefined
}

/** Returns why the upgrade must not begin. */
export function findUpgradeBlocker(upgrade: Upgrade, installedByHost: InstalledByHost): Failure | undefined {
  const [unreachable] = [...installedByHost].flatMap(([host, answer]) =>
    answer.is === 'unknown'
      ? upgradeImpossible(`${host} does not answer: ${answer.why}`, `Repair ${host} or remove it from the inventory.`)
      : [],
  )
  return findVersionBlocker(upgrade) ?? unreachable
}

export const upgradeImpossible = (cause: string, next: string): Failure => ({
  code: 'upgrade-impossible',
  message: 'The upgrade cannot start',
  cause,
  next,
})

/** Without a pin, the roles would install the recorded version on nodes that run another. */
export function findMissingPin(view: View, running: string | undefined): Failure | undefined {
  const recorded = desiredVersion(view)
  if (pinnedVersion(view) !== undefined || running === undefined || !(minorOf(running) in kubernetesMinors))
    return undefined
  if (view.lab.source === 'mirror' ? running === recorded : minorOf(running) === minorOf(recorded)) return undefined
  return {
    code: 'version-not-pinned',
    message: `The lab runs Kubernetes ${running}, but the inventory pins no version`,
    next: `Set vars: { kubernetes: { version: ${running} } }.`,
  }
}
