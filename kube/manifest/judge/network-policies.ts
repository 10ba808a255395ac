/** Which NetworkPolicies block a connection. Where the objects do not decide it, as for an `ipBlock`, none does. */
import type { Json } from '../../../engine/report/events.ts'
import type { AnyObject, Pod } from '../../api/objects.ts'
import { fieldAt, type Mapping } from '../read/parsed.ts'
import { stringsAt, valuesAt } from '../references.ts'
import { matches, podLabelsOf } from '../selectors.ts'
import { resolvePort, type ServicePort, targetOf } from '../service-ports.ts'
import type { UnlocatedProblem } from './problem.ts'
import type { LabSnapshot } from './snapshot.ts'

type Network = Pick<LabSnapshot, 'policies' | 'namespaces'>
type Direction = 'Ingress' | 'Egress'

interface Peer {
  readonly namespace: string | undefined
  readonly labels: Mapping
}

/** For a pod or a workload. */
const peerOf = (object: AnyObject | Pod): Peer => ({
  namespace: object.metadata.namespace,
  labels: podLabelsOf(object as AnyObject),
})

/** Policies add up: they block only if none of those that isolate a pod has a rule that allows the connection. */
function findIsolating(
  { policies }: Network,
  pod: Peer,
  direction: Direction,
  allowsPeer: (peer: Json, policy: AnyObject) => boolean,
  allowsPort: (port: Json) => boolean,
): readonly AnyObject[] {
  const isolating = policies.filter(
    policy =>
      policy.metadata.namespace === pod.namespace &&
      stringsAt(policy, 'spec.policyTypes').includes(direction) &&
      matches(fieldAt(policy, ['spec', 'podSelector']), pod.labels),
  )
  const allows = (policy: AnyObject): boolean =>
    valuesAt(policy, `spec.${direction.toLowerCase()}`).some(rule => {
      const [peers, ports] = [valuesAt(rule, direction === 'Ingress' ? 'from' : 'to'), valuesAt(rule, 'ports')]
      const isPeerAllowed = peers.length === 0 || peers.some(peer => allowsPeer(peer, policy))
      return isPeerAllowed && (ports.length === 0 || ports.some(allowsPort))
    })
  return isolating.some(allows) ? [] : isolating
}

const isPeer =
  ({ namespaces }: Network, { namespace, labels }: Peer) =>
  (peer: Json, policy: AnyObject): boolean => {
    if (fieldAt(peer, ['ipBlock'])) return true
    const selector = fieldAt(peer, ['namespaceSelector'])
    const ofNamespace = namespaces.find(({ metadata }) => metadata.name === namespace)?.metadata.labels ?? {}
    const isInReach = selector ? matches(selector, ofNamespace) : namespace === policy.metadata.namespace
    return isInReach && matches(fieldAt(peer, ['podSelector']), labels)
  }

const isPort =
  (number: number | undefined, protocol: string, resolve: (name: string) => number | undefined) =>
  (rule: Json): boolean => {
    const {
      port,
      endPort,
      protocol: allowed = 'TCP',
    } = Object(rule) as Readonly<Record<string, string | number | undefined>>
    if (allowed !== protocol || number === undefined) return false
    if (typeof port === 'string') return resolve(port) === number
    return port === undefined || (port <= number && number <= Number(endPort ?? port))
  }

/** A policy sees the port of the pod, and not that of the Service. */
const isTargetOf = (port: ServicePort, pod: Pod) =>
  isPort(targetOf(pod, port), port.protocol ?? 'TCP', name => resolvePort(pod, name))

/** The policies that keep a workload from a port of a pod. */
export function findBlocking(network: Network, client: AnyObject, pod: Pod, port: ServicePort): readonly AnyObject[] {
  const [from, to] = [peerOf(client), peerOf(pod)]
  return [
    ...findIsolating(network, from, 'Egress', isPeer(network, to), isTargetOf(port, pod)),
    ...findIsolating(network, to, 'Ingress', isPeer(network, from), isTargetOf(port, pod)),
  ]
}

/** As kubeadm labels its pods. */
const coreDns: Peer = { namespace: 'kube-system', labels: { 'k8s-app': 'kube-dns' } }

/** The policies that keep a workload from resolving names. */
export const findBlockingDns = (network: Network, client: AnyObject): readonly AnyObject[] =>
  findIsolating(
    network,
    peerOf(client),
    'Egress',
    isPeer(network, coreDns),
    isPort(53, 'UDP', () => 53),
  )

/** The policies that keep all clients outside its namespace from a port of a pod. */
export const findBlockingOutsiders = (network: Network, pod: Pod, port: ServicePort): readonly AnyObject[] =>
  findIsolating(
    network,
    peerOf(pod),
    'Ingress',
    peer => Boolean(fieldAt(peer, ['ipBlock']) ?? fieldAt(peer, ['namespaceSelector'])),
    isTargetOf(port, pod),
  )

export function describeBlock(blocking: readonly AnyObject[], remedy: string): UnlocatedProblem {
  const policies = [...new Set(blocking)]
  const names = policies.map(({ metadata }) => metadata.name)
  const omit = `omit: [${names.map(name => `NetworkPolicy/${name}`).join(', ')}]`
  return {
    message: `is blocked by NetworkPolicy ${names.join(' and ')}`,
    policies,
    next: `${remedy}. Or write \`${omit}\` in the app's entry.`,
  }
}
