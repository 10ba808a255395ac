#!/usr/bin/env zx
// Shuts the hosts down and keeps their disks; up starts them again.
import { command } from './lib/playbook.mjs'

await command('stop', {
  uses: ['inventory', 'limit', 'check', 'yes', 'forks', 'verbose', 'json', 'junit', 'html', 'execLog'],
  examples: [
    '--inventory ec2    pay only for the disks until the next up',
    '--limit worker2    stop one host',
    '--check            what would be stopped',
  ],
  exits: [0, 2, 3, 64, 70, 75, 130],
  // Nodes unmount their shared volumes as they shut down, so the NFS server must outlive them.
  steps: ({ internal }) => [
    internal.askToStopNodes(),
    internal.pauseForward(),
    internal.stopHosts({ last: 'storage' }),
    internal.updateTerminals(),
    internal.noSupply(),
  ],
})
