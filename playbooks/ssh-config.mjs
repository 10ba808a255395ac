#!/usr/bin/env zx
// Prints how other tools log in to the hosts.
import { command } from './lib/playbook.mjs'

await command('ssh-config', {
  details: 'It has the running hosts, with their keys, host keys and jump hosts.',
  uses: ['inventory'],
  extraOptions: [{ flags: '--ansible', help: 'print an Ansible inventory with the same settings, and the groups' }],
  examples: [
    '> lab.ssh               then: scp -F lab.ssh notes.txt worker1:',
    '--ansible > hosts.yml   then: ansible-playbook -i hosts.yml site.yml',
  ],
  exits: [0, 64, 69, 70, 130],
  readOnly: true,
  quiet: true,
  steps: ({ sshConfig }, { extra }) => [sshConfig({ ansible: extra.ansible === true })],
})
