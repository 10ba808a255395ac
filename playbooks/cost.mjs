#!/usr/bin/env zx
// Shows what labs cost at providers that charge for hosts.
import { command } from './lib/playbook.mjs'

await command('cost', {
  details:
    'First what this lab would cost, then for each lab in the account: per hour, since its last start, and its expiry.',
  uses: ['inventory', 'json', 'verbose'],
  examples: ['--inventory ec2       all labs in the account and region of this inventory'],
  exits: [0, 64, 70, 130],
  readOnly: true,
  steps: ({ cost, estimate }) => [estimate(), cost()],
})
