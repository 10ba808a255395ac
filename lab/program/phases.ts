// The steps between the plays of playbooks/up.mjs: checks, upgrades, scaling, and what overlaps for speed.

import { inOrder, parallel, play } from '../../engine/play/plays/play.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import { askToSpend, offerSetup } from '../../engine/play/steps/confirm.ts'
import { hosts } from '../../engine/play/steps/hosts.ts'
import { nfsServerNarrowed } from '../../roles/nfs-server/role.ts'
import { askToAdopt } from '../apps/deploy/adoption.ts'
import { checkPublications, publishImages } from '../apps/deploy/publish.ts'
import { warnOfUnserved } from '../apps/deploy/unserved.ts'
import type { RestoreSteps } from '../commands/backup/restore.ts'
import { prepareRegistry, removeOldBuilds } from '../commands/up/old-builds.ts'
import { needLaterVersion, prepareUpgrade, upgradeControlPlanes, upgradeNodes } from '../commands/up/upgrade.ts'
import { resumeForward } from '../daemons/background-forward.ts'
import type { OwnRoles } from '../inventory/own-roles.ts'
import { credentials } from '../steps/access/credentials.ts'
import { updateKubeconfig } from '../steps/access/kubeconfig.ts'
import { keepAnnouncedAddresses } from '../steps/cluster/announcements.ts'
import {
  encryptSecrets,
  joinControlPlanes,
  overlapIfNew,
  overlapIfNewAndSingle,
  prepareEtcdHosts,
  removeApiProxy,
  removeControlPlanes,
  startExternalEtcd,
} from '../steps/cluster/control-plane.ts'
import { checkControlPlane } from '../steps/cluster/control-plane-health.ts'
import { repairNetwork } from '../steps/cluster/network-repair.ts'
import { awaitRequests } from '../steps/cluster/requests.ts'
import { surveyControlPlane } from '../steps/cluster/survey.ts'
import { awaitWorkloadStatus } from '../steps/cluster/workload-status.ts'
import { withdrawFormerExports } from '../steps/hosts/former-exports.ts'
import { storeProtection } from '../steps/hosts/protect.ts'
import { askToRetire, retire } from '../steps/hosts/retire.ts'
import { needNoRestore } from '../steps/hosts/state-folder.ts'
import { installTools } from '../steps/hosts/tools.ts'
import { nameBuiltImages, readEarlierNames } from '../steps/sources/built-names.ts'
import { imageBuilder, imageBuilderAfterImport } from '../steps/sources/image-builder.ts'
import { distributeLoadedImages } from '../steps/sources/loaded-images.ts'
import { mirror } from '../steps/sources/mirror.ts'
import { recordUpgrade } from '../steps/sources/parts.ts'
import { supply } from '../steps/sources/supply.ts'
import { needUpstream } from '../steps/sources/upstream.ts'
import { needExportedData } from '../steps/storage/export-move.ts'
import { locateHostPaths } from '../steps/storage/host-paths.ts'
import { withdrawClaimsExport } from '../steps/storage/unused-export.ts'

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
  /** Publishes images, updates the kubeconfig and loaded images, removes old builds and retired hosts, and creates credentials. */
  retireHosts(): readonly Step[]
  /** Applies the inventory's own roles, checks the control plane, and waits until the lab serves requests. */
  finish(): readonly Step[]
}

export const upPhases = (ownRoles: OwnRoles): Phases => ({
  preflight: () => [storeProtection(), needNoRestore(), checkPublications(), ...prepareSources()],
  createHosts: () => [hosts(), needLaterVersion()],
  surveyLab: () => [
    supply(),
    surveyControlPlane(),
    needExportedData(),
    prepareRegistry(),
    readEarlierNames(),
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
    keepAnnouncedAddresses(),
    askToAdopt(),
    publishImages(),
    distributeLoadedImages(),
    nameBuiltImages(),
    // Nodes that leave keep the export until now: their pods have used it while they were drained.
    retire(play('Restrict the NFS export to the remaining nodes', { on: 'storage', roles: [nfsServerNarrowed] })),
    removeOldBuilds(),
    credentials(),
    locateHostPaths(),
  ],
  finish: () => [
    withdrawClaimsExport(),
    withdrawFormerExports(),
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
