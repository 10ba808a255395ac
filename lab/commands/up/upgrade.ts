import { requireConsent } from '../../../engine/play/consent/consent.ts'
import { play } from '../../../engine/play/plays/play.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import type { HostLoss } from '../../../engine/report/events.ts'
import { unknown } from '../../../engine/resource/resource.ts'
import { cluster, controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { isTransient } from '../../../kube/api/errors.ts'
import { surveyOf } from '../../../kube/control-plane/survey.ts'
import { expectPresent, nodes, readerOf } from '../../../kube/nodes/target.ts'
import { pinnedVersion } from '../../../kube/source.ts'
import { findDrainObstacles } from '../../../kube/upgrade/drain.ts'
import { readInstalled } from '../../../kube/upgrade/packages.ts'
import {
  findUpgradeBlocker,
  findVersionBlocker,
  type InstalledByHost,
  planUpgrade,
  type Upgrade,
  upgradeFact,
  upgradeImpossible,
  upgradeOf,
} from '../../../kube/upgrade/plan.ts'
import { controlPlanesUpgrade, nodesUpgrade, shouldDrain } from '../../../roles/upgrade/role.ts'
import { ifSurveyFindsWork } from '../../steps/cluster/control-plane.ts'
import { throwIf } from '../../steps/cluster/survey.ts'
import { backup } from '../backup/backup.ts'

/** Refuses a downgrade or a skipped minor before any host is changed, and before the mirror serves that version. */
export const needLaterVersion = (): Step =>
  defineStep({
    title: 'Compare the pinned version with that of the nodes',
    async perform(run: Run): Promise<void> {
      const version = pinnedVersion(run.view(sharedTarget))
      const upgrade = version === undefined ? undefined : planUpgrade(version, await readInstalledVersions(run, []))
      if (upgrade) throwIf(findVersionBlocker(upgrade))
    },
  })

/**
 * If a node's version differs from the pinned version: rejects an impossible upgrade, asks for confirmation, and makes
 * a backup. A resumed upgrade keeps the backup from its start.
 */
export const prepareUpgrade = (): Step =>
  defineStep({
    title: 'Prepare the upgrade',
    provides: [upgradeFact],
    async perform(run: Run): Promise<void> {
      const view = run.view(sharedTarget)
      const version = pinnedVersion(view)
      const { members, managesSettings, etcd } = surveyOf(view)
      const etcdMembers = etcd?.members ?? []
      if (version === undefined || members.length === 0) return
      const findings = await readInstalledVersions(run, etcdMembers)
      const upgrade = planUpgrade(version, findings)
      if (!upgrade) return
      throwIf(findUpgradeBlocker(upgrade, findings))
      if (run.hosts.isPartial)
        throwIf(upgradeImpossible('An upgrade needs every node.', 'Run up once without --limit, --only and --skip.'))
      if (!managesSettings)
        throwIf(
          upgradeImpossible(
            "It would overwrite the manual changes to kubeadm's files.",
            'Run up --yes to accept that.',
          ),
        )
      const isResumed = [...etcdMembers, ...members].some(
        host => (upgrade.outdated[host]?.kubeadm ?? version) === version,
      )
      const losses = await checkDrains(run, upgrade, isResumed)
      if (members.length === 1) run.emit({ type: 'notice', level: 'info', text: downtime })
      await confirm(run, upgrade, losses)
      if (!isResumed) await backup({ volumes: false, occasion: `before the upgrade to ${version}` }).perform(run)
      run.facts.set(upgradeFact, upgrade)
    },
  })

const downtime = 'With one control plane, the API is unavailable while it restarts; pods keep running.'

async function readInstalledVersions(run: Run, etcdMembers: readonly string[]): Promise<InstalledByHost> {
  const hosts = new Set([...etcdMembers, ...[controlPlaneGroup, 'workers'].flatMap(run.reach().hostsOf)])
  const read = (host: string) => readInstalled(readerOf(run.reach()), host).catch(error => unknown(error.message))
  return new Map(await Promise.all([...hosts].map(async host => [host, await read(host)] as const)))
}

/** A killed upgrade may have left the API down, which the plays repair before any drain. */
async function checkDrains(run: Run, { outdated }: Upgrade, isResumed: boolean): Promise<readonly HostLoss[]> {
  const drained = run.hosts
    .inGroup('cluster')
    .filter(host => host in outdated && shouldDrain(run.view(sharedTarget), host))
  const api = await run.hosts.api(cluster)
  if (isResumed && api.is !== 'present') return []
  const { blocking, losses } = await findDrainObstacles(
    expectPresent(api, 'The cluster').reader,
    drained,
    isResumed,
  ).catch(error => (isResumed && isTransient(error) ? { blocking: [], losses: [] } : Promise.reject(error)))
  if (blocking.length > 0)
    throwIf({
      code: 'drain-blocked',
      message: 'The upgrade cannot drain the nodes',
      cause: blocking.join('; '),
      next: 'Delete these objects before the upgrade, or add replicas; up recreates the objects in your manifests.',
    })
  return losses
}

async function confirm(run: Run, { version, outdated }: Upgrade, losses: readonly HostLoss[]): Promise<void> {
  const question = `This will upgrade ${Object.keys(outdated).join(', ')} to Kubernetes ${version}. Only a restore can undo it.`
  if (losses.length > 0) return run.gate.consent(losses, { reason: question })
  await requireConsent(
    run,
    { about: 'loss', text: question },
    {
      message: 'Nothing was upgraded',
      next: 'Run up again and answer yes, or set the previous version in the inventory.',
    },
  )
}

const ifUpgrading = (step: Step): Step => ifSurveyFindsWork((_, view) => upgradeOf(view) !== undefined, step)

/** Runs before any host joins, because a new host already has the new version. */
export const upgradeControlPlanes = (): Step =>
  ifUpgrading(play('Upgrade the control plane', { on: nodes, roles: [controlPlanesUpgrade] }))

export const upgradeNodes = (): Step => ifUpgrading(play('Upgrade the nodes', { on: nodes, roles: [nodesUpgrade] }))
