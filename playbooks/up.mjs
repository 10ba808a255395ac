#!/usr/bin/env zx
// Builds the lab, or brings it back to what the inventory says.
// roles.nfsServer is roles/nfs-server/role.ts, and so on; etcdSnapshotStore is beside etcdSnapshots. The phases are in
// lab/program/phases.ts. `on: 'cluster'` is a group of hosts; `on: cluster`, without quotes, is the Kubernetes API.
import { command } from './lib/playbook.mjs'
import { upSteps } from './lib/up-variants.mjs'

/** @type {import('../lab/program/words.ts').Plays} status, drift, doctor and restore use these plays too. */
export const buildLab = ({ play, parallel, inOrder, readingAhead, roles, cluster, registry, thisMachine, phases }) => [
  phases.preflight(), // checks this machine and the inventory; compiles mirror/, if the lab needs it
  phases.createHosts(), // see providers/
  play('Prepare every host', { on: 'all', roles: [roles.base] }),
  phases.surveyLab(), // whether a cluster exists, and whether its data is intact
  // Reads the state for all these plays at once, which saves round trips.
  readingAhead(
    parallel(
      inOrder(
        play('Export shared storage', {
          on: 'storage',
          roles: [roles.nfsServer, roles.etcdSnapshotStore, roles.registry, roles.loadBalancer, roles.nameServer],
        }),
        play('Push images', { on: registry, roles: [roles.images] }),
      ),
      phases.buildCluster({
        prepare: prepareNodes({ play, roles }),
        init: play('Start the control plane', { on: 'control-plane', roles: [roles.controlPlane] }),
        network: play('Connect the pods', { on: cluster, roles: [roles.flannel] }),
        join: play('Join the workers', { on: 'workers', roles: [roles.kubelet, roles.worker, roles.localStorage] }),
      }),
    ),
    phases.retireHosts(), // those that the inventory no longer has; also old builds
    play('Apply manifests in order', { on: cluster, roles: [roles.addons, roles.manifests] }),
  ),
  play('Write client credentials', { on: thisMachine, roles: [roles.clients] }),
  phases.finish(), // the inventory's own roles, and a check of the control plane
]

/** @param {Pick<import('../lab/program/words.ts').Words, 'play' | 'roles'>} words A restore performs this play earlier. */
export const prepareNodes = ({ play, roles }) =>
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
  })

// lib/lab-plays.mjs imports this file for its plays alone.
if (!import.meta.url.endsWith('?plays'))
  await command('up', {
    details: 'Creates hosts, makes them a Kubernetes cluster, pushes images, and applies manifests.',
    extraOptions: [
      { flags: '--app <name>', help: 'on a lab that runs: build, apply and prune only this app' },
      { flags: '--watch', help: "with --app: do it again whenever one of the app's files changes" },
      {
        flags: '--update',
        help: "give an existing lab this release's kernel and images; Kubernetes keeps its version",
      },
    ],
    editLoop: true,
    examples: [
      '                       build the lab of the default inventory',
      '--check --diff         what would change, and nothing is changed',
      '--check --out FILE     save the plan; apply it later with --plan FILE',
      "--limit workers        these hosts alone; manifests only with the control plane, images with the registry's host",
      '--app shop --watch     rebuild and redeploy one app at every edit',
      '--inventory my.yaml    another inventory',
    ],
    // upSteps adds the closing hints, and has the shorter lists for --app and for labs without a cluster.
    steps: upSteps(buildLab),
  })
