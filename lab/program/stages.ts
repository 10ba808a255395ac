// The stages of playbooks/up.mjs, in its order, each with its steps. A job selects from them: see `Job`.

import { inOrder, parallel } from '../../engine/play/plays/play.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import { askToSpend, offerSetup } from '../../engine/play/steps/confirm.ts'
import { hosts } from '../../engine/play/steps/hosts.ts'
import { askToAdopt } from '../apps/deploy/adoption.ts'
import { buildAhead, needPlatform, needRunningHosts } from '../apps/deploy/apps.ts'
import type { Deployment } from '../apps/deploy/deployment.ts'
import { checkPublications, publishImages } from '../apps/deploy/publish.ts'
import { warnOfUnserved } from '../apps/deploy/unserved.ts'
import type { Job } from '../commands/command.ts'
import { prepareRegistry, removeOldBuilds } from '../commands/up/old-builds.ts'
import { needLaterVersion, prepareUpgrade, upgradeControlPlanes, upgradeNodes } from '../commands/up/upgrade.ts'
import { resumeForward } from '../daemons/background-forward.ts'
import type { OwnRoles } from '../inventory/own-roles.ts'
import { credentials } from '../steps/access/credentials.ts'
import { updateKubeconfig } from '../steps/access/kubeconfig.ts'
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
import { forgetMetalLb, keepAnnouncedAddresses } from '../steps/cluster/metallb.ts'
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
import { cachePublicImages } from '../steps/sources/public-images.ts'
import { supply } from '../steps/sources/supply.ts'
import { needUpstream } from '../steps/sources/upstream.ts'
import { prepareAppVolumes } from '../steps/storage/app-volumes.ts'
import { needExportedData } from '../steps/storage/export-move.ts'
import { locateHostPaths } from '../steps/storage/host-paths.ts'
import { needEditsSent } from '../steps/storage/pending-edits.ts'
import { withdrawClaimsExport } from '../steps/storage/unused-export.ts'

/** Lists may be nested, and `condition && step` may be false. */
export type StepList = readonly (Step | StepList | false | undefined)[]

export const flatten = (list: StepList): readonly Step[] =>
  (list as readonly unknown[]).flat(Number.POSITIVE_INFINITY).filter(Boolean) as Step[]

export const isForApp = (job: Job): boolean => job === 'app' || job === 'watch'

/** Whether a job takes the whole list as it is. */
export const takesAll = (job: Job): boolean => typeof job === 'string' && !isForApp(job)

export interface StageContext {
  readonly job: Job
  readonly ownRoles: OwnRoles
  readonly deployment: Deployment
  /** Plays of a new cluster may overlap, unless the user has put steps between them. */
  readonly mayOverlap: boolean
}

export type Stages = ReturnType<typeof createStages>

