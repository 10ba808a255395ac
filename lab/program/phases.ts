// The steps between the plays of playbooks/up.mjs: checks, upgrades, scaling, and what overlaps for speed.

import { askToSpend, offerSetup } from '../../engine/play/confirm.ts'
import { hosts } from '../../engine/play/hosts.ts'
import { inOrder, parallel, play } from '../../engine/play/play.ts'
import type { Step } from '../../engine/play/step.ts'
import { nfsServerNarrowed } from '../../roles/nfs-server/role.ts'
import type { RestoreSteps } from '../commands/backup/restore.ts'
import { prepareRegistry, removeOldBuilds } from '../commands/up/old-builds.ts'
import { needLaterVersion, prepareUpgrade, upgradeControlPlanes, upgradeNodes } from '../commands/up/upgrade.ts'
import type { OwnRoles } from '../inventory/own-roles.ts'
import { resumeForward } from '../steps/background-forward.ts'
import {
  encryptSecrets,
  joinControlPlanes,
  overlapIfNew,
  overlapIfNewAndSingle,
  prepareEtcdHosts,
  removeApiProxy,
  removeControlPlanes,
  startExternalEtcd,
} from '../steps/control-plane.ts'
import { checkControlPlane } from '../steps/control-plane-health.ts'
import { credentials } from '../steps/credentials.ts'
import { needExportedData } from '../steps/export-move.ts'
import { imageBuilder, imageBuilderAfterImport } from '../steps/image-builder.ts'
import { updateKubeconfig } from '../steps/kubeconfig.ts'
import { mirror } from '../steps/mirror.ts'
import { repairNetwork } from '../steps/network-repair.ts'
import { recordUpgrade } from '../steps/parts.ts'
import { storeProtection } from '../steps/protect.ts'
import { awaitRequests } from '../steps/requests.ts'
import { needNoRestore } from '../steps/restore-marker.ts'
import { askToRetire, retire } from '../steps/retire.ts'
import { supply } from '../steps/supply.ts'
import { surveyControlPlane } from '../steps/survey.ts'
import { installTools } from '../steps/tools.ts'
import { warnOfUnserved } from '../steps/unserved.ts'
import { needUpstream } from '../steps/upstream.ts'
import { awaitWorkloadStatus } from '../steps/workload-status.ts'

export interface ClusterPlays {
  /** Installs containerd and kubeadm. */
  readonly prepare: Step
  /** Runs `kubeadm init`, or changes the settings of an existing control plane. */
  readonly init: Step
  /** Applies the pod network. */
  readonly network: Step
  /** Runs `kubeadm join` on the workers. */
  readonly join: Step
}

export interface Phases {
  /** Asks the user to confirm costs and data loss, checks the package sources, and builds the mirror if needed. */
  preflight(): readonly Step[]
  /** Creates or starts the hosts. */
  createHosts(): readonly Step[]
  /**
   * Serves packages to the hosts, and reads the cluster's state to decide which hosts run kubeadm init, join or
   * upgrade.
   */
  surveyLab(): readonly Step[]
  /** Performs these plays in order, with further control planes, external etcd and upgrades between them. */
  buildCluster(plays: ClusterPlays): Step
  /** Updates the kubeconfig, removes old builds and hosts no longer in the inventory, and creates credentials. */
  retireHosts(): readonly Step[]
  /** Applies the inventory's own roles, checks the control plane, and waits until the lab serves requests. */
  finish(): readonly Step[]
}

export const upPhases = (ownRoles: OwnRoles): Phases => ({
  preflight: () => [storeProtection(), needNoRestore(), ...prepareSources()],
  createHosts: () => [hosts(), needLaterVersion()],
  surveyLab: () => [
    supply(),
    surveyControlPlane(),
    needExportedData(),
    prepareRegistry(),
    prepareUpgrade(),
    ...applyEarlyRoles(ownRoles),
  ],
  buildCluster: plays =>
    inOrder(
      overlapIfNew(parallel(plays.prepare, prepareEtcdHosts()), ...startControlPlane(plays)),
      ...joinNodes(plays),
    ),
  retireHosts: () => [
    updateKubeconfig(),
    // Nodes that leave keep the export until now: their pods have used it while they were drained.
    retire(play('Restrict the NFS export to the remaining nodes', { on: 'storage', roles: [nfsServerNarrowed] })),
    removeOldBuilds(),
    credentials(),
  ],
  finish: () => [
    ...ownRoles.plays('Apply your roles', 'after-cluster'),
    installTools(),
    checkControlPlane(),
    awaitRequests(),
    warnOfUnserved(),
    resumeForward(),
  ],
})

/** A restore needs prepared nodes for its data, and the survey must see that data. So both come earlier than in `up`. */
export function restorePhases(ownRoles: OwnRoles, restore: RestoreSteps, prepare: Step): Phases {
  return {
    ...upPhases(ownRoles),
    preflight: prepareSources,
    createHosts: () => [hosts()],
    surveyLab: () => [
      supply(),
      ...applyEarlyRoles(ownRoles),
      parallel(prepare, prepareEtcdHosts({ isRestore: true })),
      restore.beforeControlPlane,
      surveyControlPlane(),
    ],
    buildCluster: plays => inOrder(...startControlPlane(plays), restore.afterControlPlane, ...joinNodes(plays)),
  }
}

const prepareSources = (): readonly Step[] => [
  askToRetire(),
  askToSpend(),
  offerSetup(),
  needUpstream(),
  imageBuilder(),
  mirror(),
  imageBuilderAfterImport(),
]

const applyEarlyRoles = (ownRoles: OwnRoles): readonly Step[] =>
  ownRoles.plays('Apply your roles before the cluster', 'before-cluster')

const startControlPlane = ({ init }: ClusterPlays): readonly Step[] => [
  removeControlPlanes(),
  startExternalEtcd(),
  init,
]

const joinNodes = ({ network, join }: ClusterPlays): readonly Step[] => [
  overlapIfNewAndSingle(network, upgradeControlPlanes(), joinControlPlanes(), join),
  upgradeNodes(),
  recordUpgrade(),
  removeApiProxy(),
  encryptSecrets(),
  awaitWorkloadStatus(),
  repairNetwork(),
]
