#!/usr/bin/env zx
// Shows what labs cost at providers that charge for hosts.   npx zx playbooks/cost.mjs --inventory ec2
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary:
    'Shows what this lab would cost, then each lab in the account: cost per hour, cost so far, and when it expires.',
  uses: ['inventory', 'json', 'verbose'],
  examples: ['--inventory ec2       all labs in the account and region of this inventory'],
  exits: [0, 64, 70, 130],
  readOnly: true,
}

await playbook('cost', about, ({ cost, estimate }) => [estimate(), cost()])