export function createStages({ job, ownRoles, deployment, mayOverlap }: StageContext) {
  const restore = typeof job === 'object' ? job : undefined
  const isApp = isForApp(job)
  const [overlap, overlapIfSingle] = mayOverlap ? [overlapIfNew, overlapIfNewAndSingle] : [inOrder, inOrder]

  /** The steps for the whole lab, for a restore if they differ, and for `up --app`, which has none by default. */
  function select(steps: Partial<Record<'lab' | 'restore' | 'app' | 'watch', readonly Step[]>>): readonly Step[] {
    if (isApp) return (job === 'watch' && steps.watch) || steps.app || []
    return (restore && steps.restore) || steps.lab || []
  }
  const always = (...steps: readonly Step[]): readonly Step[] => steps
  const forLab = (...lab: readonly Step[]): readonly Step[] => select({ lab })
  const earlyRoles = () => ownRoles.plays('Apply your roles before the cluster', 'before-cluster')

  return {
    /** Reports the findings on the apps' files, and runs their `prebuild`. */
    prepareApps: () => always(deployment.prepare()),

    /** Refuses a lab with an unfinished restore, and records the inventory's `protect`. */
    checkState: () =>
      select({ lab: [storeProtection(), needNoRestore()], restore: [], app: [needNoRestore(), needRunningHosts()] }),

    /** Asks before images become public, hosts are removed or money is spent. */
    askFirst: () =>
      select({
        lab: [checkPublications(), askToRetire(), askToSpend(), offerSetup()],
        restore: [askToRetire(), askToSpend(), offerSetup()],
        app: [checkPublications()],
        watch: [],
      }),

    /** Checks the package sources, or builds the mirror; chooses where images are built. */
    prepareSources: () =>
      select({
        lab: [needUpstream(), imageBuilder(), mirror(), imageBuilderAfterImport()],
        app: [imageBuilder(), mirror()],
      }),

    /** The provider creates or starts the hosts: see providers/. */
    createHosts: () => select({ lab: [hosts(), needLaterVersion()], restore: [hosts()] }),

    /** Serves the mirror's packages and images to the hosts. */
    servePackages: () => forLab(supply()),

    /** Puts a backup's data on the hosts. That needs prepared nodes, and the survey must see the data. */
    restoreData: (prepareNodes: Step) =>
      restore
        ? [
            ...earlyRoles(),
            parallel(prepareNodes, prepareEtcdHosts(prepareNodes, { isRestore: true })),
            restore.beforeControlPlane,
          ]
        : [],

    /** Reads whether a cluster exists and its data is intact, and decides which hosts run kubeadm init, join or upgrade. */
    surveyCluster: () =>
      select({
        lab: [surveyControlPlane(), needExportedData(), prepareRegistry(), readEarlierNames(), prepareUpgrade()],
        restore: [surveyControlPlane()],
        app: [parallel(needPlatform(), buildAhead(), prepareRegistry())],
      }),

    /** Plays the inventory's `roles:` that have `stage: before-cluster`. */
    applyEarlyRoles: () => (isApp || restore ? [] : earlyRoles()),

    /** Prepares the nodes, removes former control planes, starts an external etcd, and then plays `init`. */
    startControlPlane({ prepare, init }: { readonly prepare: Step; readonly init: Step }) {
      const start = [removeControlPlanes(), startExternalEtcd(), init]
      if (restore) return [...start, restore.afterControlPlane]
      return forLab(overlap(parallel(prepare, prepareEtcdHosts(prepare)), ...start))
    },

    /** Plays `network`, upgrades and joins further control planes, and then plays `join`. */
    joinNodes: ({ network, join }: { readonly network: Step; readonly join: Step }) =>
      forLab(overlapIfSingle(network, upgradeControlPlanes(), joinControlPlanes(), join)),

    /** Drains and upgrades one node after the other, if the inventory names a later Kubernetes. */
    upgradeNodes: () => forLab(upgradeNodes(), recordUpgrade()),

    /** Completes changes of the control plane's settings, and repairs the pods' network. */
    settleCluster: () => forLab(removeApiProxy(), encryptSecrets(), awaitWorkloadStatus(), repairNetwork()),

    /** Refreshes the kubeconfigs on this machine. */
    updateKubeconfig: () => forLab(updateKubeconfig()),

    /** Reads which addresses MetalLB has announced, which an existing lab keeps. */
    keepAddresses: () => forLab(keepAnnouncedAddresses()),

    /** Asks before objects that the user has made with kubectl become an app's. */
    askToAdopt: () => always(askToAdopt()),

    /** Pushes an app's images to the registry that its `publish` names. Under `--watch`, each saved file would become public. */
    publishImages: () => (job === 'watch' ? [] : always(publishImages())),

    /** Lets the nodes find loaded and built images under the names that manifests use, and caches public ones. */
    nameImages: () =>
      select({
        lab: [distributeLoadedImages(), nameBuiltImages(), cachePublicImages()],
        app: [nameBuiltImages(), cachePublicImages()],
        watch: [nameBuiltImages({ onlyIfNeeded: true }), cachePublicImages({ onlyIfNew: true })],
      }),

    /** Drains and removes the hosts that have left the inventory. Their pods use the export until `restrictExport`. */
    retireHosts: (restrictExport: Step) => forLab(retire(restrictExport)),

    /** Removes earlier builds from the registry. */
    removeOldBuilds: () => (job === 'watch' ? [] : always(removeOldBuilds())),

    /** Creates the systems' certificates and tokens. */
    createCredentials: () => always(credentials()),

    /** Finds the nodes that have the apps' files. `up --app` also creates their folders, as the roles of a whole run do. */
    prepareVolumes: () =>
      select({ lab: [needEditsSent(), locateHostPaths()], app: [prepareAppVolumes(), locateHostPaths()] }),

    /** Withdraws exports that nothing uses. Under `--watch`, does what an edit must not wait for. */
    cleanUp: () =>
      select({
        lab: [withdrawClaimsExport(), withdrawFormerExports(), forgetMetalLb()],
        watch: [nameBuiltImages(), removeOldBuilds({ afterManifests: true })],
      }),

    /** Plays the inventory's other `roles:`. */
    applyOwnRoles: () => (isApp ? [] : ownRoles.plays('Apply your roles', 'after-cluster')),

    /** Installs crictl, etcdctl and kubectl's settings on the nodes, for work by hand. */
    installTools: () => forLab(installTools()),

    /** Checks the control plane, waits until every node serves requests, and resumes `forward --background`. */
    awaitService: () => forLab(checkControlPlane(), awaitRequests(), warnOfUnserved(), resumeForward()),
  }
}

/** The stages in six groups, for a playbook that lists the plays of `up` itself. */
export const groupStages = (stages: Stages, restrictExport: () => Step) => ({
  preflight: () => [...stages.prepareApps(), ...stages.checkState(), ...stages.askFirst(), ...stages.prepareSources()],
  createHosts: stages.createHosts,
  surveyLab: () => [...stages.servePackages(), ...stages.surveyCluster(), ...stages.applyEarlyRoles()],
  buildCluster: (plays: Readonly<Record<'prepare' | 'init' | 'network' | 'join', Step>>): Step =>
    inOrder(stages.startControlPlane(plays), stages.joinNodes(plays), stages.upgradeNodes(), stages.settleCluster()),
  /** Everything between the cluster and its manifests. */
  retireHosts: () =>
    [
      stages.updateKubeconfig(),
      stages.keepAddresses(),
      stages.askToAdopt(),
      stages.publishImages(),
      stages.nameImages(),
      stages.retireHosts(restrictExport()),
      stages.removeOldBuilds(),
      stages.createCredentials(),
      stages.prepareVolumes(),
    ].flat(),
  finish: () => [...stages.cleanUp(), ...stages.applyOwnRoles(), ...stages.installTools(), ...stages.awaitService()],
})
