/** Where the scheduler can put pods: by the nodes' names, labels and taints, and by the pods' requests. */

import { errorIf } from '../../../engine/errors.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import { type AnyObject, refOf, showRef } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import type { Catalog, Declared } from '../../../kube/manifest/catalog.ts'
import { parseQuantity } from '../../../kube/manifest/quantity.ts'
import { fieldAt, type Mapping } from '../../../kube/manifest/read/parsed.ts'
import {
  containerFields,
  fieldsAt,
  minReplicasOf,
  podFields,
  podSpecOf,
  scaleTargetOf,
  stringsAt,
  valuesAt,
} from '../../../kube/manifest/references.ts'
import { hostnameLabel, mappingAt, matches, podLabelsOf, showSelector } from '../../../kube/manifest/selectors.ts'
import { isAwaited } from '../../../kube/manifest/status.ts'
import type { Finding } from './finding.ts'

export interface PlannedNode {
  readonly name: string
  readonly labels: Mapping
  /** As in a Node's spec. */
  readonly taints: readonly unknown[]
}

const required = 'requiredDuringSchedulingIgnoredDuringExecution'
const affinityTerms = `affinity.nodeAffinity.${required}.nodeSelectorTerms`

const listNodes = (reader: ClusterReader) => reader.list({ apiVersion: 'v1', kind: 'Node' })

export const readNodes = async (reader: ClusterReader): Promise<readonly PlannedNode[]> =>
  (await listNodes(reader)).map(({ metadata: { name, labels = {} }, spec }) => ({
    name,
    labels,
    taints: valuesAt(spec, 'taints'),
  }))

export const matchesTerms = (terms: readonly unknown[], { name, labels }: PlannedNode): boolean =>
  terms.length === 0 ||
  terms.some(
    term =>
      matches(term, labels) && matches({ matchExpressions: valuesAt(term, 'matchFields') }, { 'metadata.name': name }),
  )

function tolerates(pod: unknown, taint: unknown): boolean {
  if (fieldAt(taint, ['effect']) === 'PreferNoSchedule') return true
  return valuesAt(pod, 'tolerations').some(toleration => {
    const isSame = (field: string) => (fieldAt(toleration, [field]) ?? '') === (fieldAt(taint, [field]) ?? '')
    const covers = (field: string) => !fieldAt(toleration, [field]) || isSame(field)
    return covers('key') && covers('effect') && (fieldAt(toleration, ['operator']) === 'Exists' || isSame('value'))
  })
}

/** The nodes on which a workload's pods may run. */
export function selectNodes<N extends PlannedNode>(workload: AnyObject, nodes: readonly N[]): readonly N[] {
  const pod = podSpecOf(workload)
  const [nodeName] = stringsAt(pod, 'nodeName')
  const [selector, terms] = [{ matchLabels: mappingAt(pod, 'nodeSelector') }, valuesAt(pod, affinityTerms)]
  return nodes.filter(
    node =>
      (nodeName ? node.name === nodeName : node.taints.every(taint => tolerates(pod, taint))) &&
      matches(selector, node.labels) &&
      matchesTerms(terms, node),
  )
}

export const replicasOf = (workload: AnyObject): number => Number(fieldAt(workload, ['spec', 'replicas']) ?? 1)

/** False for a workload that is scaled to zero or suspended, and for any other kind. */
export const startsPods = (object: AnyObject): boolean =>
  podSpecOf(object) !== undefined && replicasOf(object) > 0 && !fieldAt(object, ['spec', 'suspend'])

/** Whether the verdict fails if its pods do not start. It does not wait for a CronJob, or a workload that opts out. */
export const mustStart = (object: AnyObject): boolean => startsPods(object) && isAwaited(object)

/** Workloads that cannot be scheduled, whatever the size of the nodes. */
export function findUnschedulable(
  catalog: Catalog,
  objects: readonly Declared[],
  nodes: readonly PlannedNode[],
): readonly Finding[] {
  const daemons = catalog.ofKind('DaemonSet')
  return objects.flatMap(declared => {
    const { object } = declared
    if (!startsPods(object)) return []
    const eligible = selectNodes(object, nodes)
    // A DaemonSet may be meant for nodes that only other clusters have.
    if (eligible.length === 0) return object.kind === 'DaemonSet' ? [] : describeNoNode(declared, nodes)
    return [...findPlacementConflicts(declared, eligible, daemons), ...findDeviceRequests(declared, daemons)]
  })
}

