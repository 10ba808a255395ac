import { join } from 'node:path'
import { parseCertificate } from '../../../engine/pki/renewal.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import type { Json } from '../../../engine/report/events.ts'
import { counted } from '../../../engine/report/text.ts'
import { raw, sh } from '../../../engine/shell/sh.ts'
import { readStored } from '../../../engine/state/atomic.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { type Alarm, alarmFailures, readAlarm } from '../../../kube/control-plane/alarms.ts'
import { certificatesScript, type Expiry, nextExpiry } from '../../../kube/control-plane/certificates.ts'
import {
  describeHealth,
  type EtcdMember,
  findEtcdHosts,
  hasQuorum,
  readMembers,
} from '../../../kube/control-plane/etcd.ts'
import { type EtcdData, etcdDataScript, parseEtcdData } from '../../../kube/control-plane/etcd-data.ts'
import { type Component, components, type NodePaths, nodePaths } from '../../../kube/kubeadm/config.ts'
import { type Files, parseFiles, readerOf } from '../../../kube/nodes/target.ts'
import { systemsIn } from '../../inventory/lab-systems.ts'

/** A line of `status`, which may also say that all is well. */
export interface ControlPlaneLine {
  readonly text: string
  readonly data: Readonly<Record<string, Json>>
  /** Describes the problem, if it makes the lab unhealthy. */
  readonly trouble?: string | undefined
}

/** A component whose process does not run. */
export interface StoppedComponent {
  readonly name: Component
  /** `aside`: the manifest is in /etc/kubernetes, where the kubelet does not look. */
  readonly manifest: 'in place' | 'aside' | 'missing'
  /** The last error in its log. */
  readonly error: string | undefined
}

/** The state of a node or an etcd host, read over SSH. */
export interface HostEvidence {
  readonly host: string
  /** The components that should run on this host. */
  readonly components: readonly Component[]
  readonly stopped: readonly StoppedComponent[]
  /** Units that are not active, with their systemd state. */
  readonly inactive: readonly { readonly unit: string; readonly state: string }[]
  readonly hasIpForwarding: boolean
  /** Undefined if the host should not run etcd, and during kubeadm init or join. */
  readonly etcd: EtcdData | undefined
  /** Its API server has `--anonymous-auth=false`, and so rejects the kubelet's HTTP probes. */
  readonly refusesProbes: boolean
  readonly files: Files
}

/** The state read from the hosts, which is available even while the API is down. */
export interface Evidence {
  /** The reachable hosts that have been part of the cluster. */
  readonly hosts: readonly HostEvidence[]
  /** Reachable workers without the cluster's CA, as after `kubeadm reset`. */
  readonly unjoined?: readonly string[]
  readonly etcdHosts: readonly string[]
  /** Undefined for a single-member etcd, and if no member answers. */
  readonly members: readonly EtcdMember[] | undefined
  readonly alarm: Alarm | null
  /** Expiry dates of the certificates issued by the lab's CA. */
  readonly expiries: readonly Expiry[]
  /** Set if the above proves that no API server can answer. */
  readonly whyNoApi: string | undefined
}

