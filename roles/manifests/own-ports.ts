/**
 * Lets an app's LoadBalancer answer at its own port on a node's address, as on k3s. Clients outside the nodes' network
 * cannot reach an address of MetalLB, whose pool leaves out those of the nodes.
 */
import type { RoleView } from '../../engine/play/roles/role.ts'
import { apiPort, controlPlaneGroup, proxyPort } from '../../kube/api/cluster.ts'
import { nodePortsOf } from '../../kube/api/errors.ts'
import { kindOf } from '../../kube/api/kinds.ts'
import type { AnyObject, Service } from '../../kube/api/objects.ts'
import type { Document } from '../../kube/manifest/catalog.ts'
import { withField } from '../../kube/manifest/normalize.ts'
import { fieldAt, type ParsedObject } from '../../kube/manifest/read/parsed.ts'
import { podSpecOf, stringsAt, valuesAt } from '../../kube/manifest/references.ts'
import { type Replacements, withAddresses } from '../../kube/manifest/replacements.ts'
import { labRegistry } from '../../kube/registry/identity.ts'
import type { UsedSystem } from '../../kube/systems/system.ts'
import { addons } from '../addons/role.ts'
import { statsPort } from '../load-balancer/role.ts'
import { nfsServer } from '../nfs-server/role.ts'

/** SSH, also at its usual second port; rpcbind, etcd, MetalLB, Flannel, the exporters, and Kubernetes. */
const portsOfEveryNode = [
  ...[22, 2222, 111, 2379, 2380, 2381, 7472, 7946, 8472, 9100, 9110],
  ...[apiPort, proxyPort, 10248, 10249, 10250, 10256, 10257, 10259],
]

/** kube-proxy would take these ports away from the programs that listen on the node. */
function listUsedPorts(view: RoleView, node: string, systems: readonly UsedSystem[]): readonly number[] {
  const isIn = (group: string): boolean => view.lab.hostsOf(group).includes(node)
  const objects = systems.flatMap(({ use }) => use.documents ?? []).map(({ object }) => object)
  const hostPorts = [
    ...systems.flatMap(({ use }) => Object.values(use.opens ?? {})),
    ...objects.flatMap(object => valuesAt(podSpecOf(object), 'containers.ports.hostPort').map(Number)),
  ]
  return [
    ...portsOfEveryNode,
    ...objects.flatMap(nodePortsOf),
    ...(isIn('workers') || isIn('storage') ? hostPorts : []),
    ...(isIn('storage') ? [53, 2049, statsPort, view.lab.varsOf(node, nfsServer).mountdPort] : []),
    ...(isIn(labRegistry.group) ? [labRegistry.pullPort, labRegistry.pushPort] : []),
  ]
}

type Ports = NonNullable<Service['spec']['ports']>

/** Kubernetes does not apply them to an external IP, so everybody would get in there. */
function hasSourceRanges(service: AnyObject): boolean {
  const annotated = service.metadata.annotations?.['service.beta.kubernetes.io/load-balancer-source-ranges']
  const ranges = [...stringsAt(service, 'spec.loadBalancerSourceRanges'), ...(annotated ? annotated.split(',') : [])]
  return ranges.length > 0 && !ranges.some(range => range.trim() === '0.0.0.0/0')
}

/** With `externalTrafficPolicy: Local`, a node without a pod of the Service would drop the requests. */
const canAnswerOnNode = (object: AnyObject): boolean =>
  kindOf(object) === 'Service' &&
  fieldAt(object, ['spec', 'type']) === 'LoadBalancer' &&
  fieldAt(object, ['spec', 'externalTrafficPolicy']) !== 'Local' &&
  valuesAt(object, 'spec.externalIPs').length === 0 &&
  !hasSourceRanges(object)

/** The Services that answer on the first control plane, with their ports. Of two with one port, the first gets it. */
export function assignOwnPorts(view: RoleView, systems: readonly UsedSystem[]): ReadonlyMap<ParsedObject, Ports> {
  const assigned = new Map<ParsedObject, Ports>()
  const services = systems.flatMap(({ use }) => use.documents ?? []).filter(({ object }) => canAnswerOnNode(object))
  const [node] = view.lab.hostsOf(controlPlaneGroup)
  // IPVS binds each external IP on every node, which would cut them off from this one.
  if (services.length === 0 || node === undefined || view.varsOf(addons).proxyMode === 'ipvs') return assigned
  const used = new Set(listUsedPorts(view, node, systems))
  for (const service of services) {
    const ports = valuesAt(service.object, 'spec.ports') as Ports
    if (ports.some(({ port, nodePort }) => used.has(port) && port !== nodePort)) continue
    for (const { port } of ports) used.add(port)
    assigned.set(service, ports)
  }
  return assigned
}

const placeholder = 'address-of-the-control-plane'

/** Gives the Service the node's address as an external IP, and applies the app's own replacements. */
export function withNodeAddress(service: ParsedObject, replacements: Replacements, { lab }: RoleView): Document {
  const [host = ''] = lab.hostsOf(controlPlaneGroup)
  const object = withField(service.object, ['spec', 'externalIPs'], [placeholder])
  return withAddresses({ ...service, object }, new Map([...replacements, [placeholder, { host }]]), lab)
}
