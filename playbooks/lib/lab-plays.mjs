// @ts-check
// The plays that build the lab, in order: `up` applies them, `drift` checks them.

/** @type {import('../../lab/program/steps.ts').Steps} */
export const labPlays = words => [
  words.storeProtection(),
  ...(words.ownRoles.hasCluster ? [words.needNoRestore(), ...clusterPlays(words)] : hostPlays(words)),
]

/** @param {Parameters<import('../../lab/program/steps.ts').Steps>[0]} words */
const hostPlays = ({ askToRetire, askToSpend, mirror, hosts, ownRoles, retire }) => [
  askToRetire(),
  askToSpend(),
  mirror(),
  hosts(),
  ...ownRoles.plays('Apply your roles', 'before-cluster', 'after-cluster'),
  retire(),
]

/**
 * @param {Parameters<import('../../lab/program/steps.ts').Steps>[0]} words
 * @param {import('../../lab/commands/backup/restore.ts').RestoreSteps} [restore] Puts a backup's data on the hosts before the cluster starts.
 */
export function clusterPlays(words, restore) {
  const { play, parallel, inOrder, ownRoles, roles, cluster, registry, thisMachine } = words
  const prepareNodes = parallel(
    play('Prepare the cluster nodes', {
      on: 'cluster',
      roles: [
        roles.containerd,
        roles.kubernetes,
        roles.serviceNetwork,
        roles.nfsClient,
        roles.nodeImages,
        roles.apiProxy,
        roles.etcdSnapshots,
      ],
    }),
    words.prepareEtcdHosts({ isRestore: restore !== undefined }),
  )
  const startControlPlane = [
    words.removeControlPlanes(),
    words.startExternalEtcd(),
    play('Start the control plane', { on: 'control-plane', roles: [roles.controlPlane] }),
  ]
  const ownRolesFirst = ownRoles.plays('Apply your roles before the cluster', 'before-cluster')
  return [
    words.askToRetire(),
    words.askToSpend(),
    words.needUpstream(),
    words.imageBuilder(),
    words.mirror(),
    words.hosts(),
    ...(restore ? [] : [words.needLaterVersion()]),
    play('Prepare every host', { on: 'all', roles: [roles.base] }),
    words.supply(),
    ...(restore
      ? [...ownRolesFirst, prepareNodes, restore.beforeControlPlane, words.surveyControlPlane()]
      : [words.surveyControlPlane(), words.needExportedData(), words.prepareUpgrade(), ...ownRolesFirst]),
    ...words.readingAhead(
      parallel(
        inOrder(
          play('Export shared storage', {
            on: 'storage',
            roles: [roles.nfsServer, roles.etcdSnapshotStore, roles.registry, roles.loadBalancer, roles.nameServer],
          }),
          play('Push images', { on: registry, roles: [roles.images] }),
        ),
        inOrder(
          restore
            ? inOrder(...startControlPlane, restore.afterControlPlane)
            : words.overlapIfNew(prepareNodes, ...startControlPlane),
          words.overlapIfNewAndSingle(
            play('Connect the pods', { on: cluster, roles: [roles.flannel] }),
            words.upgradeControlPlanes(),
            words.joinControlPlanes(),
            play('Join the workers', { on: 'workers', roles: [roles.kubelet, roles.worker, roles.localStorage] }),
          ),
          words.upgradeNodes(),
          words.removeApiProxy(),
          words.encryptSecrets(),
        ),
      ),
      words.updateKubeconfig(),
      // Export to leaving nodes until now: their pods have used the storage while they were drained.
      words.retire(play('Export to those that stay', { on: 'storage', roles: [roles.nfsServerNarrowed] })),
      words.credentials(),
      play('Apply manifests in order', { on: cluster, roles: [roles.addons, roles.manifests] }),
    ),
    play('Write client credentials', { on: thisMachine, roles: [roles.clients] }),
    ...ownRoles.plays('Apply your roles', 'after-cluster'),
    words.checkControlPlane(),
  ]
}