/** Prints lines as `filesScript` does; nothing on a host without a cluster's CA. */
export const evidenceScript = (names: readonly Component[], paths: NodePaths = nodePaths()): string => sh`
if [ -e ${paths.ca} ] || [ -e ${paths.kubernetes}/pki/etcd/ca.crt ]; then
  echo "units:containerd $(systemctl is-active containerd)"
  echo "units:kubelet $(systemctl is-active kubelet)"
  if [ -e ${paths.apiProxy}/haproxy.cfg ]; then echo "units:api-proxy $(systemctl is-active api-proxy)"; fi
  echo "forwarding:$(cat /proc/sys/net/ipv4/ip_forward)"
  if [ -e ${paths.initMarker} ] || [ -e ${paths.joinMarker} ]; then echo 'unfinished:'; fi
  if [ -e ${paths.kubernetes}/pki/etcd/ca.crt ]; then echo 'etcd CA:'; fi
  if grep -qse --anonymous-auth=false ${paths.manifests}/kube-apiserver.yaml && grep -q httpGet ${paths.manifests}/kube-apiserver.yaml; then echo 'refuses probes:'; fi
  ${raw(etcdDataScript(paths))}
  for name in ${names}; do
    if pidof -q "$name"; then continue; fi
    if [ -e ${paths.manifests}/"$name.yaml" ]; then echo "stopped $name:in place"
    elif [ -e ${paths.kubernetes}/"$name.yaml" ]; then echo "stopped $name:aside"
    else echo "stopped $name:missing"; fi
    log=$(ls -t /var/log/pods/kube-system_"$name"-*/"$name"/*.log 2>/dev/null | head -n 1)
    error=$(tail -n 5 -- "$log" 2>/dev/null | grep -E ${errorLine} | tail -n 1 | cut -d' ' -f4-)
    echo "error $name:$error"
  done
  ${raw(names.length > 0 ? certificatesScript(paths) : '')}
fi`

/** In the log of a container: errors of cobra, klog, Go's flag package and runtime, and zap. */
const errorLine = ' F (Error|[EF][0-9]{4}|flag provided|panic|."level":"(error|fatal|panic)")'

export function parseEvidence(host: string, names: readonly Component[], output: string): HostEvidence | undefined {
  const files = parseFiles(output)
  const states = files.get('units')?.trim().split('\n')
  if (!states) return undefined
  const stopped = names.flatMap(name => {
    const manifest = files.get(`stopped ${name}`)?.trim() as StoppedComponent['manifest'] | undefined
    return manifest ? [{ name, manifest, error: files.get(`error ${name}`)?.trim() || undefined }] : []
  })
  const inactive = states.flatMap(line => {
    const [unit = '', state = 'unknown'] = line.trim().split(' ')
    return state === 'active' ? [] : [{ unit, state }]
  })
  const forwards = files.get('forwarding')?.trim() !== '0'
  // A worker that the inventory has promoted has no etcd CA yet.
  const isMember = names.includes('etcd') && files.has('etcd CA') && !files.has('unfinished')
  const etcd = isMember ? parseEtcdData(files, nodePaths()) : undefined
  return {
    host,
    components: names,
    stopped,
    inactive,
    hasIpForwarding: forwards,
    etcd,
    refusesProbes: files.has('refuses probes'),
    files,
  }
}

const runs = ({ components, stopped }: HostEvidence, name: Component): boolean =>
  components.includes(name) && !stopped.some(other => other.name === name)

export async function readEvidence(run: Run): Promise<Evidence> {
  const hostsOf = (group: string) => run.lab.groups.get(group) ?? []
  const controlPlanes = hostsOf(controlPlaneGroup)
  const etcdHosts = await findEtcdHosts({ ...run.reach(), hostsOf })
  const unjoined: string[] = []
  const answers = [...new Set([...controlPlanes, ...etcdHosts, ...hostsOf('cluster')])].map(async host => {
    const names = components.filter(name => (name === 'etcd' ? etcdHosts : controlPlanes).includes(host))
    const answer = await run
      .reach()
      .readOn(host, evidenceScript(names))
      .catch(() => undefined)
    if (answer?.is === 'present' && answer.state.trim() === '' && names.length === 0) unjoined.push(host)
    return (answer?.is === 'present' && parseEvidence(host, names, answer.state)) || []
  })
  const hosts = (await Promise.all(answers)).flat()
  const withEtcd = hosts.filter(host => runs(host, 'etcd')).map(({ host }) => host)
  const [etcd, alarm, expiries] = await Promise.all([
    etcdHosts.length > 1 ? readMembers(readerOf(run.reach()), withEtcd) : undefined,
    readAlarm(readerOf(run.reach()), withEtcd),
    readExpiries(run),
  ])
  const members = etcd?.is === 'present' ? etcd.state : undefined
  const isStoppedOnAll = (name: Component, all: readonly string[]): boolean =>
    all.length > 0 && all.every(wanted => hosts.some(seen => seen.host === wanted && !runs(seen, name)))
  const reasons = [
    isStoppedOnAll('etcd', etcdHosts) && 'etcd is not running',
    members && !hasQuorum(members) && 'etcd has no quorum',
    isStoppedOnAll('kube-apiserver', controlPlanes) && 'no API server is running',
  ]
  const whyNoApi = reasons.find(Boolean) || undefined
  return {
    hosts,
    unjoined: unjoined.sort(),
    etcdHosts,
    members,
    alarm: alarm.is === 'present' ? alarm.state : null,
    expiries,
    whyNoApi,
  }
}

