#!/usr/bin/env zx
// Fetches the cluster's kubeconfig, 0600, with the address at which this machine reaches the API server.
import { command } from './lib/playbook.mjs'

await command('kubeconfig', {
  uses: ['inventory', 'json', 'verbose'],
  extraOptions: [
    { flags: '--merge', help: 'add a context to ~/.kube/config or $KUBECONFIG, and make it current' },
    { flags: '--out <file>', help: "where to; never over a kubeconfig that is not this lab's" },
    { flags: '--reset', help: 'reset the contexts, users and namespace of the command kubectl' },
  ],
  examples: [
    '--merge                  for kubectl, Helm and k9s; down removes the context',
    '                         into the folder of the lab',
    '--out ~/lab.kubeconfig   to a file of yours',
  ],
  exits: [0, 64, 65, 69, 70, 130],
  readOnly: true,
  steps: ({ kubeconfig, resetKubectl }, { values: { out }, extra: { merge, reset } }) => [
    ...(reset ? [resetKubectl()] : []),
    ...(!reset || merge || out ? [kubeconfig(out, { merge: merge === true })] : []),
  ],
})
