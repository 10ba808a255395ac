/** Which ports of the first control plane a LoadBalancer may get, and which it has got: see images/service-lb. */
import type { RoleView } from '../../engine/play/roles/role.ts'
import { apiPort, controlPlaneGroup, proxyPort } from '../../kube/api/cluster.ts'
import { nodePortsOf } from '../../kube/api/errors.ts'
import { kindOf } from '../../kube/api/kinds.ts'
import type { AnyObject, KubeObject, Service } from '../../kube/api/objects.ts'
import { fieldAt } from '../../kube/manifest/read/parsed.ts'
import { podSpecOf, stringsAt, valuesAt } from '../../kube/manifest/references.ts'
import { labRegistry } from '../../kube/registry/identity.ts'
import type { UsedSystem } from '../../kube/systems/system.ts'
import { statsPort } from '../../roles/load-balancer/role.ts'
import { nfsServer } from '../../roles/nfs-server/role.ts'
import { admissionKey } from '../app-objects.ts'

export const isLoadBalancer = (object: AnyObject): boolean =>
  kindOf(object) === 'Service' && fieldAt(object, ['spec', 'type']) === 'LoadBalancer'

export function hasSourceRanges(service: KubeObject): boolean {
  const annotated = service.metadata.annotations?.['service.beta.kubernetes.io/load-balancer-source-ranges']
  const listed = stringsAt(service, 'spec.loadBalancerSourceRanges')
  const ranges = listed.length > 0 || !annotated ? listed : annotated.split(',')
  return ranges.length > 0 && !ranges.some(range => range.trim() === '0.0.0.0/0')
}

export const proxyNodeOf = ({ lab }: RoleView): string => lab.hostsOf(controlPlaneGroup)[0] ?? ''

/** SSH, also at its usual second port; rpcbind, etcd, MetalLB, Flannel, the exporters, and Kubernetes. */
const portsOfEveryNode = [
  ...[22, 2222, 111, 2379, 2380, 2381, 7472, 7946, 8472, 9100, 9110],
  ...[apiPort, proxyPort, 10248, 10249, 10250, 10256, 10257, 10259],
]

const objectsOf = (systems: readonly UsedSystem[]): readonly AnyObject[] =>
  systems.flatMap(({ use }) => use.documents ?? []).map(({ object }) => object)

/** The ports of the node's own programs and of hostPorts. They are never taken, even while nothing listens there. */
export function listPortsOfNode(view: RoleView, systems: readonly UsedSystem[]): readonly number[] {
  const node = proxyNodeOf(view)
  const isIn = (group: string): boolean => view.lab.hostsOf(group).includes(node)
  const hostPorts = [
    ...systems.flatMap(({ use }) => Object.values(use.opens ?? {})),
    ...objectsOf(systems).flatMap(object => valuesAt(podSpecOf(object), 'containers.ports.hostPort').map(Number)),
  ]
  return [
    ...portsOfEveryNode,
    ...systems.flatMap(({ use }) => Object.values(use.opensOnControlPlanes ?? {})),
    ...(isIn('workers') || isIn('storage') ? hostPorts : []),
    ...(isIn('storage') ? [53, 2049, statsPort, view.lab.varsOf(node, nfsServer).mountdPort] : []),
    ...(isIn(labRegistry.group) ? [labRegistry.pullPort, labRegistry.pushPort] : []),
  ].filter(Number.isInteger)
}

type ServicePort = NonNullable<Service['spec']['ports']>[number]

export interface Reservation extends ServicePort {
  /** `namespace/name` */
  readonly service: string
}

/** `8080/TCP` */
export const showPort = ({ port, protocol = 'TCP' }: ServicePort): string => `${port}/${protocol}`

/** The ports of the apps' LoadBalancers. A Service gets all or none, and of two with one port, the first gets it. */
export function reservePorts(view: RoleView, systems: readonly UsedSystem[]): readonly Reservation[] {
  const balancers = systems.flatMap(({ use: { documents = [], namespace = 'default' } }) =>
    documents
      .filter(({ object }) => isLoadBalancer(object))
      .map(({ object }) => ({
        service: admissionKey(object, { documents, namespace }),
        ports: valuesAt(object, 'spec.ports') as readonly ServicePort[],
      })),
  )
  if (balancers.length === 0) return []
  const used = new Set([...listPortsOfNode(view, systems), ...objectsOf(systems).flatMap(nodePortsOf)])
  const reserved: Reservation[] = []
  const isFree = (entry: ServicePort): boolean =>
    Number.isInteger(entry.port) &&
    entry.protocol !== 'SCTP' &&
    (entry.port === entry.nodePort || !used.has(entry.port)) &&
    !reserved.some(other => showPort(other) === showPort(entry))
  for (const { service, ports } of balancers)
    if (ports.every(isFree)) reserved.push(...ports.map(entry => ({ ...entry, service })))
  return reserved
}

function readCondition(service: KubeObject, status: 'True' | 'False'): string | undefined {
  const condition = valuesAt(service, 'status.conditions').find(
    each => fieldAt(each, ['type']) === 'andamio.dev/ServiceLB' && fieldAt(each, ['status']) === status,
  )
  return stringsAt(condition, 'message')[0]
}

/** Whether the proxy has reported that it serves this TCP port of the Service at this address. */
export const isServedAt = (service: KubeObject, address: string, port: number): boolean =>
  (readCondition(service, 'True') ?? '').split(' ').includes(`${address}:${showPort({ port })}`)

/** Why the proxy does not serve the Service, unless that has another controller. */
export const findRefusal = (service: KubeObject): string | undefined =>
  stringsAt(service, 'status.conditions.reason').includes('Refused') ? readCondition(service, 'False') : undefined
