#!/usr/bin/env zx
// Replaces all pods of a system.   npx zx playbooks/restart.mjs raft
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary: 'Replaces all pods of a system at once, with the same images. Claims stay; emptyDir volumes are lost.',
  uses: ['inventory', 'check', 'yes', 'verbose', 'json', 'html'],
  args: [{ name: 'system', help: 'a system that the lab runs: file-manager, raft, or one of yours' }],
  examples: [
    'raft                     new pods for the key/value store',
    'raft --check             which pods and data would go',
    'raft --inventory raft    in another lab',
  ],
  exits: [0, 2, 3, 64, 65, 69, 70, 75, 130],
}

await playbook('restart', about, ({ needCluster, deletePods, credentials, play, cluster, roles }, { args }) => [
  needCluster(),
  deletePods(args.system ?? ''),
  credentials(),
  play('Apply manifests in order', { on: cluster, roles: [roles.manifests] }),
])
