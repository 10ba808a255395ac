#!/usr/bin/env zx
// Prints the address of the dashboard and a token for it.   npx zx playbooks/dashboard.mjs
import { playbook } from './lib/playbook.mjs'

/** @type {import('../lab/program/about.ts').About} */
const about = {
  summary: 'Prints the address of the dashboard, and a read-only token for it. Needs the system monitoring.',
  uses: ['inventory', 'json', 'verbose'],
  extraOptions: [{ flags: '--minutes <number>', help: 'how long the token is valid, 10 to 1440 (default: 60)' }],
  examples: ['               a token for an hour', '--minutes 10   for ten minutes'],
  exits: [0, 64, 65, 69, 70, 130],
  readOnly: true,
}

await playbook('dashboard', about, ({ needCluster, dashboard }, { values }) => [
  needCluster(),
  dashboard(values.minutes),
])
