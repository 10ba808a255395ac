#!/usr/bin/env zx
// Finds problems that would stop `up`, on this machine, in the inventory and on the hosts.
import { labPlays } from './lib/lab-plays.mjs'
import { command } from './lib/playbook.mjs'

await command('doctor', {
  details: 'Checks this machine, the inventory, the hosts and the network between them. Changes nothing.',
  uses: ['inventory', 'source', 'forks', 'acceptNewHostKeys', 'verbose', 'json', 'junit', 'execLog'],
  examples: [
    '                      list problems with their fixes; exits 0 if there are none',
    '--inventory my.yaml   another inventory; its hosts need not exist yet',
  ],
  exits: [0, 64, 70, 130],
  readOnly: true,
  tells: 'findings',
  patienceSeconds: 3,
  steps: async (words, options) => [words.doctor(await labPlays(words, options))],
})
