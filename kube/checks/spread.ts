import type { Node, Pod } from '../api/objects.ts'
import { nodeReadiness, podState } from '../api/readiness.ts'
import { emptyDirsOf } from '../manifest/empty-dirs.ts'
import { stringsAt } from '../manifest/references.ts'

/** A pod that shares its node with another of its ReplicaSet, although it prefers a node of its own and one is free. */
export interface CrowdedPod {
  readonly pod: Pod
  readonly freeNode: string
}

/**
 * Kubernetes does not move pods back to a node that has returned. Returns at most one pod per ReplicaSet, and skips
 * those whose pods are tied to some nodes, or would lose an emptyDir.
 */
export function findCrowdedPods(pods: readonly Pod[], nodes: readonly Node[]): readonly CrowdedPod[] {
  const schedulable = nodes.filter(
    node => nodeReadiness(node).ready && !node.spec.unschedulable && !node.spec.taints?.length,
  )
  const ownerOf = ({ metadata }: Pod) => metadata.ownerReferences?.find(({ kind }) => kind === 'ReplicaSet')?.uid
  const spreading = pods.filter(pod => ownerOf(pod) && prefersOwnNode(pod) && !pod.metadata.deletionTimestamp)
  return [...new Set(spreading.map(ownerOf))].flatMap(owner => {
    const replicas = spreading.filter(pod => ownerOf(pod) === owner)
    const used = replicas.map(({ spec }) => spec.nodeName)
    const pod = replicas.find(({ spec }, index) => used.indexOf(spec.nodeName) < index)
    const freeNode = schedulable.find(({ metadata }) => !used.includes(metadata.name))?.metadata.name
    return pod && freeNode && replicas.every(replica => podState(replica).ready) ? [{ pod, freeNode }] : []
  })
}

function prefersOwnNode(pod: Pod): boolean {
  const { nodeSelector, affinity } = pod.spec as { nodeSelector?: object; affinity?: { nodeAffinity?: object } }
  if (nodeSelector || affinity?.nodeAffinity || emptyDirsOf(pod).length > 0) return false
  return stringsAt(pod, 'spec.topologySpreadConstraints.topologyKey').includes('kubernetes.io/hostname')
}

export const describeCrowding = ({ pod: { metadata, spec }, freeNode }: CrowdedPod): string =>
  `Pod ${metadata.namespace}/${metadata.name} shares ${spec.nodeName} with another replica, while ${freeNode} has none`
