#!/usr/bin/env zx
// Prints the address of the dashboard and a token for it.
import { command } from './lib/playbook.mjs'

await command('dashboard', {
  details: 'Needs the system monitoring.',
  uses: ['inventory', 'json', 'verbose'],
  extraOptions: [{ flags: '--minutes <number>', help: 'how long the token is valid, 10 to 1440 (default: 60)' }],
  examples: ['               a token for an hour', '--minutes 10   for ten minutes'],
  exits: [0, 64, 65, 69, 70, 130],
  readOnly: true,
  steps: ({ internal, dashboard }, { values }) => [internal.needCluster(), dashboard(values.minutes)],
})
