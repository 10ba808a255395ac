/** The hosts of the inventory that `init` writes. */
import { isDeepStrictEqual } from 'node:util'
import { type Document, isMap, isScalar, stringify } from 'yaml'
import type { InventoryHost } from '../../../engine/inventory/lab.ts'
import { formatGiB } from '../../../engine/state/layout.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { parseQuantity } from '../../../kube/manifest/quantity.ts'
import { podSpecOf, valuesAt } from '../../../kube/manifest/references.ts'
import { enlargeWorker, findSmallestSize, findWorkerSize, fitsOnNodes, planNodes } from '../check/resource-requests.ts'
import {
  type Demand,
  findUnplaced,
  listDemands,
  type Resources,
  replicasOf,
  selectNodes,
  startsPods,
} from '../check/scheduling.ts'
import type { Draft, LabAddresses } from './draft.ts'
import { parseDraft } from './drafted-inventory.ts'
import { labelWorkers } from './node-labels.ts'

/** The hosts have no addresses yet, so only their names are the lab's own. */
export function listAddresses(inventory: Document): LabAddresses {
  const { hosts } = parseDraft(inventory)
  const controlPlane = hosts.find(({ groups }) => groups.includes(controlPlaneGroup))?.name ?? ''
  return { hosts: hosts.map(({ name }) => name), controlPlane }
}

/** The workloads and image builds that the lab must run. */
type Load = Pick<Draft, 'objects' | 'hasBuilds'>

/** Enlarges the workers until the pods fit: by their requests, or `byEstimate`. Returns the changed fields as text. */
export function sizeWorkers(inventory: Document, load: Load, byEstimate: boolean): string {
  if (inventory.get('provider') === 'static') return ''
  const lab = parseDraft(inventory)
  const size = byEstimate
    ? findSmallestSize(lab, (hosts, resource) => canSchedule(hosts, load, [resource]))
    : findWorkerSize(lab, load.objects)
  for (const [key, { groups }] of Object.entries<{ groups: readonly string[] }>(inventory.toJS().hosts)) {
    // A range such as worker[1:3] matches no host name.
    const host = lab.hosts.find(({ name }) => name === key)
    if (groups.includes('workers'))
      for (const [field, value] of Object.entries(size))
        inventory.setIn(['hosts', key, field], host ? enlargeWorker(host, size).size[field] : value)
  }
  return Object.entries(size)
    .map(field => field.join(': '))
    .join(', ')
}

/**
 * The hosts of the compact labs for each shipped inventory, the smallest first; `cp` is a worker, too. In Docker, `nfs`
 * is separate, because a container with both the NFS server and a client cannot always be stopped. A Docker lab with
 * two separate workers already exists as small.yaml.
 */
const compactLabs: Readonly<Record<string, readonly (readonly string[])[]>> = {
  local: [['cp'], ['cp', 'worker1'], ['cp', 'worker1', 'worker2']],
  docker: [
    ['cp', 'nfs'],
    ['cp', 'nfs', 'worker1'],
  ],
}

/** Whether a lab with these hosts began as a compact one. */
export const isCompact = (from: string, hosts: readonly string[]): boolean =>
  from === 'local'
    ? hosts.includes('cp') && hosts.every(host => /^(cp|worker\d+)$/.test(host))
    : (compactLabs[from] ?? []).some(names => isDeepStrictEqual(names, hosts))

/** Turns local.yaml or docker.yaml into a compact lab with these hosts. Its `cp` is sized as in single.yaml. */
export function makeCompact(inventory: Document, names: readonly string[]): void {
  const { cp, nfs, worker1: worker } = inventory.toJS().hosts
  const groups = ['control-plane', 'workers', ...(names.includes('nfs') ? [] : nfs.groups)]
  const hosts = inventory.get('hosts')
  if (!isMap(hosts) || !isMap(inventory.contents)) throw new Error('the shipped inventory has no hosts')
  hosts.items = names.map(name => {
    const host = { cp: { groups, memory: '4G', ...(cp.cpus && { cpus: 2 }) }, nfs }[name] ?? worker
    return inventory.createPair(name, inventory.createNode(host, { flow: true }))
  })
  const next = Math.max(0, ...names.map(name => Number(name.replace(/\D/g, '')))) + 1
  hosts.comment = ` To add a worker, uncomment the next line and run up.\n worker${next}: ${stringify(worker, { collectionStyle: 'flow' }).trim()}`
  // Remove the comment above `hosts`, which describes the original hosts.
  for (const { key } of inventory.contents.items) if (isScalar(key) && key.value === 'hosts') key.commentBefore = null
}

