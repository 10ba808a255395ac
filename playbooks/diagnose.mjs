#!/usr/bin/env zx
// Collects states and logs of the lab in one archive; secrets are masked.
import { command } from './lib/playbook.mjs'

await command('diagnose', {
  details: 'They are those of hosts, nodes and pods. Secrets are masked.',
  uses: ['inventory', 'json', 'verbose'],
  extraOptions: [{ flags: '--out <file>', help: 'default: andamio-LAB-diagnose.tar.gz in this folder' }],
  examples: ['                     into this folder', '--out /tmp/lab.tgz   to a file of yours, 0600'],
  exits: [0, 64, 69, 70, 130],
  readOnly: true,
  patienceSeconds: 10,
  steps: ({ diagnose }, { values }) => [diagnose(values.out)],
})
