#!/usr/bin/env zx
// Writes the lab's data into one encrypted file on this machine.   npx zx playbooks/backup.mjs
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary: "Writes etcd, the cluster's keys, the lab's state and its volumes into one file, encrypted with age.",
  uses: ['inventory', 'check', 'yes', 'verbose', 'json', 'execLog'],
  extraOptions: [
    { flags: '--out <file>', help: 'default: a new file in ~/.local/share/andamio/backups' },
    { flags: '--key <file>', help: 'an age key; default: ~/.config/andamio/backup.key, which is created' },
    { flags: '--no-volumes', help: 'leave out the NFS export and the volumes on the nodes' },
  ],
  examples: [
    '                      everything; the lab keeps running',
    '--check               what would be in it, and its size',
    '--out lab.tar.age     choose the file',
  ],
  exits: [0, 2, 64, 65, 69, 70, 75, 130],
}

await playbook('backup', about, ({ backup }, { values, extra }) => [
  backup({ out: values.out, key: values.key, volumes: extra.volumes !== false }),
])
