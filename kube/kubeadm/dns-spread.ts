/**
 * Keeps the pods of CoreDNS on more than one node. They prefer that, but both are scheduled while a new cluster has one
 * node, and Kubernetes never moves a running pod. So one of them is replaced, and the Deployment stays as it is.
 */
import { present, type Resource } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import { type Node, type Pod, refOf } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { isReady } from '../api/readiness.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { controlPlaneTaint } from '../nodes/labels.ts'
import { diagnosePods } from '../nodes/pods-ready.ts'
import { addons, linuxNodeSelector, podNetwork } from './addons.ts'

/** On a replacement that the scheduler put on the crowded node again: the nodes that it passed over. */
export const passedOverAnnotation = 'andamio.dev/passed-over'

export type DnsPlacement = {
  /** The node that has all replicas, unless a user has asked for that. */
  readonly crowdedNode: string | null
  /** The other nodes that a new pod may get, and that were not passed over. */
  readonly freeNodes: readonly string[]
  readonly passedOver: readonly string[]
  readonly readyNodes: readonly string[]
}

export function findDnsPlacement(pods: readonly Pod[], nodes: readonly Node[]): DnsPlacement {
  const replicas = pods.filter(isLive)
  const crowdedNode = findCrowdedNode(replicas)
  const passedOver = replicas.flatMap(({ metadata }) => metadata.annotations?.[passedOverAnnotation]?.split(',') ?? [])
  const ready = nodes.filter(isReady)
  const freeNodes = ready
    .filter(admitsDns)
    .map(nameOf)
    .filter(name => name !== crowdedNode && !passedOver.includes(name))
  return { crowdedNode, freeNodes, passedOver, readyNodes: ready.map(nameOf) }
}

const nameOf = ({ metadata }: Node): string => metadata.name

const isLive = ({ metadata, status }: Pod): boolean => !metadata.deletionTimestamp && status.phase !== 'Failed'

/** A rollout, or pods that all fail, may be an edit in progress or an exercise. */
function findCrowdedNode(replicas: readonly Pod[]): string | null {
  const isShared = (read: (pod: Pod) => unknown): boolean => new Set(replicas.map(read)).size === 1
  const isCrowded =
    replicas.length > 1 &&
    isShared(({ spec }) => spec.nodeName) &&
    isShared(({ metadata }) => metadata.labels?.['pod-template-hash']) &&
    replicas.some(isReady) &&
    replicas.every(isPlacedByDefault)
  return (isCrowded && replicas[0]?.spec.nodeName) || null
}

const isPlacedByDefault = ({ spec: { affinity, nodeSelector = {} } }: Pod): boolean =>
  Object.keys(affinity ?? {}).join() === 'podAntiAffinity' &&
  Object.keys(nodeSelector).every(label => label in linuxNodeSelector)

const admitsDns = ({ spec: { unschedulable, taints = [] } }: Node): boolean =>
  !unschedulable &&
  taints.every(({ key, effect }) => effect === 'PreferNoSchedule' || `taint ${key}:${effect}` === controlPlaneTaint)

const canSpread = ({ crowdedNode, freeNodes }: DnsPlacement): boolean => crowdedNode !== null && freeNodes.length > 0

const listPods = (reader: ClusterReader): Promise<readonly Pod[]> =>
  reader.list<Pod>(
    { apiVersion: 'v1', kind: 'Pod' },
    { namespace: addons.CoreDNS.workload.namespace, labelSelector: addons.CoreDNS.selector },
  )

async function readPlacement(reader: ClusterReader): Promise<DnsPlacement> {
  const [pods, nodes] = await Promise.all([listPods(reader), reader.list<Node>({ apiVersion: 'v1', kind: 'Node' })])
  return findDnsPlacement(pods, nodes)
}

/** What the earlier plays of a run do to the nodes, which a plan cannot read yet. */
export interface NodeChanges {
  /** The nodes that are Ready after them. */
  readonly expected: readonly string[]
  /** An upgrade drains each node. */
  readonly areDrained: boolean
}

