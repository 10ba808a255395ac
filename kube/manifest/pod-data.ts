/** What is lost when running pods end: the one count for restarts, drains, upgrades and stopped nodes. */
import type { HostLoss } from '../../engine/report/events.ts'
import { cluster } from '../api/cluster.ts'
import {
  type AnyObject,
  type KubeObject,
  type Node,
  type PersistentVolume,
  type Pod,
  refOf,
  showRef,
} from '../api/objects.ts'
import { type ClusterReader, listWorkloads } from '../api/reader.ts'
import { controllerOf, isMountedBy, showWorkload, volumeKind } from '../nodes/data.ts'
import { isSchedulable } from '../nodes/labels.ts'
import { dataEmptyDirsOf, emptyDirsOf } from './empty-dirs.ts'
import { hasOwnPlacement, mayUseHostPath } from './file-nodes.ts'
import { findTerminatingClaimLosses } from './losses.ts'
import { mountsOf } from './mounts.ts'

const lossOf = (what: string, detail: string): HostLoss => ({ host: cluster.name, what, detail, consent: 'yes' })

const asObject = (pod: KubeObject): AnyObject => pod as AnyObject

/** By the name that `showWorkload` gives their pods. */
type Workloads = ReadonlyMap<string, AnyObject>

async function readWorkloads(reader: ClusterReader, pods: readonly Pod[]): Promise<Workloads> {
  const hasFiles = pods.some(pod => mayUseHostPath(asObject(pod)) || emptyDirsOf(pod).length > 0)
  return new Map((hasFiles ? await listWorkloads(reader) : []).map(one => [showRef(refOf(one)), one]))
}

/** For pods that are replaced in the same cluster, by their controller or their manifest. */
export async function findRestartLosses(reader: ClusterReader, pods: readonly Pod[]): Promise<readonly HostLoss[]> {
  return [
    ...emptyDirLosses(pods, await readWorkloads(reader, pods)),
    ...(await findTerminatingClaimLosses(reader, pods)),
  ]
}

/** For pods that have to leave their node. */
export async function findEvictionLosses(reader: ClusterReader, pods: readonly Pod[]): Promise<readonly HostLoss[]> {
  const [bare, controlled] = [pods.filter(pod => !controllerOf(pod)), pods.filter(controllerOf)]
  const workloads = await readWorkloads(reader, controlled)
  return [
    ...bare.map(pod => lossOf(showWorkload(pod), 'which no controller creates again')),
    ...emptyDirLosses(controlled, workloads),
    ...(await findHostPathLosses(reader, controlled, workloads)),
    ...(await findTerminatingClaimLosses(reader, pods)),
  ]
}

const showNodes = (pods: readonly Pod[]): string =>
  [...new Set(pods.map(({ spec }) => spec.nodeName))].sort().join(', ')

/** One loss for each controller, not for each pod: an evicted pod may be evicted again under another name. */
function emptyDirLosses(pods: readonly Pod[], workloads: Workloads): readonly HostLoss[] {
  const holders = pods.filter(
    pod => pod.spec.nodeName && dataEmptyDirsOf(pod, workloads.get(showWorkload(pod))).length > 0,
  )
  return [...Map.groupBy(holders, showWorkload)].map(([owner, own]) =>
    lossOf(`the emptyDir volumes of ${owner}`, `on ${showNodes(own)}`),
  )
}

/** A pod that nothing ties to its node, such as one from kubectl, starts on another node without the files. */
async function findHostPathLosses(
  reader: ClusterReader,
  pods: readonly Pod[],
  workloads: Workloads,
): Promise<readonly HostLoss[]> {
  const movable = pods.filter(pod => {
    const workload = workloads.get(showWorkload(pod))
    return workload && !hasOwnPlacement(workload) && mayUseHostPath(asObject(pod))
  })
  if (movable.length === 0) return []
  const [volumes, nodes] = await Promise.all([
    reader.list<PersistentVolume>(volumeKind),
    reader.list<Node>({ apiVersion: 'v1', kind: 'Node' }),
  ])
  function leavesFiles(pod: Pod): boolean {
    const own = volumes.filter(volume => isMountedBy(pod, volume))
    const hasOtherNode = nodes.some(node => isSchedulable(node) && node.metadata.name !== pod.spec.nodeName)
    if (!hasOtherNode || own.some(({ spec }) => spec.nodeAffinity)) return false
    const writes = mountsOf(asObject(pod)).some(({ store, isReadOnly }) => store.type === 'hostPath' && !isReadOnly)
    return writes || own.some(({ spec }) => spec.hostPath)
  }
  return [...Map.groupBy(movable.filter(leavesFiles), showWorkload)].map(([owner, own]) =>
    lossOf(`the access of ${owner} to its hostPath`, `whose files stay on ${showNodes(own)}`),
  )
}
