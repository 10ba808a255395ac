#!/usr/bin/env zx
// Opens a shell on a host of the lab.   npx zx playbooks/ssh.mjs worker1 [-- COMMAND]
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary:
    "Opens a shell on a host, with the lab's own key and the host's known key, as the user who logs in; sudo is root.",
  uses: ['inventory'],
  args: [{ name: 'host', help: 'a host of the inventory' }],
  rest: {
    name: 'command',
    help: 'command to run instead of a shell; as with ssh, the remote shell parses it as one line',
  },
  examples: [
    'worker1                       open a shell on worker1; exits with the status of the shell',
    'worker1 -- uptime             run one command; exits with its status, or 69 if ssh itself failed',
    'worker1 -- sudo dmesg         run one as root; the user of local hosts is debian',
    'worker1 --inventory my.yaml   a host of another lab',
  ],
  exits: [0, 64, 69, 70, 130],
  readOnly: true,
  quiet: true,
}

await playbook('ssh', about, ({ login }, { args: { host = '' }, rest }) => [login(host, rest)])
