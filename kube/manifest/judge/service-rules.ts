/**
 * An app fails if a Service that it needs leads to no listener, or if any Service selects a pod that listens only
 * elsewhere. It needs a Service that is exposed, whose address a workload has, or that is its only way in.
 */
import { errorIf, isError } from '../../../engine/errors.ts'
import { gatewayKindOf, isCustom, kindOf } from '../../api/kinds.ts'
import { type AnyObject, type Pod, refOf, type Service, showRef } from '../../api/objects.ts'
import { podReadiness } from '../../api/readiness.ts'
import type { Catalog, Declared } from '../catalog.ts'
import { findWithheldReason } from '../ingress-access.ts'
import { ownerLabel } from '../ownership.ts'
import type { Mapping } from '../read/parsed.ts'
import { podSpecOf, podTemplatePath, stringsAt, valuesAt } from '../references.ts'
import { matches, podLabelsOf, selects } from '../selectors.ts'
import {
  endpointsOf,
  hasSelector,
  listensOn,
  podsOf,
  type ServicePort,
  startInForeground,
  targetOf,
} from '../service-ports.ts'
import { isObserved, isOptedOut } from '../status.ts'
import { findAddress } from './clients.ts'
import { describeBlock, findBlocking, findBlockingDns } from './network-policies.ts'
import { patience } from './patience.ts'
import {
  describeClosedPort,
  describeEmptySelector,
  findMisbound,
  findOtherProtocol,
  hasOwnAddress,
  isRouted,
  isUndeclared,
  listDeclaredPorts,
  showMapping,
} from './ports.ts'
import { type AppProblem, locate, logsCommand, type UnlocatedProblem } from './problem.ts'
import { belongsTo, declaredBy, type Snapshot, servicesOf } from './snapshot.ts'
import { choosePatience, mayPass } from './timing.ts'
import { isScaledToZero } from './workload-rules.ts'

interface Case {
  readonly snapshot: Snapshot
  readonly declared: Declared
  readonly service: Service
  readonly ports: readonly ServicePort[]
  readonly endpoints: readonly Pod[]
}

/** The Services of a workload that fails by `known`, or is being rolled out, get no problem of their own. */
export function findServiceProblems(snapshot: Snapshot, known: readonly AppProblem[]): readonly AppProblem[] {
  const unsettled = [
    ...known.filter(isError).flatMap(({ declared }) => declared ?? []),
    ...(snapshot.history ? declaredBy(snapshot).filter(declared => isRollingOut(declared, snapshot)) : []),
  ]
  const ofServices = servicesOf(snapshot).flatMap(({ declared, service }) => {
    if (!hasSelector(service) || unsettled.some(({ object }) => selects(declared.object, object))) return []
    const endpoints = endpointsOf(service, snapshot.pods)
    const found: Case = { snapshot, declared, service, endpoints, ports: service.spec.ports ?? [] }
    const rules = endpoints.length === 0 ? [examineSelector] : [examinePorts, examinePolicies]
    const findings = rules.flatMap(examine => examine(found) ?? [])
    return findings.length === 0 || isMeantToBeIdle(declared, snapshot)
      ? []
      : findings.map(one => locate(one, declared))
  })
  const ingresses = declaredBy(snapshot).filter(({ ref }) => kindOf(ref) === 'Ingress')
  return [...ofServices, ...ingresses.flatMap(ingress => examineIngress(ingress, snapshot) ?? [])]
}

/** A rollout applies an app in stages, and reads only the workloads of one. */
function isRollingOut(declared: Declared, snapshot: Snapshot): boolean {
  const workload = snapshot.workloads.find(each => each.declared === declared)
  if (!workload) return podTemplatePath(declared.ref) !== undefined && mustServe(declared, snapshot)
  return Boolean(workload.outdated?.length) || (workload.live !== undefined && !isObserved(workload.live))
}

/** False for a workload that need not have a ready pod. */
export function mustServe(declared: Declared, { workloads }: Snapshot): boolean {
  const { live = declared.object } = workloads.find(each => each.declared === declared) ?? {}
  const [restartPolicy = 'Always'] = stringsAt(podSpecOf(declared.object), 'restartPolicy')
  return !isScaledToZero(live) && !isOptedOut(declared.object) && restartPolicy === 'Always'
}

