import { commandFor } from '../../engine/inventory/command-for.ts'
import { toUnprivilegedPort } from '../../engine/play/run/ports.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import { apiPort, cluster, pickControlPlane } from '../../kube/api/cluster.ts'
import type { KubeObject, Service } from '../../kube/api/objects.ts'
import { ownerLabelOf, ownerOf } from '../../kube/manifest/ownership.ts'
import { stringsAt } from '../../kube/manifest/references.ts'
import { loadBalancerHostOf } from '../../roles/load-balancer/role.ts'
import { hasSourceRanges, isServedAt } from '../../systems/service-lb/ports.ts'
import { systems, systemsIn } from './lab-systems.ts'
import { type WebAccess, withBrowserUrls } from './web-names.ts'

/** A TCP port that clients and browsers use. */
export interface ClientPort {
  /** A host of the lab, or the cluster IP of a Service. */
  readonly target: string
  readonly port: number
  readonly description: string
}

export const serviceName = ({ metadata }: KubeObject): string => `${metadata.namespace}/${metadata.name}`

/** The Services of all namespaces; none without a cluster. */
export async function listServices(run: Run): Promise<readonly Service[]> {
  const session = await run.hosts.api(cluster)
  return session.is === 'present' ? session.state.reader.list<Service>({ apiVersion: 'v1', kind: 'Service' }) : []
}

export const isRunning = ({ hosts: { found } }: Run, host: string): boolean => found.get(host)?.is === 'running'

const preferRunning = (run: Run, hosts: readonly string[]): string =>
  hosts.find(host => isRunning(run, host)) ?? hosts[0] ?? pickControlPlane(run)

const workersOf = ({ lab }: Run): readonly string[] => lab.groups.get('workers') ?? []

/** A node for NodePorts, which answer on all of them. */
export const pickNode = (run: Run): string => preferRunning(run, [pickControlPlane(run), ...workersOf(run)])

/** The NodePorts of these Services, and the ports that systems open on the workers; at hosts that run, if possible. */
export function clientPorts(run: Run, services: readonly Service[]): readonly ClientPort[] {
  const nodePorts = services.flatMap(service =>
    (service.spec.ports ?? []).flatMap(({ nodePort: port, protocol }) =>
      port && protocol === 'TCP' ? [{ target: pickNode(run), port, description: serviceName(service) }] : [],
    ),
  )
  const worker = preferRunning(run, workersOf(run))
  const balancer = preferRunning(run, [loadBalancerHostOf(run.view(sharedTarget)) ?? worker, worker])
  const hostPorts = systemsIn(run).flatMap(({ system, use: { opens = {} } }) =>
    Object.entries(opens).map(([purpose, port]) => ({
      target: port === 80 || port === 443 ? balancer : worker,
      port,
      description: `${system.name}, ${purpose}`,
    })),
  )
  return [...hostPorts, ...nodePorts]
}

type ServicePort = NonNullable<Service['spec']['ports']>[number]

const isOwnLoadBalancer = ({ lab }: Run, service: Service): boolean =>
  service.spec.type === 'LoadBalancer' && !isBundled(lab, service)

/**
 * The local ports that `forward` opens for the user's LoadBalancers, besides their NodePorts. Each is the Service's own
 * port if possible, or else the next free one. An older Service comes first, so that a new one takes no port away.
 */
export function loadBalancerPorts(
  run: Run,
  services: readonly Service[],
): readonly (ClientPort & { readonly localPort: number })[] {
  const ageOf = (service: Service): string =>
    `${stringsAt(service, 'metadata.creationTimestamp')} ${serviceName(service)}`
  const wanted = services
    .filter(service => isOwnLoadBalancer(run, service))
    .toSorted((one, other) => ageOf(one).localeCompare(ageOf(other)))
    .flatMap(service =>
      (service.spec.ports ?? []).flatMap(({ port: own, nodePort: port, protocol }) =>
        port && port !== own && protocol === 'TCP' ? { own, port, description: serviceName(service) } : [],
      ),
    )
  if (wanted.length === 0) return []
  const used = new Set([apiPort, ...clientPorts(run, services).map(({ port }) => toUnprivilegedPort(port))])
  const ownerOfPort = (port: number) => wanted.find(({ own }) => own === port)
  return wanted.map(one => {
    let localPort = toUnprivilegedPort(one.own)
    while (used.has(localPort) || (ownerOfPort(localPort) ?? one) !== one) localPort++
    used.add(localPort)
    return { target: pickNode(run), port: one.port, description: one.description, localPort }
  })
}

