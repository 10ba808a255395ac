#!/usr/bin/env zx
// Runs kubectl on the lab's cluster, also if this machine has none.   npx zx playbooks/kubectl.mjs get pods -A
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary: "Runs kubectl on the lab's cluster: this machine's if it has one, or else the control plane's.",
  uses: ['inventory'],
  rest: { name: 'argument', help: 'passed to kubectl, including flags', flags: true },
  examples: [
    'get pods -A                  exits with the status of kubectl',
    'apply -f web.yaml            a file of this machine',
    'exec -it deploy/web -- sh    a shell in a pod',
    '--inventory ec2 get nodes    another lab',
  ],
  exits: [0, 64, 65, 69, 70, 130],
  readOnly: true,
  quiet: true,
}

await playbook('kubectl', about, ({ kubectl }, { rest }) => [kubectl(rest)])