export const dnsSpreadRef = { kind: 'dns-spread', id: 'CoreDNS' }

/** The other replica serves while the moved one starts, so `awaitMovedDnsPod` can come after the manifests. */
export function dnsSpread({ expected, areDrained }: NodeChanges): Resource<DnsPlacement, ClusterWriter> {
  const change = [{ attribute: 'on several nodes', before: false, after: true }]
  return {
    ...dnsSpreadRef,
    waits: true,
    probe: { of: 'api', target: cluster, read: async (reader: ClusterReader) => present(await readPlacement(reader)) },
    diff(current, will) {
      if (current.is === 'absent' || will.change(podNetwork) || areDrained) return expected.length > 1 ? change : []
      const { crowdedNode, readyNodes } = current.state
      const gainsNode = expected.some(node => !readyNodes.includes(node))
      return canSpread(current.state) || (crowdedNode !== null && gainsNode) ? change : []
    },
    isSettled: current => current.is === 'present' && !canSpread(current.state),
    warnings(current) {
      if (current.is === 'absent' || !current.state.crowdedNode || current.state.passedOver.length === 0) return []
      const { crowdedNode, passedOver } = current.state
      return [
        `Names do not resolve if ${crowdedNode} fails: it has all pods of CoreDNS, because the scheduler passed over ${passedOver.join(', ')}. Free some CPU there, then delete these pods.`,
      ]
    },
    apply: moveDnsPod,
  }
}

const limitSeconds = 300

/** Like `dnsSpread`, and waits until the moved pod is ready. */
export async function spreadDns(api: ClusterWriter): Promise<void> {
  if (!canSpread(await readPlacement(api))) return
  await moveDnsPod(api)
  await awaitMovedDnsPod(api)
}

/** Waits for the newest pod only: an older one may be on a node that is down. */
export function awaitMovedDnsPod(api: ClusterWriter): Promise<void> {
  const createdAt = ({ metadata }: Pod): number => Date.parse(metadata.creationTimestamp ?? '')
  return api.until('a pod of CoreDNS on another node', limitSeconds, async () => {
    const newest = (await listPods(api)).filter(isLive).sort((one, other) => createdAt(other) - createdAt(one))
    return (await diagnosePods(api, newest.slice(0, 1))).join() || true
  })
}

/** Replaces one pod of CoreDNS if they all share a node and another one is free. Returns once the new one has a node. */
async function moveDnsPod(api: ClusterWriter): Promise<void> {
  const placement = await readPlacement(api)
  if (!canSpread(placement)) return
  // The scheduler avoids the node of a pod that is still terminating.
  const isEnding = (pod: Pod): boolean =>
    Boolean(pod.metadata.deletionTimestamp) && placement.freeNodes.includes(pod.spec.nodeName ?? '')
  await api.until('the old pods of CoreDNS to end', limitSeconds, async () =>
    (await listPods(api)).some(isEnding) ? 'one is still terminating' : true,
  )

  const before = (await listPods(api)).filter(isLive)
  const replaced = before.find(pod => !isReady(pod)) ?? before[0]
  if (!replaced) return
  await api.delete(refOf(replaced), replaced.metadata.uid)
  const findReplacement = async (): Promise<Pod | undefined> =>
    (await listPods(api)).filter(isLive).find(pod => before.every(old => old.metadata.uid !== pod.metadata.uid))
  await api.until('a node for a pod of CoreDNS', limitSeconds, async () => {
    const pod = await findReplacement()
    return pod ? Boolean(pod.spec.nodeName) || (await diagnosePods(api, [pod])).join() : 'it does not exist yet'
  })

  const replacement = await findReplacement()
  if (replacement?.spec.nodeName !== placement.crowdedNode) return
  // Otherwise every run would replace a pod in vain.
  const passedOver = [...new Set([...placement.passedOver, ...placement.freeNodes])].join(',')
  await api.patch(refOf(replacement), { metadata: { annotations: { [passedOverAnnotation]: passedOver } } })
}
