import type { HostLoss } from '../../engine/report/events.ts'
import { type KubeObject, type Node, type ObjectRef, type Pod, refOf, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { podState } from '../api/readiness.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { drainNode, isEvictable, isInBudget, listBudgets } from '../kubeadm/node-lifecycle.ts'
import { fileNodeOf } from '../manifest/file-nodes.ts'
import { findEvictionLosses } from '../manifest/pod-data.ts'
import { controllerOf } from '../nodes/data.ts'

export interface DrainObstacles {
  /** One message for each object that blocks the drain. */
  readonly blocking: readonly string[]
  readonly losses: readonly HostLoss[]
}

const pods = { apiVersion: 'v1', kind: 'Pod' }

/**
 * Finds what blocks draining these nodes. A PodDisruptionBudget that only lacks a ready pod is ignored if `isResumed`:
 * the pod may be waiting for a node that the killed run has cordoned.
 */
export async function findDrainObstacles(
  api: ClusterReader,
  nodes: readonly string[],
  isResumed: boolean,
): Promise<DrainObstacles> {
  if (nodes.length === 0) return { blocking: [], losses: [] }
  const [all, budgets] = await Promise.all([api.list<Pod>(pods), listBudgets(api)])
  const evicted = all.filter(pod => nodes.includes(pod.spec.nodeName ?? '') && isEvictable(pod))
  const show = (kind: string, { metadata }: KubeObject): string => showRef({ ...metadata, kind })
  const blockingBudgets = budgets.flatMap(budget => {
    const { disruptionsAllowed = 0, desiredHealthy = 0, expectedPods = 0 } = budget.status ?? {}
    if (expectedPods === 0) return []
    const name = show('PodDisruptionBudget', budget)
    if (disruptionsAllowed === 0 && desiredHealthy >= expectedPods) return [`${name} never allows an eviction`]
    // No other node replaces these pods.
    const tiedTo = (node: string) => evicted.filter(pod => fileNodeOf(pod) === node && isInBudget(pod, budget))
    const node = nodes.find(node => tiedTo(node).length > expectedPods - desiredHealthy)
    if (node) return [`${name} does not allow the eviction of all pods that stay on ${node} with their files`]
    return disruptionsAllowed > 0 || isResumed ? [] : [`${name} allows no eviction until more of its pods are ready`]
  })
  const bare = evicted.filter(pod => !controllerOf(pod))
  return {
    blocking: [...blockingBudgets, ...bare.map(pod => `${show('Pod', pod)} has no controller that would recreate it`)],
    losses: await findEvictionLosses(api, evicted.filter(controllerOf)),
  }
}

/** Marks a node that the upgrade has cordoned, so that a resumed upgrade also uncordons it. */
const cordonAnnotation = 'andamio.dev/cordoned-for-upgrade'
const replaceTimeoutSeconds = 600

/**
 * Drains a node for `work`, uncordons it, and waits until the evicted pods have been replaced. If the drain fails, the
 * node is uncordoned.
 */
export async function whileDrained(api: ClusterWriter, host: string, work: () => Promise<void>): Promise<void> {
  const ref: ObjectRef = { apiVersion: 'v1', kind: 'Node', name: host }
  const node = await api.get<Node>(ref)
  if (!node) return work()
  const ownsCordon = !node.spec.unschedulable || node.metadata.annotations?.[cordonAnnotation] !== undefined
  const cordon = async (value: true | null): Promise<void> => {
    const annotations = { [cordonAnnotation]: value && 'true' }
    if (ownsCordon) await api.patch(refOf(node), { metadata: { annotations }, spec: { unschedulable: value } })
  }
  const before = await api.list<Pod>(pods)
  await cordon(true)
  await drainNode(api, host).catch(async error => {
    await cordon(null)
    throw error
  })
  await work()
  await cordon(null)
  await api.until(`the pods of ${host} to be replaced`, replaceTimeoutSeconds, async () => {
    const missing = findDegradedWorkloads(host, before, await api.list<Pod>(pods))
    return missing.length === 0 || missing.join('; ')
  })
}

/** A drain has the ReplicaSet of a database created again, so only its name stays. */
function ownerKeyOf(pod: Pod): string | undefined {
  const owner = controllerOf(pod)
  return owner && `${pod.metadata.namespace}/${owner.kind} ${owner.name}`
}

/** The controllers of pods on the host that have fewer ready pods than before, and at least one unready pod. */
export function findDegradedWorkloads(host: string, before: readonly Pod[], now: readonly Pod[]): readonly string[] {
  const owners = before.flatMap(pod => (pod.spec.nodeName === host && ownerKeyOf(pod)) || [])
  return [...new Set(owners)].flatMap(owner => {
    const ownedPods = (list: readonly Pod[]) =>
      list.filter(pod => ownerKeyOf(pod) === owner && pod.status.phase !== 'Failed')
    const countReady = (list: readonly Pod[]) => ownedPods(list).filter(pod => podState(pod).ready).length
    const [readyBefore, readyNow] = [countReady(before), countReady(now)]
    return readyNow < readyBefore && readyNow < ownedPods(now).length
      ? [`${owner.split('/')[1]}: ${readyNow} of ${readyBefore} pods are ready`]
      : []
  })
}
