#!/usr/bin/env zx
// Builds the lab, or brings it back to what the inventory says. `up --app`, `restore`, `status` and `drift` select
// their steps from this list too. Each stage lists its steps in lab/program/stages.ts, and roles.nfsServer is
// roles/nfs-server/role.ts. `on: 'cluster'` is a group of hosts; `on: cluster`, without quotes, is the Kubernetes API.
import { command } from './lib/playbook.mjs'

/** @type {import('../lab/program/lab-plays.ts').Plays} */
export default ({ play, parallel, inOrder, readingAhead, stages, roles, cluster, registry, thisMachine }) => {
  // Installs containerd, kubeadm and nfs-common.
  const prepareNodes = play('Prepare the cluster nodes', {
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
  })

  return [
    stages.prepareApps(), // checks their files, and runs their `prebuild`
    stages.checkState(),
    stages.askFirst(), // about costs and losses
    stages.prepareSources(), // builds mirror/, if the lab needs it

    stages.createHosts(),
    play('Prepare every host', { on: 'all', roles: [roles.base] }),
    stages.servePackages(),
    stages.restoreData(prepareNodes), // only in `restore`
    stages.surveyCluster(),
    stages.applyEarlyRoles(),

    // Reads the state for all these plays at once, which saves round trips.
    readingAhead(
      parallel(
        inOrder(
          play('Export shared storage', {
            on: 'storage',
            roles: [roles.nfsServer, roles.etcdSnapshotStore, roles.registry, roles.loadBalancer, roles.nameServer],
          }),
          play('Push images', { on: registry, roles: [roles.images] }), // builds them first
        ),
        inOrder(
          stages.startControlPlane({
            prepare: prepareNodes,
            init: play('Start the control plane', { on: 'control-plane', roles: [roles.controlPlane] }), // kubeadm init
          }),
          stages.joinNodes({
            network: play('Connect the pods', { on: cluster, roles: [roles.flannel] }),
            join: play('Join the workers', { on: 'workers', roles: [roles.kubelet, roles.worker, roles.localStorage] }),
          }),
          stages.upgradeNodes(),
          stages.settleCluster(),
        ),
      ),
      stages.updateKubeconfig(),
      stages.keepAddresses(), // of LoadBalancers
      stages.askToAdopt(), // objects that were made with kubectl
      stages.publishImages(), // to a registry outside the lab
      stages.nameImages(),
      stages.retireHosts(
        play('Restrict the NFS export to the remaining nodes', { on: 'storage', roles: [roles.nfsServerNarrowed] }),
      ),
      stages.removeOldBuilds(), // from the lab's registry
      stages.createCredentials(), // the systems' certificates and tokens
      stages.prepareVolumes(),
      play('Apply manifests in order', { on: cluster, roles: [roles.addons, roles.manifests] }),
    ),

    play('Write client credentials', { on: thisMachine, roles: [roles.clients] }),
    stages.cleanUp(),
    stages.applyOwnRoles(),
    stages.installTools(),
    stages.awaitService(),
  ]
}

// The command, in lab/commands/up/, imports this file for its plays, and ends with the verdict on the apps.
if (!import.meta.url.endsWith('?plays')) await command('up')
