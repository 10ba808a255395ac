#!/usr/bin/env zx
// Shows the state of the lab's hosts, nodes and pods; changes nothing.
import { labPlays } from './lib/lab-plays.mjs'
import { command } from './lib/playbook.mjs'

await command('status', {
  details: 'Exits 0 only if the lab works.',
  uses: ['inventory', 'json', 'verbose'],
  examples: ['                      the lab of the default inventory', '--inventory my.yaml   of another inventory'],
  exits: [0, 64, 65, 69, 70, 130],
  readOnly: true,
  patienceSeconds: 3,
  steps: (words, options) => [
    words.internal.remindOfDefects(),
    words.status(() => labPlays({ ...words, ...words.internal.deferLoadErrors(words.ownRoles) }, options)),
  ],
})
