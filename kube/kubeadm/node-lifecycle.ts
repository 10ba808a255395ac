import type { HostLoss } from '../../engine/report/events.ts'
import { present, type Resource } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import {
  type AnyObject,
  type KubeObject,
  type Node,
  type ObjectRef,
  type Pod,
  type PodDisruptionBudget,
  refOf,
} from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { nodeReadiness } from '../api/readiness.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { runsDatabase } from '../manifest/databases.ts'
import { fileNodeOf } from '../manifest/file-nodes.ts'
import { findEvictionLosses } from '../manifest/pod-data.ts'
import { deletePod } from '../manifest/pods-deleted.ts'
import { fieldAt } from '../manifest/read/parsed.ts'
import { matches } from '../manifest/selectors.ts'
import { showWorkload } from '../nodes/data.ts'
import { labLabel } from './config.ts'

/** Nodes that the lab has created and that its inventory no longer lists. Excludes nodes that others have joined. */
export async function listUndeclaredNodes(
  reader: ClusterReader,
  lab: string,
  hosts: readonly string[],
): Promise<readonly string[]> {
  const ours = await reader.list<Node>({ apiVersion: 'v1', kind: 'Node' }, { labelSelector: `${labLabel}=${lab}` })
  return ours.map(({ metadata }) => metadata.name).filter(name => !hosts.includes(name))
}

/**
 * Removes nodes that are not in the inventory: cordons, drains and deletes one after the other. Not used with
 * `--limit`, and only after the operator has confirmed it.
 */
export function nodesPruned(
  lab: string,
  hosts: readonly string[],
  drainLimitSeconds = 300,
): Resource<readonly string[], ClusterWriter> {
  return {
    kind: 'only-nodes',
    id: lab,
    probe: {
      of: 'api',
      target: cluster,
      read: async (reader: ClusterReader) => present(await listUndeclaredNodes(reader, lab, hosts)),
    },
    diff: current =>
      (current.is === 'present' ? current.state : []).map(node => ({ attribute: node, before: 'node', after: null })),
    async apply(on, current) {
      for (const node of current.is === 'present' ? current.state : []) await removeNode(on, node, drainLimitSeconds)
    },
  }
}

const mirrorAnnotation = 'kubernetes.io/config.mirror'

/** Drains a node and deletes it. */
export async function removeNode(api: ClusterWriter, name: string, limitSeconds: number): Promise<void> {
  const node = await drainNode(api, name, limitSeconds)
  if (node) await api.delete(refOf(node), node.metadata.uid)
}

/**
 * Cordons a node and evicts its pods as their PodDisruptionBudgets allow. A node that is not ready cannot terminate its
 * pods; the cluster removes them with the node. Returns the node, if there is one.
 */
export async function drainNode(api: ClusterWriter, name: string, limitSeconds = 300): Promise<Node | undefined> {
  const ref: ObjectRef = { apiVersion: 'v1', kind: 'Node', name }
  const node = await api.get<Node>(ref)
  if (!node) return undefined
  const pods = await listEvictablePods(api, name)
  await api.consent(await findEvictionLosses(api, pods))
  for (const workload of new Set(pods.filter(pod => fileNodeOf(pod) === name).map(showWorkload)))
    api.notify('info', `The pods of ${workload} wait while ${name} is drained, because it has their files`)
  await api.patch(ref, { spec: { unschedulable: true } })
  if (nodeReadiness(node).ready) await endDatabases(api, pods)
  await api.until(`pods to leave ${name}`, limitSeconds, async () => evictPods(api, (await api.get<Node>(ref)) ?? node))
  return node
}

/**
 * After an eviction, another node would start a second server on the same NFS folder while the first is still ending.
 * Only an eviction heeds a budget, so a pod that has one is left to that.
 */
async function endDatabases(api: ClusterWriter, pods: readonly Pod[]): Promise<void> {
  const servers = pods.filter(pod => !pod.metadata.deletionTimestamp && runsDatabase(pod as KubeObject as AnyObject))
  const budgets = servers.length > 0 ? await listBudgets(api) : []
  for (const pod of servers) if (!budgets.some(budget => isInBudget(pod, budget))) await deletePod(api, pod)
}

