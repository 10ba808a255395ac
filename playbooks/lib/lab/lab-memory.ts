import type { InventoryHost, LabHosts } from '../../../engine/inventory/lab.ts'
import { gigabytes, inBytes } from '../../../engine/provider/lab/layout.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { type AnyObject, refOf, showRef } from '../../../kube/api/objects.ts'
import { fieldAt } from '../../../kube/manifest/read/reading.ts'
import { bytesOf, listAt } from '../../../roles/apps/platform.ts'

/** GiB of EC2's burstable instances: https://aws.amazon.com/ec2/instance-types/t3/ */
const burstable: Readonly<Record<string, number>> = { nano: 0.5, micro: 1, small: 2, medium: 4, large: 8, xlarge: 16 }

/** Infinite if the inventory does not tell. */
function memoryOf({ size: { memory, type } }: InventoryHost): number {
  if (typeof memory === 'string') return inBytes(memory)
  const [, size = ''] = /^t[234][ag]?\.(\w+)$/.exec(String(type)) ?? []
  return (burstable[size] ?? Number.POSITIVE_INFINITY) * 2 ** 30
}

/** The bytes that one pod of a workload requests, and the least number of its pods that run on the workers. */
function demandOf(object: AnyObject, autoscalers: readonly AnyObject[]) {
  const { kind, metadata, spec } = object
  const pod = fieldAt(spec, ['template', 'spec'])
  // With a toleration or a node's name, it may run on the control plane.
  if (!['Deployment', 'StatefulSet'].includes(kind) || fieldAt(pod, ['tolerations']) || fieldAt(pod, ['nodeName']))
    return []
  const requests = listAt(pod, 'containers').map(container => {
    const [request, limit] = ['requests', 'limits'].map(field => fieldAt(container, ['resources', field, 'memory']))
    return bytesOf(request ?? limit) || 0
  })
  const isAutoscaled = autoscalers.some(other => fieldAt(other, ['spec', 'scaleTargetRef', 'name']) === metadata.name)
  const replicas = Math.min(Number(fieldAt(spec, ['replicas']) ?? 1), isAutoscaled ? 1 : Number.POSITIVE_INFINITY)
  return replicas > 0 ? [{ name: showRef(refOf(object)), bytes: sum(requests), replicas }] : []
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0)

/** A failure if the scheduler certainly cannot place all pods of these objects. */
export function findMemoryShortage(
  { provider, hosts, file }: Pick<LabHosts, 'provider' | 'hosts' | 'file'>,
  objects: readonly AnyObject[],
): Failure | undefined {
  const workers = hosts.filter(({ groups }) => groups.includes('workers')).map(memoryOf)
  // A kubelet in a container reports the memory of the whole machine.
  if (provider === 'docker' || workers.length === 0) return undefined
  const autoscalers = objects.filter(({ spec }) => fieldAt(spec, ['scaleTargetRef']))
  const demands = objects
    .flatMap(object => demandOf(object, autoscalers))
    .sort((one, other) => other.bytes * other.replicas - one.bytes * one.replicas)
  const unplaced = demands.filter(
    ({ bytes, replicas }) => sum(workers.map(size => Math.floor(size / bytes))) < replicas,
  )
  if (unplaced.length === 0 && sum(demands.map(({ bytes, replicas }) => bytes * replicas)) <= sum(workers))
    return undefined
  return {
    code: 'memory-requests',
    message: `The pods' memory requests do not fit on the workers, which have ${workers.map(gigabytes).join(', ')}`,
    place: file,
    cause: (unplaced.length > 0 ? unplaced : demands.slice(0, 5))
      .map(({ name, bytes, replicas }) => `${name} requests ${replicas} x ${gigabytes(bytes)}`)
      .join('; '),
    next: 'Add workers, give them more memory, or lower the requests or replicas.',
  }
}
