/** The addresses of an app. Only those that it declares as HTTP get a request, which could crash another program. */
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { loopback, toUnprivilegedPort } from '../../../engine/play/run/ports.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { readLog } from '../../../kube/manifest/judge/pod-failures/evidence.ts'
import { findScheme, refersTo, type Scheme } from '../../../kube/manifest/judge/ports.ts'
import { isServerError } from '../../../kube/manifest/judge/request-rules.ts'
import {
  type Response as Answer,
  type Backend,
  declaredBy,
  type Outcome,
  type Snapshot,
  servicesOf,
} from '../../../kube/manifest/judge/snapshot.ts'
import {
  endpointsOf,
  hasSelector,
  listensOn,
  type ServicePort,
  tcpPortsOf,
} from '../../../kube/manifest/service-ports.ts'
import { hasSourceRanges } from '../../../systems/service-lb/ports.ts'
import { findLocalPort, findWebAccess } from '../../daemons/open-forwards.ts'
import {
  bypassesSourceRanges,
  type ClientPort,
  clientPortOf,
  clientPorts,
  isNodePortDirect,
  pickNode,
  serviceName,
} from '../../inventory/client-ports.ts'
import { toBrowserUrl, type WebAccess } from '../../inventory/web-names.ts'
import { listRoutes, type Route, tryRoute } from './routes.ts'

interface Address {
  readonly url: string
  /** Printed after the URL: its Service, and any setup that a client needs. */
  readonly remark: string
  readonly via: ClientPort
  /** The request goes from the node of `via` to this address. */
  readonly clusterIp?: string
  /** Undefined if it gets no request. */
  readonly route?: Route
  /** What is known of it without a request. */
  readonly outcome?: Outcome
  /** For a user who may not edit /etc/hosts. */
  readonly command?: string
  /** The same page through `forward`, which needs no setup. */
  readonly browserUrl?: string | undefined
  readonly isForwarded: boolean
  readonly needsHostsFile?: boolean
  /** Undefined if a route leads to no port of a Service. */
  readonly backend?: Backend | undefined
}

export type Response = Address & Pick<Answer, 'outcome' | 'log'>

export interface AppPort extends Backend {
  /** Undefined unless the app says that the port speaks HTTP. */
  readonly scheme: Scheme | undefined
  /** What the nodes show of the pods behind it. */
  readonly outcome: Outcome
}

/** The TCP ports of the app's Services. */
export function listPorts(snapshot: Snapshot): readonly AppPort[] {
  const { catalog, pods, listeners } = snapshot
  const routes = catalog.objects.map(({ object }) => object)
  return servicesOf(snapshot).flatMap(({ service }) => {
    const endpoints = endpointsOf(service, pods)
    function describe(port: ServicePort): Outcome {
      if (endpoints.length === 0 && hasSelector(service)) return { text: 'no ready pod', isFailure: true }
      const answers = endpoints.map(pod => listensOn(pod, port, listeners))
      if (answers.includes(true)) return { text: 'listening', isFailure: false }
      return answers.includes(false) ? { text: 'closed', isFailure: true } : { text: 'not tried', isFailure: false }
    }
    return tcpPortsOf(service).map(port => ({
      service,
      port,
      scheme: findScheme(service, port, pods, routes),
      outcome: describe(port),
    }))
  })
}

/** The port to which a request for this route goes. */
const findBackend = ({ target }: Route, { services }: Snapshot): Backend | undefined =>
  services
    .flatMap(service => tcpPortsOf(service).map(port => ({ service, port })))
    .find(backend => target && refersTo(target.reference, target.object, backend))

/** One server error may be chance. */
const leastRetrySeconds = 2

/** A request that fails is sent again for `retrySeconds`. */
export async function sendRequests(
  run: Run,
  reader: ClusterReader,
  snapshot: Snapshot,
  retrySeconds: number,
): Promise<readonly Response[]> {
  async function request(address: Address): Promise<Response> {
    const { via, clusterIp, route, backend, outcome: known = { text: 'not tried', isFailure: false } } = address
    if (!route) return { ...address, outcome: known }
    const connect = () =>
      clusterIp ? run.ports.tunnel(via.target, via.port, clusterIp) : run.ports.connect(via.target, via.port)
    const send = (seconds: number) => tryRoute(connect, route, seconds, run.signal)
    const patience = route.isInner ? 0 : retrySeconds
    const first = await send(patience)
    const outcome = isServerError(first) && patience === 0 ? await send(leastRetrySeconds) : first
    const [pod] = backend && isServerError(outcome) ? endpointsOf(backend.service, snapshot.pods) : []
    const container = pod?.spec.containers[0]
    if (!pod || !container) return { ...address, outcome }
    return { ...address, outcome, log: { container, text: await readLog(reader, pod, container.name) } }
  }
  const addresses = [...(await listNodePorts(run, snapshot)), ...(await listIngresses(run, snapshot))]
  const responses = await Promise.all([...addresses, ...listClusterIps(run, snapshot, addresses)].map(request))
  return responses.filter(({ route, outcome }) => !route?.isInner || isServerError(outcome))
}

