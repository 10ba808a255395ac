#!/usr/bin/env zx
// The plays of `up` before the control plane, for hosts that are too slow for one.
import { supply } from '../../../lab/steps/sources/supply.ts'
import { needUpstream } from '../../../lab/steps/sources/upstream.ts'
import { playbook } from '../../../playbooks/lib/playbook.mjs'

await playbook('node', { summary: 'Prepares nodes.', examples: [] }, ({ hosts, play, roles }) => [
  needUpstream(),
  hosts(),
  play('Prepare every host', { on: 'all', roles: [roles.base] }),
  supply(),
  play('Export shared storage', { on: 'storage', roles: [roles.nfsServer] }),
  play('Prepare the cluster nodes', {
    on: 'cluster',
    roles: [roles.containerd, roles.kubernetes, roles.serviceNetwork, roles.nfsClient, roles.nodeImages],
  }),
])