export const listBudgets = (reader: ClusterReader): Promise<readonly PodDisruptionBudget[]> =>
  reader.list<PodDisruptionBudget>({ apiVersion: 'policy/v1', kind: 'PodDisruptionBudget' })

export const isInBudget = ({ metadata }: Pod, budget: PodDisruptionBudget): boolean =>
  metadata.namespace === budget.metadata.namespace &&
  matches(fieldAt(budget, ['spec', 'selector']), metadata.labels ?? {})

/** What draining or resetting these nodes loses. */
export async function findDrainLosses(
  reader: ClusterReader,
  nodes: string | readonly string[],
): Promise<readonly HostLoss[]> {
  const pods = (await Promise.all([nodes].flat().map(node => listEvictablePods(reader, node)))).flat()
  return findEvictionLosses(reader, pods)
}

const listEvictablePods = async (reader: ClusterReader, node: string): Promise<readonly Pod[]> =>
  (await reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, { fieldSelector: `spec.nodeName=${node}` })).filter(
    isEvictable,
  )

/** One round: evicts each pod that is still there. */
async function evictPods(api: ClusterWriter, node: Node): Promise<true | string> {
  const remaining = await listEvictablePods(api, node.metadata.name)
  const alive = nodeReadiness(node).ready
  const reasons = await Promise.all(
    remaining.map(async ({ metadata: { namespace = '', name: pod, deletionTimestamp } }) => {
      if (deletionTimestamp !== undefined) return alive ? `${pod} is terminating` : undefined
      const isEvicted = await api.evict(namespace, pod)
      if (!isEvicted) return `${pod} is held by its PodDisruptionBudget`
      return alive ? `${pod} is terminating` : undefined
    }),
  )
  const blockers = reasons.filter(reason => reason !== undefined)
  return blockers.length === 0 || blockers.join('; ')
}

/** DaemonSets recreate their pods at once, and static pods belong to the node. */
export function isEvictable({ metadata, status }: Pod): boolean {
  if (metadata.annotations?.[mirrorAnnotation] !== undefined) return false
  if (status.phase === 'Succeeded' || status.phase === 'Failed') return false
  return !metadata.ownerReferences?.some(owner => owner.controller && owner.kind === 'DaemonSet')
}

/** Nodes that are not ready, with the reason; empty if all are. */
type UnreadyNodes = { readonly [node: string]: string }

/** Waits until these nodes are Ready, and reports why each one is not ready yet. */
export function nodesReady(names: readonly string[], limitSeconds = 600): Resource<UnreadyNodes, ClusterWriter> {
  async function findUnready(reader: ClusterReader): Promise<UnreadyNodes> {
    const nodes = new Map(
      (await reader.list<Node>({ apiVersion: 'v1', kind: 'Node' })).map(node => [node.metadata.name, node]),
    )
    const unready = names.flatMap(name => {
      const node = nodes.get(name)
      const { ready, why } = node ? nodeReadiness(node) : { ready: false, why: unregistered }
      return ready ? [] : [[name, why] as const]
    })
    return Object.fromEntries(unready)
  }
  return {
    kind: 'nodes-ready',
    id: names.join(', '),
    waits: true,
    probe: { of: 'api', target: cluster, read: async (reader: ClusterReader) => present(await findUnready(reader)) },
    // Unregistered nodes are skipped: the init that recreates a deleted Node also waits for that Node.
    diff: current =>
      names
        .filter(node => current.is === 'absent' || (current.state[node] ?? unregistered) !== unregistered)
        .map(node => ({
          attribute: node,
          before: 'not ready',
          after: 'ready',
        })),
    async apply(on) {
      await on.until(`nodes to be ready`, limitSeconds, async () => {
        const unready = Object.entries(await findUnready(on))
        return unready.length === 0 || unready.map(([name, why]) => `${name}: ${why}`).join('; ')
      })
    },
  }
}

const unregistered = 'the cluster has no node of this name'