const listWorkloads = ({ objects }: Catalog): readonly Declared[] => objects.filter(({ ref }) => podTemplatePath(ref))

/** Whether the Service, or each workload behind it, need not work. */
export function isMeantToBeIdle(declared: Declared, snapshot: Snapshot): boolean {
  const selected = listWorkloads(snapshot.catalog).filter(({ object }) => selects(declared.object, object))
  return isOptedOut(declared.object) || (selected.length > 0 && !selected.some(one => mustServe(one, snapshot)))
}

const listClients = ({ snapshot, service }: Case): readonly Declared[] =>
  listWorkloads(snapshot.catalog).filter(
    workload => !workload.bundle.numbered && mustServe(workload, snapshot) && findAddress(service, workload, snapshot),
  )

const isBehindRoute = (service: Service, { catalog }: Snapshot): boolean =>
  catalog.objects.some(({ object }) => service.spec.ports?.some(port => isRouted(service, port, object)))

const isCalled = (found: Case): boolean => isBehindRoute(found.service, found.snapshot) || listClients(found).length > 0

const isUsed = (found: Case): boolean => hasOwnAddress(found.service) || isCalled(found)

/** The app's other Services that have pods. Without any, this one is its way in, by `kubectl port-forward`. */
const listOthers = ({ snapshot, service }: Case): readonly Service[] =>
  servicesOf(snapshot).flatMap(({ service: other }) =>
    other !== service && podsOf(other, snapshot.pods).length > 0 ? other : [],
  )

/** Whether a program may create or label pods for this Service, as operators do, and Patroni for its leader. */
export function mayGetOtherPods({ bundle, ref }: Declared, { objects }: Catalog): boolean {
  const writesPods = (rule: unknown): boolean =>
    stringsAt(rule, 'resources').some(name => /^(pods|\*)$/.test(name)) &&
    stringsAt(rule, 'verbs').some(verb => /^(create|update|patch|\*)$/.test(verb))
  return objects
    .filter(other => !other.bundle.numbered && (other.bundle === bundle || other.ref.namespace === ref.namespace))
    .some(({ ref, object }) => (isCustom(ref) && !gatewayKindOf(ref)) || valuesAt(object, 'rules').some(writesPods))
}

function examineSelector(found: Case): UnlocatedProblem {
  const { snapshot, declared, service } = found
  const { catalog, pods, history } = snapshot
  const unready = podsOf(service, pods).filter(({ status }) => status.phase !== 'Succeeded')
  const [pod] = unready
  if (pod) {
    const isNeeded = isUsed(found)
    return {
      message: 'has no ready endpoint',
      pod,
      cause: `pod ${pod.metadata.name}: ${podReadiness(pod).why}`,
      next: `Read its log: ${logsCommand(snapshot)}`,
      severity: errorIf(isNeeded),
      isPending: isNeeded && mayPass(snapshot, unready, { atMostSeconds: history?.limitSeconds }),
    }
  }
  const meant = findMeantWorkload(found)
  const others = listOthers(found)
  const isLeftOver = !meant && others.some(other => hasOwnAddress(other) || isBehindRoute(other, snapshot))
  const isNeeded = isCalled(found) || (hasOwnAddress(service) && !isLeftOver) || (meant && others.length === 0)
  const seconds = mayGetOtherPods(declared, catalog) ? patience.silent : 0
  return {
    message: 'has no endpoints',
    path: ['spec', 'selector'],
    cause: describeEmptySelector(service),
    next: adviseOnSelector(declared, { matchLabels: service.spec.selector ?? {} }, catalog, meant),
    severity: errorIf(Boolean(isNeeded)),
    isHint: meant !== undefined,
    isPending: Boolean(isNeeded) && mayPass(snapshot, [], { seconds }),
  }
}

const stem = (name: string): string => name.replace(/-(service|svc|deployment|deploy)$/, '')

const isNamesake = (one: Declared, other: Declared): boolean => stem(one.ref.name) === stem(other.ref.name)

const portsDeclaredBy = ({ object }: Declared): readonly unknown[] =>
  listDeclaredPorts({ spec: podSpecOf(object) } as unknown as Pod)

