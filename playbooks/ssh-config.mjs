#!/usr/bin/env zx
// Prints how other tools log in to the hosts.   npx zx playbooks/ssh-config.mjs > lab.ssh
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary: "Prints an ssh_config for the lab's running hosts, with their keys, host keys and jump hosts.",
  uses: ['inventory'],
  extraOptions: [{ flags: '--ansible', help: 'print an Ansible inventory with the same settings, and the groups' }],
  examples: [
    '> lab.ssh               then: scp -F lab.ssh notes.txt worker1:',
    '--ansible > hosts.yml   then: ansible-playbook -i hosts.yml site.yml',
  ],
  exits: [0, 64, 69, 70, 130],
  readOnly: true,
  quiet: true,
}

await playbook('ssh-config', about, ({ internal }, { extra }) => [
  internal.sshConfig({ ansible: extra.ansible === true }),
])
