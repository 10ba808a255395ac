/** An app fails if an address that is declared as HTTP keeps answering with a server error, or a policy blocks it. */
import { errorIf, isError } from '../../../engine/errors.ts'
import { refOf, type Service, showRef } from '../../api/objects.ts'
import type { Declared } from '../catalog.ts'
import { endpointsOf, type ServicePort, tcpPortsOf } from '../service-ports.ts'
import { describeBlock, findBlocking, findBlockingOutsiders } from './network-policies.ts'
import { type Patience, patience } from './patience.ts'
import { explainLocalhost, explainLog } from './pod-failures/crash-causes.ts'
import { lastWords } from './pod-failures/evidence.ts'
import { findScheme, hasOwnAddress, isRouted } from './ports.ts'
import { type AppProblem, adviseOn, locate, logsCommand, type UnlocatedProblem } from './problem.ts'
import { isMeantToBeIdle } from './service-rules.ts'
import { type Outcome, type Response, type Snapshot, servicesOf } from './snapshot.ts'
import { mayPass } from './timing.ts'

/** 501 and 505 only refuse this kind of request. */
export const isServerError = ({ status = 0 }: Outcome): boolean => status >= 500 && status !== 501 && status !== 505

/** For a wrong answer. A program that is starting answers with 503 itself. */
export const patienceFor = (status: number | undefined): Patience => ({
  seconds: status === 503 ? patience.silent : patience.brief,
  isCurable: true,
})

export function findRequestProblems(snapshot: Snapshot): readonly AppProblem[] {
  const { policies, responses = [] } = snapshot
  const blocks = (policies.length > 0 ? servicesOf(snapshot) : []).flatMap(({ declared, service }) => {
    const findings = examineEntrances(service, snapshot)
    const finding = findings.find(isError) ?? findings[0]
    return finding && !isMeantToBeIdle(declared, snapshot) ? locate(finding, declared) : []
  })
  return blocks.some(isError) ? blocks : [...blocks, ...responses.flatMap(one => examineResponse(one, snapshot) ?? [])]
}

/** The ports at which policies keep out the clients of a NodePort, or the lab's ingress controller. */
function examineEntrances(service: Service, snapshot: Snapshot): readonly UnlocatedProblem[] {
  const { catalog, pods, responses, entersAtOtherNode } = snapshot
  const endpoints = endpointsOf(service, pods)
  const ports = tcpPortsOf(service)
  const routes = catalog.objects.map(({ object }) => object)
  const controller = catalog.ofKind('DaemonSet').find(({ bundle }) => bundle.system === 'ingress')
  function findPolicies(port: ServicePort, from?: Declared) {
    const ways = endpoints.map(pod =>
      from ? findBlocking(snapshot, from.object, pod, port) : findBlockingOutsiders(snapshot, pod, port),
    )
    return ways.every(policies => policies.length > 0) ? ways.flat() : []
  }
  const isShut = ports.every(port => findScheme(service, port, pods, routes) && findPolicies(port).length > 0)

  function examine(port: ServicePort, from?: Declared): UnlocatedProblem | [] {
    const policies = findPolicies(port, from)
    const response = responses?.find(
      ({ route, backend }) =>
        route && backend?.service === service && backend.port.port === port.port && !route.target === !from,
    )
    if (policies.length === 0 || ![undefined, 502, 504].includes(response?.outcome.status)) return []
    const remedy = from
      ? `Add an ingress rule for the namespace ${from.ref.namespace}, which has the lab's ingress controller`
      : 'Add an ingress rule that has its targetPort, and no `from`'
    const clients = from ? 'the ingress controller' : 'clients from outside its namespace'
    return {
      ...describeBlock(policies, remedy),
      cause: response ? describeRequest(response) : `no rule admits ${clients} to its port ${port.port}`,
      // No policy applies to a pod's own node, through which a client may come.
      severity: errorIf(Boolean(response ?? (!from && isShut && (responses ?? entersAtOtherNode)))),
    }
  }
  const routed = controller ? ports.filter(port => routes.some(route => isRouted(service, port, route))) : []
  const exposed = hasOwnAddress(service) && !service.spec.externalIPs ? ports : []
  return [...exposed.flatMap(port => examine(port)), ...routed.flatMap(port => examine(port, controller))]
}

const describeRequest = ({ url, outcome }: Response): string => `GET ${url} failed: ${outcome.text}`

function examineResponse(response: Response, snapshot: Snapshot): AppProblem | undefined {
  const { url, route, outcome, backend, log } = response
  if (!route || !outcome.isFailure) return undefined
  const declared = backend && snapshot.catalog.find(refOf(backend.service))
  const object = backend ? showRef(refOf(backend.service)) : url
  const about = { object, ...(declared && { place: declared.place }) }
  const request = describeRequest(response)
  if (!isServerError(outcome) || (declared && isMeantToBeIdle(declared, snapshot)))
    return {
      ...about,
      message: request,
      next: `Compare the paths and ports of its Service and its Ingress or route with what the pods serve: ${logsCommand(snapshot)}`,
      severity: 'warning',
    }
  const endpoints = backend ? endpointsOf(backend.service, snapshot.pods) : []
  const [pod] = endpoints
  const stderr = log ? lastWords(log.container.name, log.text) : []
  const cause = pod && explainLog(pod, stderr)
  const localhost = log && explainLocalhost(log.text, log.container)
  return {
    ...about,
    message: `${object} answers with a server error`,
    cause: localhost ? `${request}; container ${log.container.name} ${localhost.message}` : request,
    stderr,
    next: localhost?.next ?? (cause ? adviseOn(cause, pod, snapshot) : `Read its log: ${logsCommand(snapshot)}`),
    isPending: mayPass(snapshot, endpoints, patienceFor(outcome.status)),
  }
}