/** A workload that no Service selects, with a name like the Service's, or else with its target, or else with any port. */
function findMeantWorkload({ snapshot, declared, ports }: Case): Declared | undefined {
  const own = declaredBy(snapshot).filter(({ ref }) => podTemplatePath(ref))
  const hasTarget = (workload: Declared) =>
    ports.some(({ port, targetPort = port }) => portsDeclaredBy(workload).includes(targetPort))
  return [
    ...own.filter(workload => isNamesake(workload, declared)),
    ...own.filter(hasTarget),
    ...own.filter(workload => portsDeclaredBy(workload).length > 0),
  ].find(
    workload =>
      mustServe(workload, snapshot) &&
      !snapshot.services.some(other => selects(other as unknown as AnyObject, workload.object)),
  )
}

/** For a selector that matches no pod in its namespace. */
export function adviseOnSelector(declared: Declared, selector: Mapping, catalog: Catalog, meant?: Declared): string {
  const elsewhere = listWorkloads(catalog).find(
    ({ bundle, ref, object }) =>
      bundle === declared.bundle && ref.namespace !== declared.ref.namespace && matches(selector, podLabelsOf(object)),
  )
  if (elsewhere) return `For the pods of ${elsewhere.id}, write \`namespace: ${elsewhere.ref.namespace}\`.`
  return meant
    ? adviseToSelect(meant, selector.matchLabels as Mapping)
    : `Select the labels of a pod template, or remove the ${declared.ref.kind}.`
}

function adviseToSelect({ id, ref, object }: Declared, selected: Mapping = {}): string {
  const show = (labels: Mapping) =>
    `{ ${Object.entries(labels)
      .map(pair => pair.join(': '))
      .join(', ')} }`
  const { [ownerLabel]: _, ...labels } = podLabelsOf(object)
  if (Object.keys(labels).length > 0) return `For the pods of ${id}, select \`${show(labels)}\`.`
  const metadata = ref.kind === 'Pod' ? 'its `metadata`' : 'the `metadata` of its pod template'
  return `${id} has no labels: add \`labels: ${show(selected)}\` to ${metadata}.`
}

function examinePorts(found: Case): UnlocatedProblem | undefined {
  const { snapshot, service, ports, endpoints } = found
  const { listeners, history } = snapshot
  const isHeadless = service.spec.clusterIP === 'None'
  const openPortsOf = (pod: Pod) => listeners.get(pod.metadata.uid)?.open
  // Clients of a headless Service connect to any port of its pods.
  const isClosed = (pod: Pod): boolean =>
    ports.every(port => listensOn(pod, port, listeners) === false) && (!isHeadless || openPortsOf(pod)?.length === 0)
  // A pod without a port of the target's name gets no requests.
  const receivers = endpoints.filter(pod => ports.some(port => targetOf(pod, port) !== undefined))
  const isMisnamed = receivers.length === 0
  const closed = (isMisnamed ? endpoints : receivers).filter(isClosed)
  const isListening = (pod: Pod): boolean =>
    Boolean(openPortsOf(pod)?.length || findMisbound(ports, pod, listeners) || findOtherProtocol(ports, pod, listeners))
  const pod = closed.find(isListening) ?? closed[0]
  const port = pod && (ports.find(each => findMisbound([each], pod, listeners)) ?? ports[0])
  if (!pod || !port) return examineDeclaredPorts(found)

  const isDead = isMisnamed || closed.length === receivers.length
  const isNeeded = isDead && (isUsed(found) || (isMisnamed && listOthers(found).length === 0))
  const listensElsewhere = !isMisnamed && isListening(pod) && !findMisbound(ports, pod, listeners)
  const fails = isNeeded || isListening(pod)
  const seconds = isMisnamed ? 0 : choosePatience(pod, ports, snapshot)
  const fault = { seconds, idleSeconds: seconds, atMostSeconds: isDead ? history?.limitSeconds : patience.silent }
  const doubt = { seconds: 0, idleSeconds: patience.settle, atMostSeconds: patience.long }
  return {
    message: isDead ? 'leads to no listener' : 'has pods that do not listen',
    path: ['spec', 'ports', ports.indexOf(port), 'targetPort'],
    pod,
    cause: `it ${describeClosedPort(port, endpoints, listeners) ?? `selects pod ${pod.metadata.name}, which lacks its port`}`,
    next: adviseOnPort(
      found,
      pod,
      receivers.find(other => !isClosed(other)),
    ),
    severity: errorIf(fails),
    yieldsToTest: fails && (!isNeeded || listensElsewhere),
    isNeeded,
    isHint: isDead,
    isPending: !isMisnamed && mayPass(snapshot, closed, fails ? { ...fault, isCurable: true } : doubt),
  }
}

