#!/usr/bin/env zx
// Fetches the cluster's kubeconfig, 0600, with the address at which this machine reaches the API server.
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary: "Fetches the cluster's kubeconfig into the lab's folder, or to a file of yours.",
  uses: ['inventory', 'json', 'verbose'],
  extraOptions: [
    { flags: '--merge', help: 'add a context to ~/.kube/config or $KUBECONFIG, and make it current' },
    { flags: '--out <file>', help: "where to; never over a kubeconfig that is not this lab's" },
  ],
  examples: [
    '--merge                  for kubectl, Helm and k9s; down removes the context',
    '                         into the folder of the lab',
    '--out ~/lab.kubeconfig   to a file of yours',
  ],
  exits: [0, 64, 65, 69, 70, 130],
  readOnly: true,
}

await playbook('kubeconfig', about, ({ kubeconfig }, { values, extra }) => [
  kubeconfig(values.out, { merge: extra.merge === true }),
])
