#!/usr/bin/env zx
// Shuts the hosts down and keeps their disks; up starts them again.   npx zx playbooks/stop.mjs
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary: 'Shuts the hosts down and keeps their disks with all data. up starts them again.',
  uses: ['inventory', 'limit', 'check', 'yes', 'forks', 'verbose', 'json', 'junit', 'html', 'execLog'],
  examples: [
    '--inventory ec2    pay only for the disks until the next up',
    '--limit worker2    stop one host',
    '--check            what would be stopped',
  ],
  exits: [0, 2, 3, 64, 70, 75, 130],
}

// Nodes unmount their shared volumes as they shut down, so the NFS server must outlive them.
await playbook('stop', about, ({ internal, stopHosts, noSupply }) => [
  internal.askToStopNodes(),
  stopHosts({ last: 'storage' }),
  noSupply(),
])