/**
 * Returns the hosts of the smallest compact lab that fits the load, or else of the largest: enlarging its workers gives
 * more capacity than five hosts. Undefined if there are no workloads, or if they need other nodes.
 */
export function findCompactLab(inventory: Document, load: Load): readonly string[] | undefined {
  const workloads = load.objects.filter(podSpecOf)
  if (workloads.length === 0 || workloads.some(needsOwnNodes)) return undefined
  const labs = (compactLabs[String(inventory.get('provider'))] ?? [])
    .map(names => {
      const trial = inventory.clone()
      makeCompact(trial, names)
      labelWorkers(trial, workloads)
      return { names, hosts: parseDraft(trial).hosts }
    })
    .filter(({ hosts }) => workloads.every(workload => selectNodes(workload, planNodes(hosts)).length > 0))
  return (labs.find(({ hosts }) => canSchedule(hosts, load, ['memory', 'cpu'])) ?? labs.at(-1))?.names
}

const mebibyte = 2 ** 20

/** Estimated use of a pod without a memory request, of a build, and of each node's own system and add-ons. */
const assumed = {
  pod: 384 * mebibyte,
  build: 512 * mebibyte,
  controlPlane: 1792 * mebibyte,
  worker: 512 * mebibyte,
  millicores: 150,
}

/** Caps an estimate taken from a memory limit: a higher limit is more likely a safeguard than actual use. */
const largestEstimate = 2048 * mebibyte

const memoryLimitOf = (workload: AnyObject): number =>
  valuesAt(podSpecOf(workload), 'containers.resources.limits.memory').reduce<number>(
    (sum, limit) => sum + (parseQuantity(limit) || 0),
    0,
  )

function estimateDemands(objects: readonly AnyObject[]): readonly Demand[] {
  const declared = listDemands(objects)
  return objects.filter(podSpecOf).map(workload => {
    const { requests, replicas = replicasOf(workload) } = declared.find(demand => demand.workload === workload) ?? {}
    const memory = requests?.memory || Math.min(memoryLimitOf(workload), largestEstimate) || assumed.pod
    return { workload, replicas, requests: { memory, cpu: requests?.cpu ?? 0 } }
  })
}

/** A warning if the pods may use more memory than all workers have. */
export function findOvercommitment(inventory: Document, objects: readonly AnyObject[]): readonly string[] {
  if (inventory.get('provider') === 'static') return []
  const workers = planNodes(parseDraft(inventory).hosts).filter(({ taints }) => taints.length === 0)
  const memory = workers.reduce((sum, { free }) => sum + free.memory, 0)
  const limits = objects.filter(startsPods).reduce((sum, each) => sum + memoryLimitOf(each) * replicasOf(each), 0)
  if (workers.length === 0 || limits <= memory) return []
  return [
    `the pods' memory limits add up to ${formatGiB(limits)}, and the workers have ${formatGiB(memory)}. If the pods use that much, add workers or raise their \`memory\``,
  ]
}

/** Whether the pods cannot share a node with each other, or may take a host port that the control plane uses. */
const needsOwnNodes = (workload: AnyObject): boolean =>
  [
    'hostNetwork',
    'containers.ports.hostPort',
    'affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution',
  ]
    .flatMap(path => valuesAt(podSpecOf(workload), path))
    .some(Boolean)

/** The surge pod of a rolling update counts with its declared requests only, because the scheduler uses those. */
function canSchedule(hosts: readonly InventoryHost[], { objects, hasBuilds }: Load, resources: Resources): boolean {
  const onControlPlane = assumed.controlPlane + (hasBuilds ? assumed.build : 0)
  const nodes = planNodes(hosts).map(({ free, ...node }) => ({
    ...node,
    free: {
      memory: free.memory - (node.name === 'cp' ? onControlPlane : assumed.worker),
      cpu: free.cpu - assumed.millicores,
    },
  }))
  return (
    findUnplaced(estimateDemands(objects), nodes, resources, 'spread').length === 0 &&
    fitsOnNodes(listDemands(objects), nodes, resources)
  )
}
