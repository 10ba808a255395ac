#!/usr/bin/env zx
// Lists what differs from the inventory and changes nothing: for cron and CI.
import { labPlays } from './lib/lab-plays.mjs'
import { command } from './lib/playbook.mjs'

await command('drift', {
  details: 'Changes nothing; exits 0 if nothing differs, else 2.',
  uses: ['inventory', 'limit', 'only', 'skip', 'var', 'source', 'forks', 'verbose', 'json', 'junit', 'html', 'execLog'],
  extraOptions: [{ flags: '-q, --quiet', help: 'print nothing if nothing differs, so that cron sends no mail' }],
  examples: [
    '                                 one line per difference, with its host',
    '--inventory my.yaml --quiet      for cron: output only if something differs or cannot be checked',
    '--junit drift.xml                for CI: each difference is a failed test, and an annotation on GitHub',
  ],
  exits: [0, 2, 64, 65, 69, 70, 130],
  readOnly: true,
  tells: 'drift',
  patienceSeconds: 10,
  steps: labPlays,
})
