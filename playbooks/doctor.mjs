#!/usr/bin/env zx
// Finds problems that would stop `up`, on this machine, in the inventory and on the hosts.   npx zx
// playbooks/doctor.mjs
import { labPlays } from './lib/lab-plays.mjs'
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary:
    'Looks for problems that would stop `up`: on this machine, in the inventory, on the hosts and between them. Changes nothing.',
  uses: ['inventory', 'source', 'forks', 'acceptNewHostKeys', 'verbose', 'json', 'junit', 'execLog'],
  examples: [
    '                      list problems with their fixes; exits 0 if there are none',
    '--inventory my.yaml   another inventory; its hosts need not exist yet',
  ],
  exits: [0, 64, 70, 130],
  readOnly: true,
  tells: 'findings',
  patienceSeconds: 3,
}

await playbook('doctor', about, async (words, options) => [words.doctor(await labPlays(words, options))])