/** The number under which clients find a Service's port: at the address of `pickNode`, or else through `forward`. */
export function clientPortOf(
  run: Run,
  services: readonly Service[],
  service: Service,
  { port, nodePort }: ServicePort,
  isDirect: boolean,
): number | undefined {
  if (!isOwnLoadBalancer(run, service)) return nodePort
  if (!isDirect) return loadBalancerPorts(run, services).find(each => each.port === nodePort)?.localPort ?? nodePort
  return answersAtOwnPort(run, service, port) ? port : nodePort
}

/** Whether its address on a node would be its NodePort, where anybody gets in. `up` then names that of `forward`. */
export const bypassesSourceRanges = (run: Run, service: Service, { port }: ServicePort): boolean =>
  hasSourceRanges(service) && !answersAtOwnPort(run, service, port)

function answersAtOwnPort(run: Run, service: Service, port: number): boolean {
  const node = pickNode(run)
  // AWS translates a host's public address into its private one.
  const address = run.lab.provider === 'ec2' ? run.view(node).lab.addressOf(node).value : run.ports.addressOf(node)
  return isServedAt(service, address ?? '', port) || stringsAt(service, 'spec.externalIPs').includes(address ?? '')
}

/** Whether the object is the cluster's DNS, or part of a system that andamio ships, and so not the user's. */
export const isBundled = (lab: Pick<Run['lab'], 'name'>, object: KubeObject): boolean =>
  serviceName(object) === 'kube-system/kube-dns' ||
  systems.some(({ name }) => ownerOf(lab.name, name) === ownerLabelOf(object))

/** With `externalTrafficPolicy: Local`, a node without a pod of the Service drops requests, like a firewall. */
const answersOnEveryNode = ({ spec }: Service): boolean => spec.externalTrafficPolicy !== 'Local'

/** The ports that andamio may open a connection to, to find out whether a firewall is in the way. */
export const listTestablePorts = (run: Run, services: readonly Service[]): readonly ClientPort[] =>
  clientPorts(
    run,
    services.filter(service => isBundled(run.lab, service) && answersOnEveryNode(service)),
  )

/** Whether this machine reaches the NodePorts of a node without `forward`. Connects only to a bundled one. */
export async function isNodePortDirect(run: Run, node: string, services: readonly Service[]): Promise<boolean> {
  if (!run.ports.hasOwnAddress(node)) return false
  const sample = listTestablePorts(run, services).findLast(({ description }) => description.includes('/'))
  return sample === undefined || run.ports.isDirect(sample.target, sample.port)
}

const findUrls = (hint: string): readonly string[] => hint.match(/https?:\/\/[^\s,]+/g) ?? []

/** The ingress lists all pages, and the systems that follow it say what theirs are for. */
function addsToLater(hint: string, index: number, hints: readonly string[]): boolean {
  const [own, later] = [findUrls(hint), hints.slice(index + 1).flatMap(findUrls)]
  return own.length === 0 || own.some(url => !later.includes(url))
}

/** How to start using each system at this address. */
export const usageHints = (run: Run, address: string, web?: WebAccess): readonly string[] =>
  systemsIn(run)
    .flatMap(({ use }) => use.next?.(address, (...words) => commandFor(run.lab, ...words)) ?? [])
    .filter(addsToLater)
    .map(hint => (web ? withBrowserUrls(hint, web) : hint))