function describeNoNode(declared: Declared, nodes: readonly PlannedNode[]): Finding {
  const pod = podFields(declared.object)
  const [nodeNameField] = fieldsAt(pod, 'nodeName')
  const selectors = [
    ...fieldsAt(pod, 'nodeSelector').map(({ value, path }) => ({ value: { matchLabels: value }, path })),
    ...fieldsAt(pod, affinityTerms),
  ]
  const selector = selectors.map(({ value }) => showSelector(value)).join('; ')
  const labels = [
    ...Object.entries(mappingAt(pod[0]?.value, 'nodeSelector')),
    ...valuesAt(fieldsAt(pod, affinityTerms)[0]?.value, 'matchExpressions')
      .filter(requirement => /^(In|Exists)$/.test(stringsAt(requirement, 'operator').join()))
      .map(requirement => stringsAt(requirement, 'key', 'values')),
  ].map(([key, value = 'true']) => `${key}: "${value}"`)
  const [tainted] = selectNodes(
    declared.object,
    nodes.map(node => ({ ...node, taints: [], keys: stringsAt(node, 'taints.key') })),
  )
  const refuse = (reason: string, next: string): Finding => ({
    declared,
    path: (nodeNameField ?? selectors[0])?.path ?? [],
    message: `${declared.id} cannot be scheduled: ${reason}`,
    next,
    severity: errorIf(mustStart(declared.object)),
    isResolved: async reader => selectNodes(declared.object, await readNodes(reader)).length > 0,
  })
  if (tainted)
    return refuse(
      `it does not tolerate the taints of ${tainted.name}`,
      `Add \`tolerations: [${tainted.keys.map(key => `{ key: ${key}, operator: Exists }`).join(', ')}]\` to the pod.`,
    )
  if (nodeNameField || selector.includes(hostnameLabel))
    return refuse(
      `no node has ${nodeNameField ? `the name ${nodeNameField.value}` : selector}`,
      `Remove this constraint, or use one of: ${nodes.map(({ name }) => name).join(', ')}.`,
    )
  return refuse(
    `no node has ${selector}`,
    `Give a worker the label in the inventory: \`vars: { kubelet: { labels: { ${labels.join(', ') || 'KEY: VALUE'} } } }\``,
  )
}

const hostPortsOf = (workload: AnyObject) =>
  fieldsAt(containerFields(workload), 'ports').flatMap(({ value, path }) => {
    const port = fieldAt(value, [fieldAt(podSpecOf(workload), ['hostNetwork']) ? 'containerPort' : 'hostPort'])
    return port ? { port: `${port}/${fieldAt(value, ['protocol']) ?? 'TCP'}`, path } : []
  })

/** A host port, or an anti-affinity to itself, allows one pod on each node. */
function findPlacementConflicts(
  declared: Declared,
  nodes: readonly PlannedNode[],
  daemons: readonly Declared[],
): readonly Finding[] {
  const { object } = declared
  const ports = hostPortsOf(object)
  for (const { port, path } of ports) {
    const holder = daemons.find(
      other =>
        other !== declared &&
        hostPortsOf(other.object).some(held => held.port === port) &&
        selectNodes(other.object, nodes).length === nodes.length,
    )
    if (!holder) continue
    const message = `${declared.id} cannot be scheduled: ${holder.id} already uses host port ${port} on every eligible node`
    const next = 'Choose another port, or use a Service in place of `hostPort`.'
    return [{ declared, path, message, next, severity: errorIf(mustStart(object)) }]
  }
  const antiAffinities = fieldsAt(podFields(object), `affinity.podAntiAffinity.${required}`).filter(({ value }) => {
    const selector = fieldAt(value, ['labelSelector'])
    return fieldAt(value, ['topologyKey']) === hostnameLabel && selector && matches(selector, podLabelsOf(object))
  })
  const [reason] = [...ports, ...antiAffinities]
  if (!reason || replicasOf(object) <= nodes.length) return []
  const message = `${declared.id} needs a node for each of its ${replicasOf(object)} pods, and can run on ${nodes.length}`
  const next = `Add workers, or write \`replicas: ${nodes.length}\`.`
  return [{ declared, path: reason.path, message, next, severity: errorIf(mustStart(object)) }]
}

const isDevicePlugin = ({ object }: Declared): boolean =>
  stringsAt(podSpecOf(object), 'volumes.hostPath.path').some(path => path.includes('/device-plugins'))

