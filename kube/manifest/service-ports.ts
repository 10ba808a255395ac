// Whether the pods of a Service listen on its ports. The nodes are asked, and never the pods: a fragile program may
// crash on a connection without data.
import type { Reach } from '../../engine/resource/probe.ts'
import { sh } from '../../engine/shell/sh.ts'
import type { Pod, Service } from '../api/objects.ts'
import { podState } from '../api/readiness.ts'
import { indexBy } from './catalog.ts'
import { isMapping } from './read/parsed.ts'
import { valuesAt } from './references.ts'

type ContainerPort = { readonly name?: string; readonly containerPort: number }
export type ServicePort = NonNullable<Service['spec']['ports']>[number]

export const hasSelector = ({ spec }: Service): boolean =>
  spec.type !== 'ExternalName' && Object.keys(spec.selector ?? {}).length > 0

export function podsOf({ metadata: { namespace }, spec }: Service, pods: readonly Pod[]): readonly Pod[] {
  const wanted = Object.entries(spec.selector ?? {})
  const isSelected = ({ metadata }: Pod): boolean =>
    metadata.namespace === namespace && wanted.every(([key, value]) => metadata.labels?.[key] === value)
  return wanted.length > 0 ? pods.filter(isSelected) : []
}

export const isServing = (pod: Pod): boolean => pod.status.phase === 'Running' && podState(pod).ready

/** The pods behind the ready endpoints of a Service. */
export const endpointsOf = (service: Service, pods: readonly Pod[]): readonly Pod[] =>
  hasSelector(service) ? podsOf(service, pods).filter(isServing) : []

export const portsOf = (pod: Pod): readonly ContainerPort[] =>
  ['containers', 'initContainers']
    .flatMap(list => valuesAt(pod, `spec.${list}.ports`))
    .filter(isMapping) as ContainerPort[]

export const tcpPortsOf = ({ spec }: Service): readonly ServicePort[] =>
  (spec.ports ?? []).filter(({ protocol = 'TCP' }) => protocol === 'TCP')

/** The number of a port of a pod; undefined if no port has this name. */
export const resolvePort = (pod: Pod, port: number | string): number | undefined =>
  typeof port === 'number' ? port : portsOf(pod).find(({ name }) => name === port)?.containerPort

export const targetOf = (pod: Pod, { port, targetPort = port }: ServicePort): number | undefined =>
  resolvePort(pod, targetPort)

/** The TCP ports on which a pod listens. */
export interface Listeners {
  readonly open: readonly number[]
  /** Bound to a loopback address, which no Service reaches. */
  readonly local: readonly number[]
  /** Bound to IPv6 alone, whereas Services use IPv4. */
  readonly ipv6Only?: readonly number[]
  /** The UDP ports that other pods can reach. */
  readonly udp?: readonly number[]
  /** The CPU time of its processes. A program that is starting uses some. */
  readonly cpuSeconds?: number
  /** `tail` or `sleep`, if the pod only runs that to stay alive, and so will never open a port. */
  readonly placeholder?: string | undefined
}

export const startInForeground = "Let the container's command start the program, in the foreground."

/** By the uid of a pod. A pod is missing if its node does not answer, or shows none of its processes. */
export type ListenersByPod = ReadonlyMap<string | undefined, Listeners>

/** A cgroup has the pod's uid, with underscores if systemd manages the cgroups. */
const cgroupPatterns = (uid: string): readonly string[] => ['-e', `pod${uid}`, '-e', `pod${uid.replaceAll('-', '_')}`]

/**
 * Prints the processes of the pods, and the listening sockets of one process of each, which shows its whole network
 * namespace. Each part begins with a pid. Only `ss` shows whether a socket on `::` refuses IPv4. A `sleep` with a very
 * long duration gets a line with its `cmdline`. Starting a program is slow on a local host, so each reads all pods.
 */
export const listenersScript = (uids: readonly string[], proc = '/proc'): string => sh`cd ${proc}
pods= pids= firsts= tables= stats= sleeps=
for member in $(grep -sHoF -m 1 ${uids.flatMap(cgroupPatterns)} [0-9]*/cgroup); do
  pid=\${member%%/*} pod=\${member#*:}
  [ -r "$pid/net/tcp" ] || continue
  echo "$member"
  pids="$pids $pid" stats="$stats $pid/stat"
  case "$pods " in *" $pod "*) continue ;; esac
  pods="$pods $pod" firsts="$firsts $pid" tables="$tables $pid/net/tcp $pid/net/tcp6 $pid/net/udp $pid/net/udp6"
done
[ -n "$pids" ] || exit 0
sockets=$(grep -sHE ':0000 0[A7] ' $tables) || :
states=$(cat $stats 2>/dev/null) || :
printf '%s\n' "$sockets" "$states"
for pid in $firsts; do
  case $sockets in *"$pid/net/tcp6:"*) echo "$pid/ss"; nsenter --net="$pid/ns/net" ss -Hltne6 2>/dev/null || : ;; esac
done
for pid in $pids; do case $states in *"$pid (sleep)"*) sleeps="$sleeps $pid/cmdline" ;; esac; done
[ -z "$sleeps" ] || grep -lszxE 'inf(inity)?|[1-9][0-9]{3,}s?|[1-9][0-9]*[hd]' $sleeps || :`

