#!/usr/bin/env zx
// A playbook for tests with hosts that another program creates: creates and prepares them.
import { playbook } from '../../../playbooks/lib/playbook.mjs'

await playbook('prepare', { summary: 'Prepares hosts.', examples: [] }, ({ hosts, play, roles }) => [
  hosts(),
  play('Prepare every host', { on: 'all', roles: [roles.base] }),
])