/** Extended resources such as `nvidia.com/gpu`. */
const findDeviceRequests = (declared: Declared, daemons: readonly Declared[]): readonly Finding[] =>
  fieldsAt(containerFields(declared.object), 'resources.limits').flatMap(({ value, path }) =>
    Object.entries(value ?? {})
      .filter(([name, amount]) => name.includes('/') && parseQuantity(amount) > 0)
      .map(([name]) => ({
        declared,
        path: [...path, name],
        message: `${declared.id} requests ${name}, which a node offers only with the device and its plugin`,
        next: 'Remove this line, unless a worker has both.',
        severity: errorIf(mustStart(declared.object) && !daemons.some(isDevicePlugin)),
        isResolved: async (reader: ClusterReader) =>
          (await listNodes(reader)).some(node => name in mappingAt(node, 'status.allocatable')),
      })),
  )

/** Bytes and millicores. */
export type Amounts = Readonly<Record<'memory' | 'cpu', number>>

export interface SizedNode extends PlannedNode {
  readonly free: Amounts
}

/** The pods of one workload. */
export interface Demand {
  readonly workload: AnyObject
  readonly requests: Amounts
  /** The minimum number of pods that must run. */
  readonly replicas: number
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0)

/** As the scheduler counts: a request defaults to the limit; an init container runs alone unless it is a sidecar. */
function requestOf(pod: unknown, resource: keyof Amounts): number {
  const read = (holder: unknown, bound: string) => fieldAt(holder, ['resources', bound, resource])
  const amountOf = (container: unknown) => parseQuantity(read(container, 'requests') ?? read(container, 'limits')) || 0
  const initContainers = valuesAt(pod, 'initContainers')
  const running = [
    ...valuesAt(pod, 'containers'),
    ...initContainers.filter(init => fieldAt(init, ['restartPolicy']) === 'Always'),
  ]
  return parseQuantity(read(pod, 'requests')) || Math.max(sum(running.map(amountOf)), ...initContainers.map(amountOf))
}

/** The resource requests of the workloads that `up` waits for. */
export function listDemands(objects: readonly AnyObject[]): readonly Demand[] {
  const autoscalers = new Map(objects.map(object => [scaleTargetOf(object), object]))
  return objects.flatMap(workload => {
    const pod = podSpecOf(workload)
    if (!startsPods(workload) || !isAwaited(workload)) return []
    const requests = { memory: requestOf(pod, 'memory'), cpu: Math.round(requestOf(pod, 'cpu') * 1000) }
    const autoscaler = autoscalers.get(showRef(refOf(workload)))
    const replicas = autoscaler ? minReplicasOf(autoscaler) : replicasOf(workload)
    return requests.memory + requests.cpu > 0 ? { workload, requests, replicas } : []
  })
}

/** Whether an update starts a new pod before it may end an old one. Kubernetes rounds `maxUnavailable` down. */
function needsExtraPod({ workload, replicas }: Demand): boolean {
  const [strategy] = valuesAt(workload, 'spec.strategy')
  if (kindOf(workload) !== 'Deployment' || fieldAt(strategy, ['type']) === 'Recreate') return false
  const countOf = (field: string): number => {
    const [, number, percent] = /^(\d+)(%?)$/.exec(String(fieldAt(strategy, ['rollingUpdate', field]) ?? '25%')) ?? []
    return Number(number) * (percent ? replicas / 100 : 1)
  }
  return countOf('maxSurge') > 0 && countOf('maxUnavailable') < 1
}

/** A Deployment whose rolling update has no capacity for its extra pod. Only the largest in each resource is tried. */
export function findBlockedUpdate(
  demands: readonly Demand[],
  nodes: readonly SizedNode[],
  resources: Resources,
  strategy: 'any' | 'spread',
): Demand | undefined {
  const surging = demands.filter(needsExtraPod)
  return resources
    .flatMap(name => surging.toSorted((one, other) => other.requests[name] - one.requests[name]).slice(0, 1))
    .find(updated => {
      const demandsDuringUpdate = demands.map(each =>
        each === updated ? { ...each, replicas: each.replicas + 1 } : each,
      )
      return findUnplaced(demandsDuringUpdate, nodes, resources, strategy).length > 0
    })
}

/** A node while pods are placed on it. */
type Bin = PlannedNode & { readonly free: Record<keyof Amounts, number> }
type Pod = Demand & { readonly bins: readonly Bin[] }
export type Resources = readonly (keyof Amounts)[]

