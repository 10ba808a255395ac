#!/usr/bin/env zx
// Shows the state of the lab's hosts, nodes and pods; changes nothing.
import { labPlays } from './lib/lab-plays.mjs'
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary: 'Shows the state of hosts, nodes and pods, and the causes of trouble; exits 0 only if the lab works.',
  uses: ['inventory', 'json', 'verbose'],
  examples: ['                      the lab of the default inventory', '--inventory my.yaml   of another inventory'],
  exits: [0, 64, 65, 69, 70, 130],
  readOnly: true,
  patienceSeconds: 3,
}

await playbook('status', about, (words, options) => [
  words.status(() => labPlays({ ...words, ...words.internal.deferLoadErrors(words.ownRoles) }, options)),
])
