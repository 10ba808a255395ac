#!/usr/bin/env zx
// Removes the lab: its hosts, their disks, and what they shared on this machine.   npx zx playbooks/down.mjs [--yes]
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary: 'Removes the lab: hosts, disks, network, and everything on them. Backups and the mirror are kept.',
  uses: ['inventory', 'limit', 'check', 'yes', 'forks', 'verbose', 'json', 'junit', 'html', 'execLog'],
  extraOptions: [
    { flags: '--uninstall', help: 'on existing hosts: remove what up has installed, and keep exported data' },
    { flags: '--orphans', help: 'remove the hosts of a lab of this name whose state folder is lost' },
  ],
  removesOrphans: true,
  examples: [
    '              asks for the name of the lab first',
    '--yes         does not ask, unless an andamio.yaml is being ignored',
    '--check       what would be removed',
    '--uninstall   with provider: static',
  ],
  exits: [0, 2, 3, 64, 65, 69, 70, 75, 130],
}

await playbook('down', about, ({ confirmDown, uninstall, noSupply, noHosts, noClients, forgetLab }, { extra }) => [
  ...(extra.uninstall ? [uninstall()] : [confirmDown(), noSupply(), noHosts()]),
  noClients(),
  forgetLab({ hostsStay: extra.uninstall === true }),
])
