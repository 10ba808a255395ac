// Starts the inventory's hosts, and leaves them as their disk image is.
import { playbook } from '../../playbooks/lib/playbook.mjs'

await playbook('boot', { summary: 'Starts the hosts.', examples: [] }, ({ mirror, hosts }) => [mirror(), hosts()])
