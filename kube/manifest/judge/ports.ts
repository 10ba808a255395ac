/** The ports of a Service: which are declared as HTTP, and why one leads to no listener. `status` and `grade` ask too. */
import { gatewayKindOf, kindOf } from '../../api/kinds.ts'
import type { AnyObject, Pod, Service } from '../../api/objects.ts'
import { fieldAt } from '../read/parsed.ts'
import { stringsAt, valuesAt } from '../references.ts'
import { showSelector } from '../selectors.ts'
import {
  type ListenersByPod,
  listensOn,
  podsOf,
  portsOf,
  resolvePort,
  type ServicePort,
  targetOf,
} from '../service-ports.ts'
import type { Backend } from './snapshot.ts'

export type Scheme = 'http' | 'https'

/** `http`, `https-admin`, `metrics-http`, `kubernetes.io/ws`; but not HTTP/2 without TLS, which refuses HTTP/1.1. */
function schemeNamedBy(name: unknown): Scheme | undefined {
  const words = String(name).toLowerCase().split(/[-/]/)
  if (words.includes('https') || words.includes('wss')) return 'https'
  return words.includes('http') || words.includes('ws') ? 'http' : undefined
}

/** Whether an Ingress or an HTTPRoute sends requests to this port. */
export function isRouted(service: Service, port: ServicePort, route: AnyObject): boolean {
  const isIngress = kindOf(route) === 'Ingress'
  if (!isIngress && gatewayKindOf(route) !== 'HTTPRoute') return false
  const paths = isIngress
    ? ['spec.defaultBackend.service', 'spec.rules.http.paths.backend.service']
    : ['spec.rules.backendRefs']
  return paths.flatMap(path => valuesAt(route, path)).some(reference => refersTo(reference, route, { service, port }))
}

export const refersTo = (reference: unknown, route: AnyObject, { service: { metadata }, port }: Backend): boolean =>
  fieldAt(reference, ['name']) === metadata.name &&
  (fieldAt(reference, ['namespace']) ?? route.metadata.namespace) === metadata.namespace &&
  ['port', 'port.number', 'port.name']
    .flatMap(field => valuesAt(reference, field))
    .some(value => value === port.port || value === port.name)

export const hasOwnAddress = ({ spec }: Service): boolean =>
  spec.type === 'NodePort' || spec.type === 'LoadBalancer' || Boolean(spec.externalIPs?.length)

const probesOf = (pod: Pod, method: string) =>
  ['readiness', 'liveness', 'startup'].flatMap(kind => valuesAt(pod, `spec.containers.${kind}Probe.${method}`))

/** The scheme that the Service, its pods or a route declares for a port. `appProtocol` overrules the others. */
export function findScheme(
  service: Service,
  port: ServicePort,
  pods: readonly Pod[],
  routes: readonly AnyObject[],
): Scheme | undefined {
  if (port.appProtocol) return schemeNamedBy(port.appProtocol)
  const { targetPort = port.port } = port
  const ofPods = podsOf(service, pods).flatMap(pod => {
    const target = targetOf(pod, port)
    const probes = probesOf(pod, 'httpGet').filter(
      probe => target !== undefined && resolvePort(pod, fieldAt(probe, ['port']) as number | string) === target,
    )
    const names = portsOf(pod).flatMap(({ name = [], containerPort }) => (containerPort === target ? name : []))
    return [...probes.map(probe => stringsAt(probe, 'scheme')[0] ?? 'http'), ...names]
  })
  const named = [...ofPods, port.name].map(schemeNamedBy).find(Boolean)
  if (named) return named
  if ([port.port, targetPort].includes(443)) return 'https'
  const isHttp = [port.port, targetPort].includes(80) || routes.some(route => isRouted(service, port, route))
  return isHttp ? 'http' : undefined
}

/** The numbers and names of the ports that a pod declares or probes. */
export const listDeclaredPorts = (pod: Pod): readonly unknown[] => [
  ...portsOf(pod).map(({ containerPort }) => containerPort),
  ...portsOf(pod).flatMap(({ name }) => name ?? []),
  ...[...probesOf(pod, 'httpGet'), ...probesOf(pod, 'tcpSocket')].map(probe => fieldAt(probe, ['port'])),
]

/** Whether each container declares ports, and none the target of this one. A program may still listen there. */
export const isUndeclared = ({ port, targetPort = port }: ServicePort, pods: readonly Pod[]): boolean =>
  pods.length > 0 &&
  pods.every(
    pod =>
      valuesAt(pod, 'spec.containers').every(container => valuesAt(container, 'ports').length > 0) &&
      !listDeclaredPorts(pod).includes(targetPort),
  )

/** The address at which a pod has opened the target of one of these ports, if no Service reaches that. */
export function findMisbound(ports: readonly ServicePort[], pod: Pod, listeners: ListenersByPod): string | undefined {
  const { local = [], ipv6Only = [] } = listeners.get(pod.metadata.uid) ?? {}
  const isTarget = (number: number): boolean => ports.some(port => targetOf(pod, port) === number)
  return ipv6Only.some(isTarget) ? 'IPv6 alone' : local.some(isTarget) ? 'localhost' : undefined
}

/** The protocol with which a pod has opened the target of one of these ports, if that port has the other. */
export function findOtherProtocol(ports: readonly ServicePort[], pod: Pod, listeners: ListenersByPod) {
  const otherOf = ({ protocol }: ServicePort) => (protocol === 'UDP' ? 'TCP' : 'UDP')
  const port = ports.find(each => listensOn(pod, { ...each, protocol: otherOf(each) }, listeners))
  return port && otherOf(port)
}

export const describeEmptySelector = ({ spec }: Service): string =>
  `its selector ${showSelector({ matchLabels: spec.selector })} matches no pod`

/** The endpoints that are known not to listen on the target of a port. One without a port of its name gets no requests. */
export const findClosed = (port: ServicePort, endpoints: readonly Pod[], listeners: ListenersByPod): readonly Pod[] =>
  endpoints.filter(pod => targetOf(pod, port) !== undefined && listensOn(pod, port, listeners) === false)

export const showMapping = ({ port, targetPort = port }: ServicePort): string =>
  `forwards port ${port} to targetPort ${targetPort}`

/** Follows the name of the Service. Undefined if each endpoint listens, or may. */
export function describeClosedPort(
  port: ServicePort,
  endpoints: readonly Pod[],
  listeners: ListenersByPod,
): string | undefined {
  const mapping = showMapping(port)
  if (endpoints.length > 0 && endpoints.every(pod => targetOf(pod, port) === undefined))
    return `${mapping}, but no port of its pods has that name`
  const closed = findClosed(port, endpoints, listeners)
  const [pod] = closed
  if (!pod) return undefined
  const { open = [], placeholder } = listeners.get(pod.metadata.uid) ?? {}
  const where = endpoints.length === 1 ? 'its pod' : `${closed.length} of its ${endpoints.length} pods`
  const protocol = findOtherProtocol([port], pod, listeners)
  if (protocol) return `${mapping}, which is open only for ${protocol} in ${where}`
  if (port.protocol === 'UDP') return `${mapping}, on which nothing receives UDP in ${where}`
  const address = findMisbound([port], pod, listeners)
  if (address) return `${mapping}, which is bound to ${address} in ${where}; it has to be bound to 0.0.0.0`
  if (placeholder) return `${mapping}, but ${placeholder} is all that runs in ${where}`
  const instead = open.length > 0 ? `; the program listens on ${open.join(', ')}` : ''
  return `${mapping}, on which nothing listens in ${where}${instead}`
}
