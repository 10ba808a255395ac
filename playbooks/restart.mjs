#!/usr/bin/env zx
// Replaces all pods of a system.
import { command } from './lib/playbook.mjs'

await command('restart', {
  details: 'All at once, with the same images. Claims stay; emptyDir volumes are lost.',
  uses: ['inventory', 'check', 'yes', 'verbose', 'json', 'html'],
  args: [{ name: 'system', help: 'a system that the lab runs: file-manager, raft, or one of yours' }],
  examples: [
    'raft                     new pods for the key/value store',
    'raft --check             which pods and data would go',
    'raft --inventory raft    in another lab',
  ],
  exits: [0, 2, 3, 64, 65, 69, 70, 75, 130],
  steps: ({ internal, deletePods, play, cluster, roles }, { args }) => [
    internal.needCluster(),
    internal.askToAdopt(),
    internal.prepareAppVolumes(),
    internal.locateHostPaths(),
    deletePods(args.system ?? ''),
    internal.credentials(),
    play('Apply manifests in order', { on: cluster, roles: [roles.manifests] }),
  ],
})
