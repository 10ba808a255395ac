// @ts-check
// The plays that build the lab, in order: `up` applies them, `drift` checks them.

/** @type {import('./program/steps.ts').Steps} */
export const labPlays = (words, options) => (words.ownRoles.hasCluster ? clusterPlays : hostPlays)(words, options)

/** @type {import('./program/steps.ts').Steps} */
const hostPlays = ({ askToRetire, askToSpend, mirror, hosts, ownRoles, retire }) => [
  askToRetire(),
  askToSpend(),
  mirror(),
  hosts(),
  ...ownRoles.plays('Apply your roles', 'before-cluster', 'after-cluster'),
  retire(),
]

/** @type {import('./program/steps.ts').Steps} */
const clusterPlays = ({
  ownRoles,
  imageBuilder,
  needUpstream,
  mirror,
  hosts,
  inOrder,
  supply,
  surveyControlPlane,
  removeControlPlanes,
  joinControlPlanes,
  encryptSecrets,
  removeApiProxy,
  credentials,
  play,
  parallel,
  askToRetire,
  askToSpend,
  retire,
  updateKubeconfig,
  cluster,
  registry,
  thisMachine,
  roles,
}) => [
  askToRetire(),
  askToSpend(),
  needUpstream(),
  imageBuilder(),
  mirror(),
  hosts(),
  play('Prepare every host', { on: 'all', roles: [roles.base] }),
  supply(),
  surveyControlPlane(),
  ...ownRoles.plays('Apply your roles before the cluster', 'before-cluster'),
  parallel(
    inOrder(
      play('Export shared storage', {
        on: 'storage',
        roles: [roles.nfsServer, roles.registry, roles.loadBalancer, roles.nameServer],
      }),
      play('Push images', { on: registry, roles: [roles.images] }),
    ),
    inOrder(
      play('Prepare the cluster nodes', {
        on: 'cluster',
        roles: [roles.containerd, roles.kubernetes, roles.nfsClient, roles.nodeImages, roles.apiProxy],
      }),
      removeControlPlanes(),
      play('Start the control plane', { on: 'control-plane', roles: [roles.controlPlane] }),
      play('Connect the pods', { on: cluster, roles: [roles.flannel] }),
      joinControlPlanes(),
      play('Join the workers', { on: 'workers', roles: [roles.kubelet, roles.worker, roles.localStorage] }),
      removeApiProxy(),
      encryptSecrets(),
    ),
  ),
  updateKubeconfig(),
  // Export to leaving nodes until now: their pods have used the storage while they were drained.
  retire(play('Export to those that stay', { on: 'storage', roles: [roles.nfsServerNarrowed] })),
  credentials(),
  play('Apply manifests in order', { on: cluster, roles: [roles.addons, roles.manifests] }),
  play('Write client credentials', { on: thisMachine, roles: [roles.clients] }),
  ...ownRoles.plays('Apply your roles', 'after-cluster'),
]