/** The state folder also has certificates of systems that were switched off, which nothing renews. */
export async function readExpiries(run: Run): Promise<readonly Expiry[]> {
  const systems = systemsIn(run).flatMap(({ system, use }) =>
    use.credentials?.certificate.length ? [system.name] : [],
  )
  const names = ['ca', ...(run.lab.groups.get('registry')?.length ? ['registry'] : []), ...systems]
  const expiries = names.map(async name => {
    const file = `pki/${name}.crt`
    const certificate = parseCertificate(readStored(join(run.stateFolder, file)) ?? '')
    return certificate ? [{ file, at: new Date(certificate.validTo) }] : []
  })
  return (await Promise.all(expiries)).flat()
}

/** Processes, etcd's quorum and alarm, certificates. */
export const controlPlaneFindings = ({ hosts, members, alarm, expiries }: Evidence): readonly ControlPlaneLine[] => [
  ...processFindings(hosts),
  ...(members ? [etcdFinding(members)] : []),
  ...(alarm ? [{ text: `ETCD  alarm ${alarm}`, data: { alarm }, trouble: alarmFailures[alarm].message }] : []),
  ...expiryFindings({ hosts, expiries }),
]

const processFindings = (hosts: readonly HostEvidence[]): readonly ControlPlaneLine[] =>
  hosts.flatMap(({ host, stopped }) =>
    stopped.map(({ name: component }) => {
      const trouble = `${component} is not running on ${host}`
      return { text: `CONTROL PLANE  ${trouble}`, data: { controlPlane: host, component, running: false }, trouble }
    }),
  )

function etcdFinding(members: readonly EtcdMember[]): ControlPlaneLine {
  const healthy = members.filter(({ isHealthy }) => isHealthy).length
  const quorum = hasQuorum(members)
  const health = `${quorum ? '' : 'no quorum: '}${describeHealth(members)}`
  const trouble = healthy < members.length ? `etcd: ${health}` : undefined
  return { text: `ETCD  ${health}`, data: { etcd: { members: members.length, healthy, quorum } }, trouble }
}

export function expiryFindings(
  { hosts, expiries }: Pick<Evidence, 'hosts' | 'expiries'>,
  now = new Date(),
): readonly ControlPlaneLine[] {
  const [next] = hosts
    .flatMap(({ host, files }) => [nextExpiry(files, nodePaths()) ?? []].flat().map(expiry => ({ host, ...expiry })))
    .concat(expiries.map(expiry => ({ host: 'this machine', ...expiry })))
    .sort((a, b) => a.at.getTime() - b.at.getTime())
  if (!next) return []
  const days = Math.floor((next.at.getTime() - now.getTime()) / 86_400_000)
  const [what, day] = [`${next.file} on ${next.host}`, next.at.toISOString().slice(0, 10)]
  const trouble = days < 0 ? `${what} expired on ${day}` : undefined
  const text = `CERTIFICATES  ${trouble ?? `the next expires on ${day}, in ${counted(days, 'day')}: ${what}`}`
  return [{ text, data: { certificate: what, expires: next.at.toISOString() }, trouble }]
}
