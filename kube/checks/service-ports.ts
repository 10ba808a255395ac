// Whether the pods of a Service listen on its ports. The nodes are asked, and never the pods: a fragile program may
// crash on a connection without data.
import type { Reach } from '../../engine/resource/probe.ts'
import { sh } from '../../engine/shell/sh.ts'
import type { KubeObject, Pod, Service } from '../api/objects.ts'
import { podState } from '../api/readiness.ts'
import { indexBy } from '../manifest/catalog.ts'
import { valuesAt } from '../manifest/references.ts'

type Labels = Readonly<Record<string, string>>
type ContainerPort = { readonly name?: string; readonly containerPort: number }
export type ServicePort = NonNullable<Service['spec']['ports']>[number]

export const selects = ({ metadata, spec }: Service, object: KubeObject, labels: Labels = {}): boolean =>
  metadata.namespace === object.metadata.namespace &&
  Object.entries(spec.selector ?? {}).every(([key, value]) => labels[key] === value)

export const hasSelector = ({ spec }: Service): boolean =>
  spec.type !== 'ExternalName' && Object.keys(spec.selector ?? {}).length > 0

export const podsOf = (service: Service, pods: readonly Pod[]): readonly Pod[] =>
  service.spec.selector ? pods.filter(pod => selects(service, pod, pod.metadata.labels)) : []

export const isServing = (pod: Pod): boolean => pod.status.phase === 'Running' && podState(pod).ready

/** The pods behind the ready endpoints of a Service. */
export const endpointsOf = (service: Service, pods: readonly Pod[]): readonly Pod[] =>
  hasSelector(service) ? podsOf(service, pods).filter(isServing) : []

export const portsOf = (pod: Pod): readonly ContainerPort[] =>
  [...valuesAt(pod, 'spec.containers.ports'), ...valuesAt(pod, 'spec.initContainers.ports')] as ContainerPort[]

export const tcpPortsOf = ({ spec }: Service): readonly ServicePort[] =>
  (spec.ports ?? []).filter(({ protocol = 'TCP' }) => protocol === 'TCP')

/** The number of a port of a pod; undefined if no port has this name. */
export const resolvePort = (pod: Pod, port: number | string): number | undefined =>
  typeof port === 'number' ? port : portsOf(pod).find(({ name }) => name === port)?.containerPort

/** The TCP ports on which a pod listens. */
export interface Listeners {
  readonly open: readonly number[]
  /** Bound to a loopback address, which no Service reaches. */
  readonly local: readonly number[]
}

/** By the uid of a pod. A pod is missing if its node does not answer, or shows none of its processes. */
export type ListenersByPod = ReadonlyMap<string | undefined, Listeners>

/**
 * Prints `pod UID` and the listening sockets of each pod. A process shows the sockets of its network namespace, and
 * its cgroup has the pod's uid, with underscores if systemd manages the cgroups.
 */
export const listenersScript = (uids: readonly string[], proc = '/proc'): string => sh`for uid in ${uids}; do
  for cgroup in $(cd ${proc} && grep -lsF -e "pod$uid" -e "pod$(echo "$uid" | tr - _)" [0-9]*/cgroup); do
    net=${proc}/$(dirname "$cgroup")/net
    sockets=$(cat "$net/tcp" 2>/dev/null) || continue
    echo "pod $uid"
    { echo "$sockets"; cat "$net/tcp6" 2>/dev/null || :; } | grep ':0000 0A ' || :
    break
  done
done`

/** 127.0.0.0/8, also mapped to IPv6, and ::1. The kernel prints each group of four bytes in reverse. */
const loopbackAddress = /^((0{16}FFFF0000)?\w{6}7F|0{24}01000000)$/

export function parseListeners(output: string): ListenersByPod {
  const sections = output.split(/^pod /m).slice(1)
  return new Map(
    sections.map(section => {
      const sockets = [...section.matchAll(/^\s*\d+: (\w+):(\w{4}) /gm)]
      const listPorts = (isLocal: boolean): readonly number[] => [
        ...new Set(
          sockets
            .filter(([, address = '']) => loopbackAddress.test(address) === isLocal)
            .map(([, , port = '']) => Number.parseInt(port, 16)),
        ),
      ]
      return [section.split('\n', 1)[0], { open: listPorts(false), local: listPorts(true) }]
    }),
  )
}

/** Takes one round trip to each node. */
export async function readListeners(reach: Pick<Reach, 'readOn'>, pods: readonly Pod[]): Promise<ListenersByPod> {
  const byNode = indexBy([...new Set(pods)], ({ spec }) => (spec.nodeName ? [spec.nodeName] : []))
  const answers = [...byNode].map(async ([node, onNode]) => {
    const script = listenersScript(onNode.flatMap(({ metadata }) => metadata.uid ?? []))
    const answer = await reach.readOn(node, script).catch(() => undefined)
    return answer?.is === 'present' ? [...parseListeners(answer.state)] : []
  })
  return new Map((await Promise.all(answers)).flat())
}

/** The endpoints that are known not to listen on the target of a port. */
export const findClosed = (port: ServicePort, endpoints: readonly Pod[], listeners: ListenersByPod): readonly Pod[] =>
  endpoints.filter(pod => {
    const target = resolvePort(pod, port.targetPort ?? port.port)
    return target !== undefined && listeners.get(pod.metadata.uid)?.open.includes(target) === false
  })

/** Follows the name of the Service. Undefined if each endpoint listens, or may. */
export function describeClosedPort(
  port: ServicePort,
  endpoints: readonly Pod[],
  listeners: ListenersByPod,
): string | undefined {
  const { targetPort = port.port } = port
  const mapping = `forwards port ${port.port} to targetPort ${targetPort}`
  if (endpoints.length > 0 && endpoints.every(pod => resolvePort(pod, targetPort) === undefined))
    return `${mapping}, but no port of its pods has that name`
  const closed = findClosed(port, endpoints, listeners)
  const [pod] = closed
  if (!pod) return undefined
  const { open = [], local = [] } = listeners.get(pod.metadata.uid) ?? {}
  const where = endpoints.length === 1 ? 'its pod' : `${closed.length} of its ${endpoints.length} pods`
  if (local.includes(resolvePort(pod, targetPort) ?? 0))
    return `${mapping}, which is bound to localhost in ${where}; it has to be bound to 0.0.0.0`
  const instead = open.length > 0 ? `; the program listens on ${open.join(', ')}` : ''
  return `${mapping}, on which nothing listens in ${where}${instead}`
}
