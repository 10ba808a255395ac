#!/usr/bin/env zx
// Finds labs that have expired and still exist.
import { command } from './lib/playbook.mjs'

await command('expired', {
  details: 'Exits 0 only if the account has none.',
  uses: ['inventory', 'json', 'verbose'],
  examples: ['--inventory ec2       all labs in the account and region of this inventory'],
  exits: [0, 64, 70, 130],
  readOnly: true,
  steps: ({ expired }) => [expired()],
})