const countFitting = ({ requests }: Pod, { free }: Bin, resources: Resources): number =>
  Math.min(
    ...resources.map(name =>
      requests[name] > 0 ? Math.max(0, Math.floor(free[name] / requests[name])) : Number.POSITIVE_INFINITY,
    ),
  )

function allocate({ requests }: Pod, { free }: Bin, count: 1 | -1): void {
  free.memory -= count * requests.memory
  free.cpu -= count * requests.cpu
}

/** Kubernetes' limit for a cluster of ten nodes. With more pods, only the sum of their requests is checked. */
const maxPods = 1100
const maxAttempts = 5000

/**
 * Returns the workloads that do not fit; none if all do.
 * - `any`: they fit if any placement exists, or if the search for one gives up. So a shortage is certain.
 * - `spread`: small pods come first, each on the emptiest node, which is the scheduler's worst case.
 */
export function findUnplaced(
  demands: readonly Demand[],
  nodes: readonly SizedNode[],
  resources: Resources,
  strategy: 'any' | 'spread',
): readonly Demand[] {
  const [primaryResource = 'memory'] = resources
  const all: readonly Bin[] = nodes.map(node => ({ ...node, free: { ...node.free } }))
  const groups = demands
    .map((demand): Pod => ({ ...demand, bins: selectNodes(demand.workload, all) }))
    .filter(({ bins, requests }) => bins.length > 0 && resources.some(name => requests[name] > 0))
    .sort((one, other) => other.requests[primaryResource] - one.requests[primaryResource])
  const isDaemon = ({ workload }: Pod) => kindOf(workload) === 'DaemonSet'
  for (const daemon of groups.filter(isDaemon)) {
    if (daemon.bins.some(bin => countFitting(daemon, bin, resources) < 1)) return [daemon]
    for (const bin of daemon.bins) allocate(daemon, bin, 1)
  }
  const others = groups.filter(group => !isDaemon(group))
  const tooLarge = others.filter(
    group => sum(group.bins.map(bin => countFitting(group, bin, resources))) < group.replicas,
  )
  if (tooLarge.length > 0) return tooLarge

  // Pods that run to completion free their resources again.
  const longRunning = others.filter(
    ({ workload }) => (fieldAt(podSpecOf(workload), ['restartPolicy']) ?? 'Always') === 'Always',
  )
  const usable = all.filter(bin => longRunning.some(({ bins }) => bins.includes(bin)))
  const exceeds = (name: keyof Amounts) =>
    sum(longRunning.map(({ requests, replicas }) => requests[name] * replicas)) >
    sum(usable.map(({ free }) => Math.max(0, free[name])))
  if (resources.some(exceeds)) return longRunning
  if (sum(longRunning.map(({ replicas }) => replicas)) > maxPods) return []
  const pods = longRunning.flatMap(group => Array.from({ length: group.replicas }, () => group))
  return (strategy === 'any' ? canPack(pods, usable, resources) : canSpread(pods.toReversed(), resources))
    ? []
    : longRunning
}

/** Backtracks over pods, largest first. Nodes that accept the same pods and have equal capacity are interchangeable. */
function canPack(pods: readonly Pod[], bins: readonly Bin[], resources: Resources): boolean {
  const accepted = bins.map(bin => pods.map(pod => Number(pod.bins.includes(bin))).join(''))
  const classes = accepted.map(pattern => accepted.indexOf(pattern))
  const describeState = () =>
    bins.map(({ free }, index) => [classes[index], ...resources.map(name => free[name])].join()).sort()
  const failed = new Set<string>()
  function place(index: number): boolean {
    const pod = pods[index]
    if (!pod || failed.size > maxAttempts) return true
    const state = `${index} ${describeState()}`
    if (failed.has(state)) return false
    for (const bin of pod.bins.filter(each => countFitting(pod, each, resources) > 0)) {
      allocate(pod, bin, 1)
      if (place(index + 1)) return true
      allocate(pod, bin, -1)
    }
    failed.add(state)
    return false
  }
  return place(0)
}

function canSpread(pods: readonly Pod[], resources: Resources): boolean {
  const [primaryResource = 'memory'] = resources
  for (const pod of pods) {
    const fitting = pod.bins.filter(bin => countFitting(pod, bin, resources) > 0)
    if (fitting.length === 0) return false
    const emptiest = fitting.reduce((best, bin) =>
      bin.free[primaryResource] > best.free[primaryResource] ? bin : best,
    )
    allocate(pod, emptiest, 1)
  }
  return true
}
