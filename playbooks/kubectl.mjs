#!/usr/bin/env zx
// Runs kubectl on the lab's cluster, also if this machine has none.
import { command } from './lib/playbook.mjs'

const changingVerbs =
  `annotate apply autoscale certificate cordon cp create debug delete drain edit exec expose label patch
  pause replace restart resume run scale set taint uncordon undo`.split(/\s+/)

await command('kubectl', {
  details: 'Contexts, users and the namespace are kept for each lab; kubeconfig --reset resets them.',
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
  passesChange: args => args.some(arg => changingVerbs.includes(arg)),
  quiet: true,
  steps: ({ kubectl }, { rest }) => [kubectl(rest)],
})