/** Without a pod that is known to refuse requests, the ports that the pods declare are only a hint. */
function examineDeclaredPorts(found: Case): UnlocatedProblem | undefined {
  const { snapshot, declared, service, ports, endpoints } = found
  const misnamed = ports.find(port => endpoints.every(pod => targetOf(pod, port) === undefined))
  const isUnseen = service.spec.clusterIP !== 'None' && !endpoints.some(pod => snapshot.listeners.has(pod.metadata.uid))
  const port = misnamed ?? (isUnseen && ports.every(each => isUndeclared(each, endpoints)) ? ports[0] : undefined)
  const pod = endpoints.find(({ metadata }) => stem(metadata.name) === stem(declared.ref.name)) ?? endpoints[0]
  if (!port || !pod) return undefined
  return {
    message: `${showMapping(port)}, which its pods do not declare`,
    path: ['spec', 'ports', ports.indexOf(port), 'targetPort'],
    next: adviseOnPort(found, pod),
    severity: 'warning',
  }
}

/** `pod` does not listen on the Service's ports, or may not; `working` does. */
function adviseOnPort({ snapshot, declared, service, ports }: Case, pod: Pod, working?: Pod): string {
  const { open, placeholder } = snapshot.listeners.get(pod.metadata.uid) ?? {}
  if (findMisbound(ports, pod, snapshot.listeners)) return 'Let the program listen on 0.0.0.0.'
  const protocol = findOtherProtocol(ports, pod, snapshot.listeners)
  if (protocol) return `Write \`protocol: ${protocol}\` for that port.`
  const isMeant = (workload: Declared): boolean =>
    working
      ? belongsTo(working, workload.object)
      : isNamesake(workload, declared) && portsDeclaredBy(workload).includes(ports[0]?.targetPort ?? ports[0]?.port)
  const meant = declaredBy(snapshot).find(
    one => podTemplatePath(one.ref) && isMeant(one) && !belongsTo(pod, one.object),
  )
  if (meant) return `It selects pod ${pod.metadata.name}. ${adviseToSelect(meant, service.spec.selector)}`
  if (!open)
    return `Write \`targetPort: ${listDeclaredPorts(pod)[0] ?? 'NUMBER'}\`, or add the port to the container's \`ports\` if it listens there.`
  if (open.length > 0 && !working)
    return `Write \`targetPort: ${open[0]}\`, or let the program listen on the Service's targetPort.`
  return placeholder
    ? `${startInForeground} If the program has ended, its log may say why: ${logsCommand(snapshot)}`
    : `Its log may say why, such as a wrong address of a server that it needs: ${logsCommand(snapshot)}`
}

/** A policy may be meant to block some of the workloads that have the address, so it must block all. */
function examinePolicies(found: Case): UnlocatedProblem | undefined {
  const { snapshot, service, ports, endpoints } = found
  const [pod] = endpoints
  const [port] = ports
  if (snapshot.policies.length === 0 || !pod || !port) return undefined
  const blocks = listClients(found).map((client): UnlocatedProblem | undefined => {
    const ways = endpoints.flatMap(pod => ports.map(port => findBlocking(snapshot, client.object, pod, port)))
    if (ways.every(policies => policies.length > 0))
      return {
        ...describeBlock(ways.flat(), `Add a rule for the pods of ${client.id} and the port ${targetOf(pod, port)}`),
        cause: `${client.id} has its address, and no rule allows the connection`,
      }
    const ofDns = findAddress(service, client, snapshot) === 'name' ? findBlockingDns(snapshot, client.object) : []
    if (ofDns.length === 0) return undefined
    return {
      ...describeBlock(ofDns, 'Add an egress rule for port 53, UDP and TCP'),
      cause: `${client.id} has its address, and may not ask the cluster DNS`,
    }
  })
  return blocks.every(Boolean) ? blocks[0] : undefined
}

function examineIngress(declared: Declared, { services }: Snapshot): AppProblem | undefined {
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
