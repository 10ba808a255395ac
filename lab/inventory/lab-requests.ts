// Whether the scheduler can place the lab's pods, judged by the inventory and the manifests alone.
import type { InventoryHost, LabHosts } from '../../engine/inventory/lab.ts'
import { gigabytes, inBytes } from '../../engine/provider/lab/layout.ts'
import type { Failure } from '../../engine/report/events.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import { type AnyObject, refOf, showRef } from '../../kube/api/objects.ts'
import { etcdGroup } from '../../kube/control-plane/etcd.ts'
import { fieldAt } from '../../kube/manifest/read/reading.ts'
import { bytesOf, listAt } from '../../roles/apps/platform.ts'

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
function sizeOf({ size: { memory, cpus, type } }: InventoryHost): { readonly memory: number; readonly cpu: number } {
  const [, name = ''] = /^t[234][ag]?\.(\w+)$/.exec(String(type)) ?? []
  const [gibibytes = Number.POSITIVE_INFINITY, vcpus = Number.POSITIVE_INFINITY] = burstable[name] ?? []
  return {
    memory: typeof memory === 'string' ? inBytes(memory) : gibibytes * 2 ** 30,
    cpu: (typeof cpus === 'number' ? cpus : vcpus) * 1000,
  }
}

/** What kubeadm's manifests and Flannel's request, in millicores. */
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

interface ComputeResource {
  readonly field: 'memory' | 'cpu'
  readonly code: string
  readonly name: string
  /** NaN for anything but a quantity. */
  parse(quantity: unknown): number
  show(amount: number): string
  /** What a worker has for the pods of the manifests. */
  free(worker: InventoryHost, hosts: readonly InventoryHost[]): number
  readonly more: string
}

const computeResources: readonly ComputeResource[] = [
  {
    field: 'memory',
    code: 'memory-requests',
    name: 'memory',
    parse: bytesOf,
    show: gigabytes,
    free: worker => sizeOf(worker).memory,
    more: 'more memory',
  },
  {
    field: 'cpu',
    code: 'cpu-requests',
    name: 'CPU',
    parse: quantity => Math.round(Number(String(quantity).replace(/m$/, 'e-3')) * 1000),
    show: millicores => `${millicores}m`,
    free: (worker, hosts) => sizeOf(worker).cpu - systemCpuOn(worker, hosts),
    more: 'more CPUs',
  },
]

/** What one pod of a workload requests, and the least number of its pods that run on the workers. */
function demandOf(object: AnyObject, autoscalers: readonly AnyObject[], { field, parse }: ComputeResource) {
  const { kind, metadata, spec } = object
  const pod = fieldAt(spec, ['template', 'spec'])
  // With a toleration or a node's name, it may run on the control plane.
  if (!['Deployment', 'StatefulSet'].includes(kind) || fieldAt(pod, ['tolerations']) || fieldAt(pod, ['nodeName']))
    return []
  const requests = listAt(pod, 'containers').map(container => {
    const [request, limit] = ['requests', 'limits'].map(bound => fieldAt(container, ['resources', bound, field]))
    return parse(request ?? limit) || 0
  })
  const isAutoscaled = autoscalers.some(other => fieldAt(other, ['spec', 'scaleTargetRef', 'name']) === metadata.name)
  const replicas = Math.min(Number(fieldAt(spec, ['replicas']) ?? 1), isAutoscaled ? 1 : Number.POSITIVE_INFINITY)
  return replicas > 0 ? [{ name: showRef(refOf(object)), amount: sum(requests), replicas }] : []
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0)

type Lab = Pick<LabHosts, 'provider' | 'hosts' | 'file'>

/** A failure if the scheduler certainly cannot place all pods of these objects. */
export function findShortage(lab: Lab, objects: readonly AnyObject[]): Failure | undefined {
  // A kubelet in a container reports the memory and the CPUs of the whole machine.
  if (lab.provider === 'docker') return undefined
  return computeResources.flatMap(resource => shortageOf(resource, lab, objects) ?? [])[0]
}

function shortageOf(
  resource: ComputeResource,
  { hosts, file }: Lab,
  objects: readonly AnyObject[],
): Failure | undefined {
  const { code, name, show, more } = resource
  const workers = hosts.filter(({ groups }) => groups.includes('workers')).map(host => resource.free(host, hosts))
  if (workers.length === 0) return undefined
  const autoscalers = objects.filter(({ spec }) => fieldAt(spec, ['scaleTargetRef']))
  const demands = objects
    .flatMap(object => demandOf(object, autoscalers, resource))
    .sort((one, other) => other.amount * other.replicas - one.amount * one.replicas)
  const unplaced = demands.filter(
    ({ amount, replicas }) => sum(workers.map(size => Math.floor(size / amount))) < replicas,
  )
  if (unplaced.length === 0 && sum(demands.map(({ amount, replicas }) => amount * replicas)) <= sum(workers))
    return undefined
  return {
    code,
    message: `The pods' ${name} requests do not fit on the workers, which have ${workers.map(show).join(', ')} for them`,
    place: file,
    cause: (unplaced.length > 0 ? unplaced : demands.slice(0, 5))
      .map(({ name, amount, replicas }) => `${name} requests ${replicas} x ${show(amount)}`)
      .join('; '),
    next: `Add workers, give them ${more}, or lower the requests or replicas.`,
  }
}
