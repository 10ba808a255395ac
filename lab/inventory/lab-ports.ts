import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { ReportInventoryProblem } from '../../engine/inventory/parse.ts'
import { inventoryVarsOf, inventoryView } from '../../engine/play/roles/role.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import { etcdGroup, hasExternalEtcd } from '../../kube/control-plane/etcd.ts'
import { labRegistry } from '../../kube/registry/identity.ts'
import { type AnySystem, type UsedSystem, usedSystems } from '../../kube/systems/system.ts'
import type { OpenPort, TrafficSource } from '../../providers/ec2/lab.ts'
import { loadBalancer } from '../../roles/load-balancer/role.ts'
import { nameServer } from '../../roles/name-server/role.ts'
import { nfsServer } from '../../roles/nfs-server/role.ts'
import { reservePorts } from '../../systems/service-lb/ports.ts'
import { systems } from './lab-systems.ts'

const nodes = { group: 'cluster' }
const controlPlane = { group: controlPlaneGroup }

const open = (
  to: string,
  from: TrafficSource,
  protocol: 'tcp' | 'udp',
  ports: number | [number, number],
  what: string,
): OpenPort => ({
  to,
  from,
  protocol,
  ports: typeof ports === 'number' ? [ports, ports] : ports,
  what,
})

const portsOfExternalEtcd: readonly OpenPort[] = [
  open(etcdGroup, controlPlane, 'tcp', 2379, 'etcd, for the API servers'),
  open(etcdGroup, { group: etcdGroup }, 'tcp', [2379, 2380], 'etcd'),
  open('storage', { group: etcdGroup }, 'tcp', 2049, 'NFS, for snapshots of etcd'),
]

/** All ports that a lab's hosts open, for providers with a firewall. andamio reaches the others through SSH. */
export const labPorts = (lab: LabHosts, known: readonly AnySystem[] = systems): readonly OpenPort[] => [
  open('all', 'operators', 'tcp', 22, 'SSH'),
  open(controlPlaneGroup, 'operators', 'tcp', 6443, 'Kubernetes API'),
  open(controlPlaneGroup, nodes, 'tcp', 6443, 'Kubernetes API'),
  open(controlPlaneGroup, controlPlane, 'tcp', [2379, 2380], 'etcd'),
  ...(hasExternalEtcd(inventoryView(lab, '').lab) ? portsOfExternalEtcd : []),
  open(nodes.group, nodes, 'tcp', 10250, 'kubelet'),
  open(nodes.group, nodes, 'udp', 8472, 'network of the pods'),
  open(nodes.group, 'clients', 'tcp', [30000, 32767], 'NodePorts'),
  { ...open(nodes.group, nodes, 'tcp', [30000, 32767], 'NodePorts, from other nodes'), isOptional: true },
  ...portsOfSystems(lab, known),
  ...portsOfLoadBalancers(lab, known),
  open('storage', nodes, 'tcp', 2049, 'NFS'),
  ...(['tcp', 'udp'] as const).flatMap(protocol => [
    open('storage', nodes, protocol, 111, 'rpcbind'),
    open('storage', nodes, protocol, mountdPort(lab), 'mountd'),
  ]),
  ...ingressPorts(lab),
  open(labRegistry.group, nodes, 'tcp', labRegistry.pullPort, 'registry, to pull'),
  open(labRegistry.group, { group: 'all' }, 'tcp', labRegistry.pushPort, 'registry, to push from the builder'),
]

const portsOfSystems = (lab: LabHosts, known: readonly AnySystem[]): readonly OpenPort[] =>
  systemsInInventory(lab, known).flatMap(({ use: { opens = {}, opensOnControlPlanes = {} } }) => [
    ...Object.entries(opens).map(([what, port]) => open('workers', 'clients', 'tcp', port, what)),
    ...Object.entries(opensOnControlPlanes).map(([what, port]) => open(controlPlaneGroup, nodes, 'tcp', port, what)),
  ])

/** NodePorts are open already for TCP. */
const portsOfLoadBalancers = (lab: LabHosts, known: readonly AnySystem[]): readonly OpenPort[] =>
  reservePorts(inventoryView(lab, 'lab'), systemsInInventory(lab, known))
    .filter(({ port, nodePort, protocol }) => port !== nodePort || protocol === 'UDP')
    .map(({ port, protocol }) =>
      open(controlPlaneGroup, 'clients', protocol === 'UDP' ? 'udp' : 'tcp', port, 'LoadBalancer of an app'),
    )

/** Reads the systems from the inventory alone, because providers are created before the run. */
export function systemsInInventory(lab: LabHosts, known: readonly AnySystem[] = systems): readonly UsedSystem[] {
  try {
    return usedSystems(known, inventoryView(lab, 'lab'))
  } catch {
    // With an invalid variable, a lab can be removed but not built.
    return []
  }
}

/** Ports of the load balancer and the name server, if the storage host runs them. */
function ingressPorts(lab: LabHosts): readonly OpenPort[] {
  const [storage = ''] = lab.groups.get('storage') ?? []
  const has = ({ name }: { readonly name: string }) => inventoryVarsOf(lab, storage, name).installed === true
  const loadBalancerPorts = [
    open('storage', 'clients', 'tcp', 80, 'load balancer, HTTP'),
    open('storage', 'clients', 'tcp', 443, 'load balancer, HTTPS'),
    open(nodes.group, { group: 'storage' }, 'tcp', [30000, 32767], 'NodePorts, for the load balancer'),
  ]
  const nameServerPorts = (['tcp', 'udp'] as const).map(protocol =>
    open('storage', 'clients', protocol, 53, 'name server'),
  )
  return [...(has(loadBalancer) ? loadBalancerPorts : []), ...(has(nameServer) ? nameServerPorts : [])]
}

/** mountd port of the storage host, which the inventory can set. */
function mountdPort({ hosts, groups }: LabHosts): number {
  const [storage] = groups.get('storage') ?? []
  const port = hosts.find(({ name }) => name === storage)?.vars[nfsServer.name]?.mountdPort
  return typeof port === 'number' ? port : nfsServer.vars.mountdPort
}

/** Refuses a port that cannot be opened. */
export function validatePorts(lab: LabHosts, refuse: ReportInventoryProblem): void {
  const port = mountdPort(lab)
  const [storage] = lab.groups.get('storage') ?? []
  if (Number.isInteger(port) && port >= 1 && port <= 65535) return
  refuse(storage, `${port} is not a port`, 'a port is a whole number from 1 to 65535', {
    role: nfsServer.name,
    variable: 'mountdPort',
  })
}
