// Predicts from the inventory and the manifests whether the scheduler can place the lab's pods.

import type { InventoryHost, LabHosts } from '../../../engine/inventory/lab.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { formatGiB, sizeToBytes } from '../../../engine/state/layout.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { type AnyObject, refOf, showRef } from '../../../kube/api/objects.ts'
import { etcdGroup } from '../../../kube/control-plane/etcd.ts'
import { labLabel } from '../../../kube/kubeadm/config.ts'
import { stringsAt } from '../../../kube/manifest/references.ts'
import { anyValue, hostnameLabel, mappingAt } from '../../../kube/manifest/selectors.ts'
import {
  type Amounts,
  type Demand,
  findBlockedUpdate,
  findUnplaced,
  listDemands,
  type Resources,
  type SizedNode,
} from './scheduling.ts'

/** GiB and vCPUs of EC2's burstable instances, at most: https://aws.amazon.com/ec2/instance-types/t3/ */
const burstable: Readonly<Record<string, readonly [gibibytes: number, cpus: number]>> = {
  nano: [0.5, 2],
  micro: [1, 2],
  small: [2, 2],
  medium: [4, 2],
  large: [8, 2],
  xlarge: [16, 4],
}

/** The types of `ec2-small`, and the next larger one: https://aws.amazon.com/ec2/instance-types/m7i/ and /c7i/ */
const flex: typeof burstable = { 'c7i-flex.large': [4, 2], 'm7i-flex.large': [8, 2], 'm7i-flex.xlarge': [16, 4] }

/** Bytes and millicores; infinite if the inventory gives no size. */
function sizeOf({ size: { memory, cpus, type } }: InventoryHost): Amounts {
  const [, name = ''] = /^t[234][ag]?\.(\w+)$/.exec(String(type)) ?? []
  const [gibibytes = Number.POSITIVE_INFINITY, vcpus = Number.POSITIVE_INFINITY] =
    burstable[name] ?? flex[String(type)] ?? []
  return {
    memory: typeof memory === 'string' ? sizeToBytes(memory) : gibibytes * 2 ** 30,
    cpu: (typeof cpus === 'number' ? cpus : vcpus) * 1000,
  }
}

/** CPU requests of kubeadm's and Flannel's manifests, in millicores. */
const systemRequests = { controlPlane: 550, etcd: 100, coreDns: 200, flannel: 50 }

/** Counts only the pods that can run nowhere else. */
function systemCpuOn({ groups }: InventoryHost, hosts: readonly InventoryHost[]): number {
  const { controlPlane, etcd, coreDns, flannel } = systemRequests
  if (!groups.includes(controlPlaneGroup)) return flannel
  const count = (...names: readonly string[]) =>
    hosts.filter(host => names.some(name => host.groups.includes(name))).length
  const isOnlyNode = count(controlPlaneGroup, 'workers') === 1
  return flannel + controlPlane + (count(etcdGroup) === 0 ? etcd : 0) + (isOnlyNode ? coreDns : 0)
}

const controlPlaneRole = 'node-role.kubernetes.io/control-plane'
const isWorker = ({ groups }: InventoryHost): boolean => groups.includes('workers')

/** The nodes that these hosts will be, with the labels and taints of kubeadm and of the role `kubelet`. */
export const planNodes = (hosts: readonly InventoryHost[]): readonly SizedNode[] =>
  hosts.flatMap(host => {
    const { name, groups, vars } = host
    const isControlPlane = groups.includes(controlPlaneGroup)
    if (!isControlPlane && !isWorker(host)) return []
    const labels = {
      [hostnameLabel]: name,
      [labLabel]: anyValue,
      'kubernetes.io/os': 'linux',
      'beta.kubernetes.io/os': 'linux',
      'kubernetes.io/arch': anyValue,
      'beta.kubernetes.io/arch': anyValue,
      ...(isControlPlane && { [controlPlaneRole]: '' }),
      ...Object.fromEntries(
        Object.entries(mappingAt(vars, 'kubelet.labels')).map(([key, value]) => [key, String(value)]),
      ),
    }
    const taints = [
      ...(isWorker(host) ? [] : [`${controlPlaneRole}:NoSchedule`]),
      ...stringsAt(vars, 'kubelet.taints'),
    ].map(taint => /^(?<key>[^=:]*)=?(?<value>[^:]*):(?<effect>.*)$/.exec(taint)?.groups)
    const { memory, cpu } = sizeOf(host)
    return { name, labels, taints, free: { memory, cpu: cpu - systemCpuOn(host, hosts) } }
  })

/** An estimate: the kernel keeps about 5 % of the memory, and the kubelet's eviction threshold is 100 MiB. */
const withMargin = ({ free, ...node }: SizedNode, margin: Amounts = { memory: 0, cpu: 0 }): SizedNode => ({
  ...node,
  free: { memory: free.memory * 0.95 - 100 * 2 ** 20 - margin.memory, cpu: free.cpu - margin.cpu },
})

const shortages = [
  { resources: ['memory'], code: 'memory-requests', name: 'memory', more: 'more memory' },
  { resources: ['cpu'], code: 'cpu-requests', name: 'CPU', more: 'more CPUs' },
  { resources: ['memory', 'cpu'], code: 'memory-requests', name: 'memory and CPU', more: 'more of both' },
] as const

type Lab = Pick<LabHosts, 'provider' | 'hosts'>

/** A kubelet in a container offers its memory limit, but the CPUs of the whole machine. */
export const planNodesAt = (provider: Lab['provider'], hosts: readonly InventoryHost[]): readonly SizedNode[] =>
  planNodes(hosts).map(node =>
    provider === 'docker' ? { ...node, free: { ...node.free, cpu: Number.POSITIVE_INFINITY } } : node,
  )

