/** The hosts of the inventory that `init` writes. */
import { isDeepStrictEqual } from 'node:util'
import { type Document, isMap, isScalar, stringify } from 'yaml'
import type { InventoryHost } from '../engine/inventory/lab.ts'
import { parseInventory } from '../engine/inventory/parse.ts'
import type { AnyObject } from '../kube/api/objects.ts'
import { type Demand, findUnplaced, listDemands, replicasOf, selectNodes } from '../kube/manifest/lint/placement.ts'
import { podSpecOf, valuesAt } from '../kube/manifest/references.ts'
import { projectInventory } from '../lab/inventory/default-inventory.ts'
import { findWorkerSize, planNodes } from '../lab/inventory/lab-requests.ts'

const parse = (inventory: Document) => parseInventory(projectInventory, inventory.toString(), { roleVars: {} })

/** Enlarges the workers until the pods fit. Returns the changed fields as text. */
export function sizeWorkers(inventory: Document, objects: readonly AnyObject[]): string {
  if (inventory.get('provider') === 'static') return ''
  const fields = Object.entries(findWorkerSize(parse(inventory), objects))
  for (const [host, { groups }] of Object.entries<{ groups: readonly string[] }>(inventory.toJS().hosts))
    if (groups.includes('workers')) for (const [field, value] of fields) inventory.setIn(['hosts', host, field], value)
  return fields.map(field => field.join(': ')).join(', ')
}

/**
 * The compact labs of each shipped inventory, the smallest first; `cp` is a worker, too. Docker cannot always end a
 * container that has both the NFS server and a client of it, and two workers beside `nfs` are the hosts of small.yaml.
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

/** Turns local.yaml or docker.yaml into a compact lab with these hosts. Its `cp` has the size of that in single.yaml. */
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
  // It describes the shipped hosts.
  for (const { key } of inventory.contents.items) if (isScalar(key) && key.value === 'hosts') key.commentBefore = null
}

/** The hosts of the smallest compact lab that holds these objects. Undefined if none does, or no pod is known. */
export function findCompactLab(inventory: Document, objects: readonly AnyObject[]): readonly string[] | undefined {
  const demands = estimateDemands(objects)
  if (demands.length === 0 || demands.some(({ workload }) => needsOwnNodes(workload))) return undefined
  return compactLabs[String(inventory.get('provider'))]?.find(names => {
    const trial = inventory.clone()
    makeCompact(trial, names)
    return holds(parse(trial).hosts, demands)
  })
}

const mebibyte = 2 ** 20

/** Estimates: of a pod that requests no memory, and of what a node needs for itself, the probe and the platform. */
const assumed = { pod: 384 * mebibyte, controlPlane: 1792 * mebibyte, worker: 512 * mebibyte, millicores: 150 }

function estimateDemands(objects: readonly AnyObject[]): readonly Demand[] {
  const declared = listDemands(objects)
  return objects.filter(podSpecOf).map(workload => {
    const { requests, replicas = replicasOf(workload) } = declared.find(demand => demand.workload === workload) ?? {}
    return { workload, replicas, requests: { memory: requests?.memory || assumed.pod, cpu: requests?.cpu ?? 0 } }
  })
}

/** Such pods exclude each other from a node, or may take a port of the control plane. */
const needsOwnNodes = (workload: AnyObject): boolean =>
  [
    'hostNetwork',
    'containers.ports.hostPort',
    'affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution',
  ]
    .flatMap(path => valuesAt(podSpecOf(workload), path))
    .some(Boolean)

function holds(hosts: readonly InventoryHost[], demands: readonly Demand[]): boolean {
  const nodes = planNodes(hosts).map(({ free, ...node }) => ({
    ...node,
    free: {
      memory: free.memory - (node.name === 'cp' ? assumed.controlPlane : assumed.worker),
      cpu: free.cpu - assumed.millicores,
    },
  }))
  const haveNodes = demands.every(({ workload }) => selectNodes(workload, nodes).length > 0)
  return haveNodes && findUnplaced(demands, nodes, ['memory', 'cpu'], 'spread').length === 0
}
