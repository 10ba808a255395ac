// Whether the scheduler can place the lab's pods, judged by the inventory and the manifests alone.
import type { InventoryHost, LabHosts } from '../../engine/inventory/lab.ts'
import type { Failure } from '../../engine/report/events.ts'
import { formatGiB, inBytes } from '../../engine/state/layout.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import { type AnyObject, refOf, showRef } from '../../kube/api/objects.ts'
import { etcdGroup } from '../../kube/control-plane/etcd.ts'
import { labLabel } from '../../kube/kubeadm/config.ts'
import {
  type Amounts,
  findUnplaced,
  hostnameLabel,
  listDemands,
  type SizedNode,
} from '../../kube/manifest/lint/placement.ts'
import { anyValue, mappingAt } from '../../kube/manifest/lint/selectors.ts'
import { stringsAt } from '../../kube/manifest/references.ts'

/** GiB and vCPUs of EC2's burstable instances, at most: https://aws.amazon.com/ec2/instance-types/t3/ */
const burstable: Readonly<Record<string, readonly [gibibytes: number, cpus: number]>> = {
  nano: [0.5, 2],
  micro: [1, 2],
  small: [2, 2],
  medium: [4, 2],
  large: [8, 2],
  xlarge: [16, 4],
}

/** Bytes and millicores; infinite if the inventory does not tell. */
function sizeOf({ size: { memory, cpus, type } }: InventoryHost): Amounts {
  const [, name = ''] = /^t[234][ag]?\.(\w+)$/.exec(String(type)) ?? []
  const [gibibytes = Number.POSITIVE_INFINITY, vcpus = Number.POSITIVE_INFINITY] = burstable[name] ?? []
  return {
    memory: typeof memory === 'string' ? inBytes(memory) : gibibytes * 2 ** 30,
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

/** A kubelet in a container reports the memory and the CPUs of the whole machine. */
const hasSizedWorkers = ({ provider, hosts }: Lab): boolean => provider !== 'docker' && hosts.some(isWorker)

/** A failure if the scheduler cannot place all pods of these objects: `certainly`, or only in some orders. */
export function findShortage(
  lab: Lab & Pick<LabHosts, 'file'>,
  objects: readonly AnyObject[],
  certainly = true,
): Failure | undefined {
  if (!hasSizedWorkers(lab)) return undefined
  const demands = listDemands(objects)
  const nodes = planNodes(lab.hosts).map(node => (certainly ? node : withMargin(node)))
  for (const { resources, code, name, more } of shortages) {
    const unplaced = findUnplaced(demands, nodes, resources, certainly ? 'any' : 'spread')
    if (unplaced.length === 0) continue
    const show = ({ memory, cpu }: Amounts) =>
      resources.map(each => (each === 'cpu' ? `${cpu}m` : formatGiB(memory))).join(' and ')
    const workers = nodes.filter(node => lab.hosts.some(host => host.name === node.name && isWorker(host)))
    const size = Object.entries(findWorkerSize(lab, objects)).map(pair => pair.join(': '))
    const largest = unplaced
      .slice(0, 5)
      .map(({ workload, replicas, requests }) => `${showRef(refOf(workload))} requests ${replicas} x ${show(requests)}`)
    return {
      code,
      message: `The pods' ${name} requests ${certainly ? 'do' : 'may'} not fit on the workers, which have ${workers.map(({ free }) => show(free)).join(', ')} for them`,
      place: lab.file,
      cause: [...largest, ...(unplaced.length > 5 ? [`${unplaced.length - 5} more`] : [])].join('; '),
      next: `Add workers, give them ${size.length > 0 ? `\`${size.join(', ')}\`` : more}, or lower the requests or replicas.`,
    }
  }
  return undefined
}

/** For the probe and the platform systems, on each node. */
const platformMargin: Amounts = { memory: 256 * 2 ** 20, cpu: 150 }

type WorkerSize = { readonly memory?: string; readonly cpus?: number; readonly type?: string }

/** The fields that each worker needs for these pods. Empty if they fit already, or if no size helps. */
export function findWorkerSize(lab: Lab, objects: readonly AnyObject[]): WorkerSize {
  if (!hasSizedWorkers(lab)) return {}
  const demands = listDemands(objects)
  function findFirst(sizes: readonly WorkerSize[], ...resources: readonly (keyof Amounts)[]): WorkerSize | undefined {
    return [{}, ...sizes].find(size => {
      const hosts = lab.hosts.map(host => (isWorker(host) ? { ...host, size: { ...host.size, ...size } } : host))
      const nodes = planNodes(hosts).map(node => withMargin(node, platformMargin))
      return resources.every(resource => findUnplaced(demands, nodes, [resource], 'spread').length === 0)
    })
  }
  if (lab.provider === 'ec2') {
    const [family] = String(lab.hosts.find(isWorker)?.size.type).split('.')
    return (
      findFirst(
        Object.keys(burstable).map(name => ({ type: `${family}.${name}` })),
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
