#!/usr/bin/env zx
// Finds labs that have expired and still exist.   npx zx playbooks/expired.mjs --inventory ec2
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary: 'Lists labs in the account that have expired and still exist; exits 0 only if there are none.',
  uses: ['inventory', 'json', 'verbose'],
  examples: ['--inventory ec2       all labs in the account and region of this inventory'],
  exits: [0, 64, 70, 130],
  readOnly: true,
}

await playbook('expired', about, ({ expired }) => [expired()])