/** 127.0.0.0/8, also mapped to IPv6, and ::1. The kernel prints each group of four bytes in reverse. */
const loopbackAddress = /^((0{16}FFFF0000)?\w{6}7F|0{24}01000000)$/

/** The states of a TCP socket that listens, and of a UDP socket without a peer. */
const states = { tcp: '0A', udp: '07' }

/** Linux reports CPU time in these units on every architecture. */
const ticksPerSecond = 100

export function parseListeners(output: string): ListenersByPod {
  const members = [...output.matchAll(/^(\d+)\/cgroup:pod(\S+)/gm)]
  const uids = new Map(members.map(([, pid, uid = '']) => [Number(pid), uid.replaceAll('_', '-')]))
  const parts = indexBy(output.split(/^(?=\d+[/ ])/m), part => [uids.get(Number.parseInt(part, 10)) ?? []].flat())
  return new Map([...parts].map(([uid, ofPod]) => [uid, parsePod(ofPod.join(''))]))
}

function parsePod(section: string): Listeners {
  const sockets = [...section.matchAll(/^\d+\/net\/\w+: *\d+: (\w+):(\w{4}) \S+ (\w\w) /gm)].map(
    ([, address = '', port = '', state]) => ({
      port: Number.parseInt(port, 16),
      state,
      isLocal: loopbackAddress.test(address),
      isIpv6: address.length > 8,
    }),
  )
  const refuseIpv4 = [...section.matchAll(/^LISTEN +\d+ +\d+ +\[::\]:(\d+) .*\bv6only:1/gm)].map(([, port]) =>
    Number(port),
  )
  const portsWhere = (test: (socket: (typeof sockets)[number]) => boolean): readonly number[] => [
    ...new Set(sockets.filter(test).map(({ port }) => port)),
  ]
  const open = portsWhere(
    ({ port, state, isLocal, isIpv6 }) => state === states.tcp && !isLocal && !(isIpv6 && refuseIpv4.includes(port)),
  )
  // The fields utime, stime, cutime and cstime of proc_pid_stat(5).
  const ticks = [...section.matchAll(/^\d+ \(.*\) (?:\S+ ){11}(\d+) (\d+) (\d+) (\d+) /gm)].flatMap(times =>
    times.slice(1),
  )
  return {
    open,
    local: portsWhere(({ state, isLocal }) => state === states.tcp && isLocal),
    ipv6Only: refuseIpv4.filter(port => !open.includes(port)),
    udp: portsWhere(({ state, isLocal }) => state === states.udp && !isLocal),
    cpuSeconds: ticks.reduce((sum, time) => sum + Number(time), 0) / ticksPerSecond,
    placeholder: sockets.length === 0 ? findPlaceholder(section) : undefined,
  }
}

/** These do nothing while they wait for a child. The kernel keeps 15 characters of a script's name. */
const shellOrInit = /^((a|ba|da)?sh|.*\.sh|docker-entrypoi|tini|dumb-init)$/

function findPlaceholder(section: string): string | undefined {
  const processes = [...section.matchAll(/^(\d+) \((.*)\) [^Z] (\d+) /gm)]
    .map(([, pid, name = '', parent]) => ({ pid, name, parent }))
    .filter(({ name }) => name !== 'pause')
  const active = processes.filter(
    ({ pid, name }) => !shellOrInit.test(name) || !processes.some(({ parent }) => parent === pid),
  )
  const neverEnds = ({ pid, name }: (typeof processes)[number]): boolean =>
    name === 'tail' || (name === 'sleep' && section.includes(`\n${pid}/cmdline`))
  return active.every(neverEnds) ? active[0]?.name : undefined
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

/** Whether other pods reach this one at the target of a port. Undefined if its node has not said. */
export function listensOn(pod: Pod, port: ServicePort, listeners: ListenersByPod): boolean | undefined {
  const target = targetOf(pod, port)
  if (target === undefined) return false
  const found = listeners.get(pod.metadata.uid)
  // SCTP sockets are not read.
  return found && (port.protocol === 'SCTP' || (port.protocol === 'UDP' ? found.udp : found.open)?.includes(target))
}
