/**
 * An app fails if a Service that is exposed, or that another workload names, leads to no listener. For any other
 * Service that is only a warning.
 */
import { errorIf, isError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import { type Pod, refOf, type Service, showRef } from '../../../kube/api/objects.ts'
import { podReadiness } from '../../../kube/api/readiness.ts'
import type { Declared } from '../../../kube/manifest/catalog.ts'
import { findWithheldReason } from '../../../kube/manifest/ingress-access.ts'
import { lastTransitionOf, startOf } from '../../../kube/manifest/judge/pod-failures/certainty.ts'
import { settleSeconds } from '../../../kube/manifest/judge/pod-failures/evidence.ts'
import { ownerLabel } from '../../../kube/manifest/ownership.ts'
import { hasOperators } from '../../../kube/manifest/pipeline.ts'
import { podSpecOf, podTemplatePath, stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import { podLabelsOf, selects, showSelector } from '../../../kube/manifest/selectors.ts'
import {
  describeClosedPort,
  endpointsOf,
  hasSelector,
  listensOn,
  podsOf,
  portsOf,
  resolvePort,
  type ServicePort,
  startInForeground,
} from '../../../kube/manifest/service-ports.ts'
import { isOptedOut } from '../../../kube/manifest/status.ts'
import { hasClusterIpOf, isClientOf } from './clients.ts'
import { findBlocking, findBlockingDns, showPolicies } from './network-policies.ts'
import { declaredBy, type History, type Observation, servicesOf, type Workload } from './observation.ts'
import { isRouted } from './ports.ts'
import { type AppProblem, locate, type UnlocatedProblem } from './problem.ts'
import { isScaledToZero } from './workload-rules.ts'

interface Case {
  readonly observation: Observation
  readonly history: History | undefined
  readonly declared: Declared
  readonly service: Service
  readonly ports: readonly ServicePort[]
  readonly endpoints: readonly Pod[]
}

/** The Services of a workload among `known` get no problem of their own. */
export function findServiceProblems(
  observation: Observation,
  history: History | undefined,
  known: readonly AppProblem[],
): readonly AppProblem[] {
  const failing = observation.workloads.filter(({ declared }) =>
    known.some(problem => isError(problem) && problem.object === showRef(declared.ref)),
  )
  const ofServices = servicesOf(observation).flatMap(({ declared, service }) => {
    if (!hasSelector(service) || isMeantToBeIdle(declared, observation)) return []
    if (failing.some(workload => selects(declared.object, workload.declared.object))) return []
    const endpoints = endpointsOf(service, observation.pods)
    const found: Case = { observation, history, declared, service, endpoints, ports: service.spec.ports ?? [] }
    const finding = endpoints.length === 0 ? examineSelector(found) : (examinePorts(found) ?? examinePolicies(found))
    return finding ? locate(finding, declared) : []
  })
  const ingresses = declaredBy(observation).filter(({ ref }) => kindOf(ref) === 'Ingress')
  return [...ofServices, ...ingresses.flatMap(ingress => examineIngress(ingress, observation) ?? [])]
}

/** False for a workload that need not have a ready pod. */
export function mustServe(declared: Declared, { workloads }: Observation): boolean {
  const workload = workloads.find(each => each.declared === declared)
  const isStopped = workload ? isScaledToZero(workload) : valuesAt(declared.object, 'spec.replicas')[0] === 0
  const [restartPolicy = 'Always'] = stringsAt(podSpecOf(declared.object), 'restartPolicy')
  return !isStopped && !isOptedOut(declared.object) && restartPolicy === 'Always'
}

const listWorkloads = ({ catalog }: Observation): readonly Declared[] =>
  catalog.objects.filter(({ ref, bundle }) => podTemplatePath(ref) && !bundle.numbered)

/** Whether the Service, or each workload behind it, need not work. */
export function isMeantToBeIdle(declared: Declared, observation: Observation): boolean {
  if (isOptedOut(declared.object)) return true
  const selected = listWorkloads(observation).filter(({ object }) => selects(declared.object, object))
  return selected.length > 0 && !selected.some(workload => mustServe(workload, observation))
}

const listClients = ({ observation, declared }: Case): readonly Declared[] =>
  listWorkloads(observation).filter(
    workload => mustServe(workload, observation) && isClientOf(declared, workload, observation.catalog),
  )

const hasOwnAddress = ({ spec }: Service): boolean =>
  spec.type === 'NodePort' || spec.type === 'LoadBalancer' || Boolean(spec.externalIPs?.length)

const isBehindRoute = ({ observation, service, ports }: Case): boolean =>
  observation.catalog.objects.some(({ object }) => ports.some(port => isRouted(service, port, object)))

const isUsed = (found: Case): boolean =>
  hasOwnAddress(found.service) || isBehindRoute(found) || listClients(found).length > 0 || isOnlyWayIn(found)

/** The Service of a server in an app that is meant for `kubectl port-forward`, if no Service of it leads to a listener. */
function isOnlyWayIn({ observation, endpoints }: Case): boolean {
  const { pods, listeners } = observation
  const isServer = ({ metadata }: Pod): boolean => {
    const { open = [], local = [], ipv6Only = [] } = listeners.get(metadata.uid) ?? {}
    return open.length + local.length + ipv6Only.length > 0
  }
  const mayWork = ({ service }: { readonly service: Service }): boolean =>
    endpointsOf(service, pods).some(pod => service.spec.ports?.some(port => listensOn(pod, port, listeners) !== false))
  return endpoints.some(isServer) && !servicesOf(observation).some(mayWork)
}

/** Operators create pods that no manifest declares. */
const operatorSeconds = 120

function examineSelector(found: Case): UnlocatedProblem {
  const { observation, history, service } = found
  const { lab, app, catalog, pods, now } = observation
  const [unready] = podsOf(service, pods).filter(({ status }) => status.phase !== 'Succeeded')
  if (unready) {
    const isNeeded = isUsed(found)
    // After a restart of its node, an old pod starts again.
    const age = now - Math.max(startOf(unready), lastTransitionOf(unready))
    return {
      message: 'has no ready endpoint',
      pod: unready,
      cause: `pod ${unready.metadata.name}: ${podReadiness(unready).why}`,
      next: `Read its log: ${commandFor(lab, 'logs', app)}`,
      severity: errorIf(isNeeded),
      isPending: isNeeded && history !== undefined && age < history.startSeconds,
    }
  }
  const meant = findMeantWorkload(found)
  const hasOtherEntry = servicesOf(observation).some(
    other =>
      (hasOwnAddress(other.service) || isBehindRoute({ ...found, ...other, ports: other.service.spec.ports ?? [] })) &&
      endpointsOf(other.service, pods).length > 0,
  )
  const isLeftOver = !meant && hasOtherEntry && !isBehindRoute(found) && listClients(found).length === 0
  const isNeeded = !isLeftOver && isUsed(found)
  const labels = Object.entries(meant ? podLabelsOf(meant.declared.object) : {}).filter(([key]) => key !== ownerLabel)
  return {
    message: 'has no endpoints',
    cause: `its selector ${showSelector({ matchLabels: service.spec.selector })} matches no pod`,
    next: meant
      ? `For the pods of ${meant.declared.id}, select \`{ ${labels.map(pair => pair.join(': ')).join(', ')} }\` in their namespace.`
      : 'Select the labels of a pod template, or remove the Service.',
    severity: errorIf(isNeeded),
    isPending: isNeeded && history !== undefined && history.waitedSeconds < operatorSeconds && hasOperators(catalog),
  }
}

/** A workload that no Service selects, and that has a port or a name like the Service's. */
function findMeantWorkload({ observation, service }: Case): Workload | undefined {
  const stem = (name: string): string => name.replace(/-(service|svc|deployment|deploy)$/, '')
  const unselected = observation.workloads.filter(
    ({ declared, pods }) =>
      mustServe(declared, observation) &&
      !observation.services.some(other => hasSelector(other) && podsOf(other, pods).length > 0),
  )
  return (
    unselected.find(({ declared }) => stem(declared.ref.name) === stem(service.metadata.name)) ??
    unselected.find(({ pods }) => pods.some(pod => portsOf(pod).length > 0))
  )
}

/** A pod shows no process while its container restarts. */
const unknownSeconds = 10

/** A replica may be a standby that never listens. */
const replicaSeconds = 60

function examinePorts(found: Case): UnlocatedProblem | undefined {
  const { observation, history, service, ports, endpoints } = found
  const { lab, app, listeners, now } = observation
  // Clients of a headless Service connect to any port of its pods.
  const isReachable = (pod: Pod): boolean =>
    ports.some(port => listensOn(pod, port, listeners)) ||
    (service.spec.clusterIP === 'None' && Boolean(listeners.get(pod.metadata.uid)?.open.length))
  const closed = endpoints.filter(pod => listeners.has(pod.metadata.uid) && !isReachable(pod))
  const [[port], [pod]] = [ports, closed]
  const works = endpoints.some(isReachable)
  if (!port) return undefined
  const unseen = endpoints.find(({ metadata }) => !listeners.has(metadata.uid))
  if (unseen && isUsed(found))
    return {
      message: 'could not be checked',
      cause: `${unseen.spec.nodeName} does not show the ports of pod ${unseen.metadata.name}`,
      next: `Check that node: ${commandFor(lab, 'status')}`,
      isUnknown: true,
      isPending: history !== undefined && history.waitedSeconds < unknownSeconds,
    }
  if (!pod) return undefined
  const isNeeded = !works && isUsed(found)
  const age = now - Math.max(...closed.map(startOf))
  const isPending =
    history !== undefined &&
    (isNeeded
      ? age < history.startSeconds && closed.some(each => mayStillOpen(each, found, history))
      : history.hasChanged && age < replicaSeconds && closed.some(each => history.idleSeconds(each) < settleSeconds))
  const { open = [], local = [], ipv6Only = [], placeholder } = listeners.get(pod.metadata.uid) ?? {}
  const misbound = ports.find(each =>
    [...local, ...ipv6Only].includes(resolvePort(pod, each.targetPort ?? each.port) ?? 0),
  )
  const ofSilence = placeholder
    ? `${startInForeground} If the program has ended, its log may say why`
    : 'Its log may say why, such as a wrong address of a server that it needs'
  return {
    message: works ? 'has pods that do not listen' : 'leads to no listener',
    pod,
    cause: `it ${describeClosedPort(misbound ?? port, endpoints, listeners) ?? `selects pod ${pod.metadata.name}, which lacks its port`}`,
    next: misbound
      ? 'Let the program listen on 0.0.0.0.'
      : open.length > 0 && !works
        ? `Write \`targetPort: ${open[0]}\`, or let the program listen on the Service's targetPort.`
        : `${ofSilence}: ${commandFor(lab, 'logs', app)}`,
    severity: errorIf(isNeeded),
    isPending,
  }
}

/** How long a pod must be idle before it counts as started: with a sign of a mistake, and without one. */
const [quickSeconds, patientSeconds] = [15, 60]

/** If the run has changed nothing, the time before it counts too. */
const countSilence = ({ hasChanged }: History, idleSeconds: number, age: number): number =>
  hasChanged || idleSeconds < quickSeconds ? idleSeconds : age

/** A program that is starting may open other ports first, or its own on loopback, as MongoDB does. It is busy meanwhile. */
function mayStillOpen(pod: Pod, { observation, ports }: Case, history: History): boolean {
  const {
    open = [],
    local = [],
    ipv6Only = [],
    udp = [],
    placeholder,
  } = observation.listeners.get(pod.metadata.uid) ?? {}
  const targets = ports.flatMap(({ port, targetPort = port }) => resolvePort(pod, targetPort) ?? [])
  if (targets.length === 0) return false
  const declared = portsOf(pod).map(({ containerPort }) => containerPort)
  const idleSeconds = history.idleSeconds(pod)
  if (placeholder) return idleSeconds < settleSeconds
  if ([...local, ...ipv6Only].some(port => targets.includes(port))) return idleSeconds < quickSeconds
  const others = [...open, ...ipv6Only, ...udp.filter(port => targets.includes(port))]
  const age = observation.now - startOf(pod)
  // It may be waiting for a server.
  if (others.length === 0)
    return Math.min(countSilence(history, idleSeconds, age), history.quietSeconds(pod)) < 2 * patientSeconds
  const isTargetDeclared = targets.some(port => declared.includes(port))
  if (!isTargetDeclared && others.some(port => declared.includes(port))) return idleSeconds < quickSeconds
  // The open port may be a sidecar's, or one for metrics.
  const hasFurtherPorts = pod.spec.containers.length > 1 || others.some(port => declared.includes(port))
  return hasFurtherPorts || idleSeconds < (age < 2 * patientSeconds ? patientSeconds : quickSeconds)
}

/** A policy may be meant to block some of the workloads that have the address, so it must block all. */
function examinePolicies(found: Case): UnlocatedProblem | undefined {
  const { observation, declared, ports, endpoints } = found
  if (observation.policies.length === 0) return undefined
  const blocks = listClients(found).map(client => {
    const usesDns = !hasClusterIpOf(declared, client, observation.catalog)
    const ofDns = usesDns ? findBlockingDns(observation, client.object) : []
    const ways = endpoints.flatMap(pod => ports.map(port => findBlocking(observation, client.object, pod, port)))
    const policies = ways.every(way => way.length > 0) ? ways.flat() : []
    return { client, isDns: policies.length === 0, policies: policies.length > 0 ? policies : ofDns }
  })
  const [first] = blocks
  if (!first || blocks.some(({ policies }) => policies.length === 0)) return undefined
  const { client, isDns, policies } = first
  const [pod, port] = [endpoints[0] as Pod, ports[0]]
  return {
    message: `is blocked by ${showPolicies(policies)}`,
    cause: `${client.id} has its address, and ${isDns ? 'may not ask the cluster DNS' : 'no rule allows the connection'}`,
    next: isDns
      ? 'Add an egress rule for port 53, UDP and TCP.'
      : `Add a rule for the pods of ${client.id} and the port ${port && resolvePort(pod, port.targetPort ?? port.port)}.`,
  }
}

function examineIngress(declared: Declared, { services }: Observation): AppProblem | undefined {
  const { object, ref } = declared
  if (isOptedOut(object)) return undefined
  const withheld = findWithheldReason(object)
  if (withheld)
    return locate({ message: 'is not served', cause: withheld, next: 'Correct that, then run up again.' }, declared)
  const names = stringsAt(object, 'spec.defaultBackend.service.name', 'spec.rules.http.paths.backend.service.name')
  const named = services.filter(({ metadata }) => metadata.namespace === ref.namespace && names.includes(metadata.name))
  const isServed = (service: Service): boolean =>
    service.spec.type === 'ExternalName' || (service.spec.ports ?? []).some(port => isRouted(service, port, object))
  if (names.length === 0 || named.some(isServed)) return undefined
  const [service] = named
  const cause = service
    ? `${showRef(refOf(service))} lacks its port, and has ${service.spec.ports?.map(({ port }) => port).join(', ')}`
    : `there is no Service ${names[0]} in its namespace`
  return locate(
    { message: 'leads to no Service', cause, next: 'Correct the name and the port of its backend.' },
    declared,
  )
}
