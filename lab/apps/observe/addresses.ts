/** The addresses of an app. Only those that it declares as HTTP get a request, which could crash another program. */
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { loopback, toUnprivilegedPort } from '../../../engine/play/run/ports.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { readLog } from '../../../kube/manifest/judge/pod-failures/evidence.ts'
import { endpointsOf } from '../../../kube/manifest/service-ports.ts'
import { findLocalPort, findWebAccess } from '../../daemons/open-forwards.ts'
import {
  type ClientPort,
  clientPortOf,
  clientPorts,
  isNodePortDirect,
  pickNode,
  serviceName,
} from '../../inventory/client-ports.ts'
import { toBrowserUrl, type WebAccess } from '../../inventory/web-names.ts'
import { type Address, declaredBy, type Observation, type Response } from './observation.ts'
import { findBackend, listPorts } from './ports.ts'
import { listRoutes, type Outcome, type Route, tryRoute } from './routes.ts'

/** 501 and 505 only refuse this kind of request. */
export const isServerError = ({ status = 0 }: Outcome): boolean => status >= 500 && status !== 501 && status !== 505

/** One server error may be chance. */
const leastRetrySeconds = 2

/** A request that fails is sent again for `retrySeconds`. */
export async function sendRequests(
  run: Run,
  reader: ClusterReader,
  observation: Observation,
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
    const [pod] = backend && isServerError(outcome) ? endpointsOf(backend.service, observation.pods) : []
    const container = pod?.spec.containers[0]
    if (!pod || !container) return { ...address, outcome }
    return { ...address, outcome, log: { container, text: await readLog(reader, pod, container.name) } }
  }
  const addresses = [...(await listNodePorts(run, observation)), ...(await listIngresses(run, observation))]
  const responses = await Promise.all([...addresses, ...listClusterIps(run, observation, addresses)].map(request))
  return responses.filter(({ route, outcome }) => !route?.isInner || isServerError(outcome))
}

/** The HTTP ports that none of `others` leads to. Ports for HTTPS are left out: they are mostly those of webhooks. */
function listClusterIps(run: Run, observation: Observation, others: readonly Address[]): readonly Address[] {
  return listPorts(observation).flatMap(({ service, port, scheme, outcome }): Address | [] => {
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

async function listNodePorts(run: Run, observation: Observation): Promise<readonly Address[]> {
  const ports = listPorts(observation)
  if (!ports.some(({ port }) => port.nodePort)) return []
  const target = pickNode(run)
  const isDirect = await isNodePortDirect(run, target, observation.services)
  const [host, condition] = isDirect ? [run.ports.addressOf(target), ''] : [loopback, afterForward(run)]
  const addresses = ports.map(async ({ service, port, scheme, outcome }) => {
    if (!port.nodePort) return []
    const description = serviceName(service)
    const usual = clientPortOf(run, observation.services, service, port, isDirect) ?? port.nodePort
    const leadsHere = (forward: ClientPort) =>
      forward.port === port.nodePort || (forward.target === service.spec.clusterIP && forward.port === port.port)
    return {
      url: `${scheme ? `${scheme}://` : ''}${host}:${isDirect ? usual : await findLocalPort(run, usual, leadsHere)}`,
      remark: ` for ${description}${condition}`,
      via: { target, port: port.nodePort, description },
      isForwarded: !isDirect,
      outcome,
      backend: { service, port },
      ...(scheme && !outcome.isFailure && { route: { scheme, host } }),
    }
  })
  return (await Promise.all(addresses)).flat()
}

async function listIngresses(run: Run, observation: Observation): Promise<readonly Address[]> {
  const addresses: Address[] = []
  const objects = declaredBy(observation).map(({ object }) => object)
  const all = observation.catalog.objects.map(({ object }) => object)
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
      backend: findBackend(route, observation.services),
      route: { ...route, host: host ?? address },
    })
  }
  return addresses
}

function browserUrlOf({ host = 'localhost', path = '' }: Route, web: WebAccess): string | undefined {
  if (host === 'localhost') return `http://localhost:${web.port}${path}`
  // A single label would be taken for a name in the lab's domain.
  return host.includes('.') ? `${toBrowserUrl(host, web)}${path}` : undefined
}
