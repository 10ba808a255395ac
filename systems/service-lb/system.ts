import type { RoleView } from '../../engine/play/roles/role.ts'
import { defineSystem, systemsOf } from '../../kube/systems/system.ts'
import { listApps, objectsIn } from '../app-objects.ts'
import { bringsMetalLb } from '../metallb/presence.ts'
import metalLb from '../metallb/system.ts'
import { listPortsOfNode, proxyNodeOf, reservePorts, showPort } from './ports.ts'

export default defineSystem({
  name: 'service-lb',
  summary: 'Serves Services of type LoadBalancer at their own ports of the first control plane.',
  vars: { installed: false },
  use({ installed }, view) {
    if (!installed && view.requiredBy.length === 0) return undefined
    const node = proxyNodeOf(view)
    return {
      images: ['service-lb'],
      manifests: ['service-lb'],
      data: {
        node,
        address: view.lab.addressOf(node),
        publicAddress: view.lab.publicAddressOf(node),
        // A function, because it asks for the lab's systems, of which this is one.
        config: (publicAddress: string) => JSON.stringify({ publicAddress, ...readConfig(view) }),
      },
    }
  },
})

/** The other fields of `config` in images/service-lb/assign.go. */
function readConfig(view: RoleView): object {
  const systems = systemsOf(view)
  return {
    hasMetalLb:
      systems.some(({ system }) => system.name === metalLb.name) || bringsMetalLb(objectsIn(...listApps(view))),
    portsOfNode: [...new Set(listPortsOfNode(view, systems))],
    reserved: Object.fromEntries(reservePorts(view, systems).map(each => [showPort(each), each.service])),
  }
}
