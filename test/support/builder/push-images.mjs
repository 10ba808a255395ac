// The part of `up` that builds images, without a cluster.

import { imageBuilder } from '../../../lab/steps/sources/image-builder.ts'
import { supply } from '../../../lab/steps/sources/supply.ts'
import { playbook } from '../../../playbooks/lib/playbook.mjs'

await playbook('push-images', { summary: "Builds the lab's images." }, ({ mirror, hosts, play, registry, roles }) => [
  imageBuilder(),
  mirror(),
  hosts(),
  supply(),
  play('Run the registry', { on: 'registry', roles: [roles.registry] }),
  play('Push images', { on: registry, roles: [roles.images] }),
])