/**
 * Returns a failure if the pods cannot all be scheduled. With `onlyIfCertain` false, also if that only happens in some
 * scheduling orders or during a rolling update.
 */
export function findResourceShortage(
  lab: Lab & Pick<LabHosts, 'file'>,
  objects: readonly AnyObject[],
  onlyIfCertain = true,
): Failure | undefined {
  if (!lab.hosts.some(isWorker)) return undefined
  const demands = listDemands(objects)
  const nodes = planNodesAt(lab.provider, lab.hosts).map(node => (onlyIfCertain ? node : withMargin(node)))
  const workers = nodes.filter(node => lab.hosts.some(host => host.name === node.name && isWorker(host)))
  const formatFreeResources = (resources: Resources) => workers.map(({ free }) => show(free, resources)).join(', ')
  function adviseOnWorkers(more: string): string {
    const size = Object.entries(findWorkerSize(lab, objects)).map(pair => pair.join(': '))
    return `Add workers, give them ${size.length > 0 ? `\`${size.join(', ')}\`` : more}`
  }
  for (const { resources, code, name, more } of shortages) {
    const unplaced = findUnplaced(demands, nodes, resources, onlyIfCertain ? 'any' : 'spread')
    if (unplaced.length === 0) continue
    const largest = unplaced
      .slice(0, 5)
      .map(
        ({ workload, replicas, requests }) =>
          `${showRef(refOf(workload))} requests ${replicas} x ${show(requests, resources)}`,
      )
    return {
      code,
      message: `The pods' ${name} requests ${onlyIfCertain ? 'do' : 'may'} not fit on the workers, which have ${formatFreeResources(resources)} for them`,
      place: lab.file,
      cause: [...largest, ...(unplaced.length > 5 ? [`${unplaced.length - 5} more`] : [])].join('; '),
      next: `${adviseOnWorkers(more)}, or lower the requests or replicas.`,
    }
  }
  for (const { resources, code, more } of onlyIfCertain ? [] : shortages) {
    const blocked = findBlockedUpdate(demands, nodes, resources, 'any')
    if (blocked)
      return {
        code,
        message: `An update of ${showRef(refOf(blocked.workload))} will stay Pending`,
        place: lab.file,
        cause:
          `a rolling update starts one more pod requesting ${show(blocked.requests, resources)}, ` +
          `and the workers have ${formatFreeResources(resources)} for all pods`,
        next: `${adviseOnWorkers(more)}, or write \`strategy: { rollingUpdate: { maxUnavailable: 1 } }\` under its \`spec\`.`,
      }
  }
  return undefined
}

const show = ({ memory, cpu }: Amounts, resources: Resources): string =>
  resources.map(each => (each === 'cpu' ? `${cpu}m` : formatGiB(memory))).join(' and ')

/** For the probe and the platform systems, on each node. */
const platformMargin: Amounts = { memory: 256 * 2 ** 20, cpu: 150 }

type WorkerSize = { readonly memory?: string; readonly cpus?: number; readonly type?: string }

/** Whether the pods fit whatever the scheduler does, also during a rolling update. */
export const fitsOnNodes = (demands: readonly Demand[], nodes: readonly SizedNode[], resources: Resources): boolean =>
  findUnplaced(demands, nodes, resources, 'spread').length === 0 &&
  !findBlockedUpdate(demands, nodes, resources, 'spread')

/** The fields that each worker needs for these pods. Empty if they fit already, or if no size helps. */
export function findWorkerSize(lab: Lab, objects: readonly AnyObject[]): WorkerSize {
  if (!lab.hosts.some(isWorker)) return {}
  const demands = listDemands(objects)
  return findSmallestSize(lab, (hosts, resource) => {
    const nodes = planNodesAt(lab.provider, hosts).map(node => withMargin(node, platformMargin))
    return fitsOnNodes(demands, nodes, [resource])
  })
}

/** Applies the size `fields` to a worker, skipping any that would shrink it. */
export function enlargeWorker(host: InventoryHost, fields: WorkerSize): InventoryHost {
  const isSmaller = (size: WorkerSize) =>
    (['memory', 'cpu'] as const).some(
      name => sizeOf({ ...host, size: { ...host.size, ...size } })[name] < sizeOf(host)[name],
    )
  const larger = Object.entries(fields).filter(([field, value]) => !isSmaller({ [field]: value }))
  return isWorker(host) ? { ...host, size: { ...host.size, ...Object.fromEntries(larger) } } : host
}

/** Returns the smallest worker size for which `isSufficient` is true. */
export function findSmallestSize(
  lab: Lab,
  isSufficient: (hosts: readonly InventoryHost[], resource: keyof Amounts) => boolean,
): WorkerSize {
  const findFirst = (sizes: readonly WorkerSize[], ...resources: Resources) =>
    [{}, ...sizes].find(size => {
      const hosts = lab.hosts.map(host => enlargeWorker(host, size))
      return resources.every(resource => isSufficient(hosts, resource))
    })
  if (lab.provider === 'ec2') {
    const current = String(lab.hosts.find(isWorker)?.size.type)
    const [family] = current.split('.')
    const types = current in flex ? Object.keys(flex) : Object.keys(burstable).map(name => `${family}.${name}`)
    return (
      findFirst(
        types.map(type => ({ type })),
        'memory',
        'cpu',
      ) ?? {}
    )
  }
  const steps = [2, 3, 4, 6, 8, 12, 16]
  return {
    ...findFirst(
      steps.map(gibibytes => ({ memory: `${gibibytes}G` })),
      'memory',
    ),
    ...findFirst(
      steps.map(cpus => ({ cpus })),
      'cpu',
    ),
  }
}