/** The HTTP ports that none of `others` leads to. Ports for HTTPS are left out: they are mostly those of webhooks. */
function listClusterIps(run: Run, snapshot: Snapshot, others: readonly Address[]): readonly Address[] {
  return listPorts(snapshot).flatMap(({ service, port, scheme, outcome }): Address | [] => {
    const { clusterIP = 'None' } = service.spec
    const hasAddress = others.some(({ backend }) => backend?.service === service && backend.port.port === port.port)
    if (scheme !== 'http' || outcome.isFailure || clusterIP === 'None' || hasAddress) return []
    const { name } = service.metadata
    return {
      url: `http://${name}:${port.port}`,
      remark: '',
      via: { target: pickNode(run), port: port.port, description: serviceName(service) },
      clusterIp: clusterIP,
      isForwarded: false,
      backend: { service, port },
      route: { scheme, host: name, isInner: true },
    }
  })
}

const afterForward = (run: Run): string => `, while ${commandFor(run.lab, 'forward')} runs`

async function listNodePorts(run: Run, snapshot: Snapshot): Promise<readonly Address[]> {
  const ports = listPorts(snapshot)
  if (!ports.some(({ port }) => port.nodePort)) return []
  const entry = pickNode(run)
  const isNodeDirect = await isNodePortDirect(run, entry, snapshot.services)
  const addresses = ports.map(async ({ service, port, scheme, outcome }) => {
    if (!port.nodePort) return []
    const isDirect = isNodeDirect && !bypassesSourceRanges(run, service, port)
    const description = serviceName(service)
    const usual = clientPortOf(run, snapshot.services, service, port, isDirect) ?? port.nodePort
    // With this policy, a node without a pod of the Service drops requests from other machines to its NodePort.
    const needsPod = isDirect && usual === port.nodePort && service.spec.externalTrafficPolicy === 'Local'
    const target = (needsPod && endpointsOf(service, snapshot.pods)[0]?.spec.nodeName) || entry
    const [host, condition] = isDirect ? [run.ports.addressOf(target), ''] : [loopback, afterForward(run)]
    const leadsHere = (forward: ClientPort) =>
      forward.port === port.nodePort || (forward.target === service.spec.clusterIP && forward.port === port.port)
    return {
      url: `${scheme ? `${scheme}://` : ''}${host}:${isDirect ? usual : await findLocalPort(run, usual, leadsHere)}`,
      remark: ` for ${description}${condition}`,
      // This machine may be outside the source ranges.
      ...(hasSourceRanges(service)
        ? { via: { target, port: port.port, description }, clusterIp: service.spec.clusterIP ?? '' }
        : { via: { target, port: isDirect ? usual : port.nodePort, description } }),
      isForwarded: !isDirect,
      outcome,
      backend: { service, port },
      ...(scheme && !outcome.isFailure && { route: { scheme, host } }),
    }
  })
  return (await Promise.all(addresses)).flat()
}

async function listIngresses(run: Run, snapshot: Snapshot): Promise<readonly Address[]> {
  const addresses: Address[] = []
  const objects = declaredBy(snapshot).map(({ object }) => object)
  const all = snapshot.catalog.objects.map(({ object }) => object)
  const routes = listRoutes(objects, all)
  const web = routes.length > 0 ? await findWebAccess(run) : undefined
  for (const route of routes) {
    const { scheme, host, path = '/' } = route
    const via = clientPorts(run, []).find(({ port }) => port === (scheme === 'https' ? 443 : 80))
    if (!via) continue
    const isDirect = await run.ports.isDirect(via.target, via.port)
    const leadsHere = ({ port, description }: ClientPort) => port === via.port && description === via.description
    const [address, port] = isDirect
      ? [run.ports.addressOf(via.target), '']
      : [loopback, `:${await findLocalPort(run, toUnprivilegedPort(via.port), leadsHere)}`]
    const url = `${scheme}://${host ?? address}${port}${path === '/' ? '' : path}`
    const remark = `${isDirect ? '' : afterForward(run)}${host ? `, with \`${address} ${host}\` in /etc/hosts` : ''}`
    const command = `curl ${scheme === 'https' ? '--insecure ' : ''}--resolve ${host}${port}:${address} ${url}`
    addresses.push({
      url,
      remark,
      via,
      browserUrl: web && browserUrlOf(route, web),
      isForwarded: !isDirect,
      needsHostsFile: host !== undefined,
      ...(host && !isDirect && { command }),
      backend: findBackend(route, snapshot),
      route: { ...route, host: host ?? address },
    })
  }
  return addresses
}

export function browserUrlOf({ host = 'localhost', path = '' }: Route, web: WebAccess): string | undefined {
  if (host === 'localhost') return `http://localhost:${web.port}${path}`
  // A single label would be taken for a name in the lab's domain.
  return host.includes('.') ? `${toBrowserUrl(host, web)}${path}` : undefined
}
