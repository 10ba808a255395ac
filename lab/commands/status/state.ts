// Reads the state of a lab and evaluates its health, for `status` and for drills.

import { setTimeout } from 'node:timers/promises'
import { AndamioError, type ExitCode, exitCode, isError } from '../../../engine/errors.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { counted } from '../../../engine/report/text.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import type { Node, Pod, Service } from '../../../kube/api/objects.ts'
import { nodeReadiness } from '../../../kube/api/readiness.ts'
import { type AddonName, addons, describeAddonProblem, readAddon } from '../../../kube/kubeadm/addons.ts'
import type { Verdict } from '../../../kube/manifest/judge/verdict.ts'
import { findFirewallProblem, firewallScript } from '../../../kube/nodes/firewall.ts'
import { expectPresent } from '../../../kube/nodes/target.ts'
import { dnsPart, testAdmissionWebhooks, testNetwork, testSystems } from '../../steps/cluster/requests.ts'
import { newestBackup } from '../backup/history.ts'
import { type Apps, addAppCauses, readApps, withoutAppPods } from './apps.ts'
import { apiServerCauses, type Cause, type ClusterObjects, hostCauses, objectCauses } from './causes.ts'

import { type ControlPlaneLine, controlPlaneFindings, type Evidence, readEvidence } from './control-plane.ts'
import { diskCauses } from './disks.ts'
import { type LostNode, readLostNodes } from './lost-nodes.ts'
import type { Outages } from './outages.ts'
import { findFailingPods, findMountErrors } from './pods.ts'
import { serviceCauses } from './services.ts'
import { findDeletedClaims, findStaleAddress, findUnfinishedRestore, findUnfinishedRun } from './unfinished.ts'

export interface ObservedCluster extends ClusterObjects {
  readonly services: readonly Service[]
  readonly serviceCauses: readonly Cause[]
  readonly claimCauses: readonly Cause[]
  readonly lostNodes: readonly LostNode[]
  /** Outages of the objects that the inventory declares. */
  readonly outages: readonly Cause[]
}

/** Why the cluster cannot be read. `exit` is set for a failure, but not for an unbuilt or stopped lab. */
interface UnreadableCluster {
  readonly why: string
  readonly exit?: ExitCode
}

export interface LabState {
  readonly seen: ObservedCluster | UnreadableCluster
  readonly findings: readonly ControlPlaneLine[]
  readonly firewalls: readonly Failure[]
  readonly causes: readonly Cause[]
  readonly verdicts: readonly Verdict[]
}

/** Reads hosts and API in parallel, tolerating unreachable ones. With `outages`, also sends test requests, and judges the apps. */
export async function readState(run: Run, outages?: Outages): Promise<LabState> {
  const reading = readEvidence(run)
  const [seen, evidence, firewalls, disks, hostOutages = []] = await Promise.all([
    readCluster(run, reading, outages?.inCluster),
    reading,
    closedFirewalls(run),
    diskCauses(run),
    outages?.onHosts,
  ])
  const findings = controlPlaneFindings(evidence)
  // Cluster causes suggest repairs by `up`, which does not manage a manual cluster.
  if (run.lab.manualCluster)
    return { seen, findings, firewalls, verdicts: [], causes: [...disks, ...hostOutages, ...findUnfinishedRun(run)] }
  const onHosts = hostCauses({ ...run.lab, backup: await newestBackup(run) }, run.hosts.found, evidence)
  // For an inactive unit, the cause from the host's state is more specific than its resource's health probe.
  const explained = evidence.hosts.flatMap(({ host, inactive }) => inactive.map(({ unit }) => `${unit} on ${host}`))
  // Reported only if the cluster responds; otherwise they are consequences, or less urgent.
  const roleCauses = hostOutages.filter(({ part }) => !explained.includes(part))
  const hasHostFault = firewalls.length > 0 || [...onHosts, ...roleCauses].some(isError)
  const sendsRequests = outages !== undefined && !hasHostFault
  const noApps: Apps = { judged: [] }
  const [others, apps] = await Promise.all([
    'nodes' in seen
      ? clusterCauses(run, seen, onHosts, sendsRequests).then(causes => [...roleCauses, ...causes])
      : apiServerCauses(run, evidence, onHosts),
    'nodes' in seen && outages ? readApps(run) : noApps,
  ])
  const repairs = 'nodes' in seen ? [...seen.outages, ...seen.serviceCauses] : []
  const causes = addAppCauses([...disks, ...onHosts, ...others], repairs, apps)
  return {
    seen,
    findings,
    firewalls,
    verdicts: apps.judged.map(({ verdict }) => verdict),
    causes: [...findUnfinishedRestore(run), ...causes, ...findUnfinishedRun(run)],
  }
}

/** Network and webhook faults hide pod failures. DNS and system requests count only if nothing else has failed. */
async function clusterCauses(
  run: Run,
  seen: ObservedCluster,
  onHosts: readonly Cause[],
  sendsRequests: boolean,
): Promise<readonly Cause[]> {
  const listObjectCauses = (known: readonly Cause[]) => [
    ...seen.claimCauses,
    ...seen.outages,
    ...objectCauses(run.lab, seen, known),
    ...seen.serviceCauses,
  ]
  if (!sendsRequests || nodesUnready(run, seen).length > 0) return listObjectCauses(onHosts)
  const isHealthy = seen.failing.size === 0 && !listObjectCauses(onHosts).some(isError)
  const { reader } = expectPresent(await run.hosts.api(cluster), 'The cluster')
  const [network, admission] = await Promise.all([testNetwork(run, reader), testAdmissionWebhooks(run, reader)])
  const causes = [...network.filter(({ part }) => isHealthy || part !== dnsPart), ...admission]
  const systems = isHealthy && causes.length === 0 ? await testSystems(run) : []
  return [...causes, ...systems, ...listObjectCauses([...onHosts, ...causes])]
}

/** Lists why the lab is unhealthy: `unavailable` has what is missing or unreachable, `unready` all other problems. */
export function listHealthProblems(
  run: Run,
  { seen, findings, firewalls, causes }: LabState,
): Record<'unavailable' | 'unready', readonly string[]> {
  const unavailable = [...unavailableHosts(run), ...('why' in seen ? [seen.why.replace(/\.$/, '')] : [])]
  const symptoms = [
    ...('nodes' in seen ? [...nodesUnready(run, seen), ...podsUnready(seen), ...listAddonProblems(seen)] : []),
    ...firewalls.map(({ message }) => message),
    ...findings.flatMap(({ trouble }) => trouble ?? []),
  ]
  // Some causes have no symptom yet: a node stays Ready for a while without its kubelet.
  const hidden = unavailable.length + symptoms.length > 0 ? [] : causes.filter(isError)
  return { unavailable, unready: [...symptoms, ...hidden.map(({ message }) => message)] }
}

/** `CoreDNS is scaled to 0 replicas: names do not resolve in pods`. */
export const listAddonProblems = (seen: ObservedCluster): readonly string[] =>
  seen.addons.flatMap(addon => describeAddonProblem(addon.name, addon) ?? [])

export const unavailableHosts = ({ lab, hosts: { found } }: Run): readonly string[] =>
  lab.hosts.flatMap(({ name }) => {
    const { is } = found.get(name) ?? { is: 'absent' }
    return is === 'running' ? [] : [`${name} is ${is}`]
  })

const nodesUnready = ({ lab }: Run, { nodes }: ObservedCluster): readonly string[] =>
  (lab.groups.get('cluster') ?? []).flatMap(host => {
    const node = nodes.find(({ metadata }) => metadata.name === host)
    if (node === undefined) return [`${host} is not a node`]
    return nodeReadiness(node).ready ? [] : [`node ${host} is not Ready`]
  })

const podsUnready = ({ pods, failing }: ObservedCluster): readonly string[] =>
  failing.size === 0 ? [] : [`${failing.size} of ${counted(pods.length, 'pod')} not ready`]

/** Problems with the nodes' firewalls that affect pods; nodes that do not answer are reported separately. */
async function closedFirewalls(run: Run): Promise<readonly Failure[]> {
  const nodes = run.lab.groups.get('cluster') ?? []
  const found = nodes.map(async host => {
    const answer = await run
      .reach()
      .readOn(host, firewallScript)
      .catch(() => undefined)
    return (answer?.is === 'present' && findFirewallProblem(run.view(host), answer.state)) || []
  })
  return (await Promise.all(found)).flat()
}

/** Time limit of a status call, shorter than that of a build. */
const limitSeconds = 20

/** Returns the objects, or why they cannot be read. Does not wait if the hosts show that the API is down. */
async function readCluster(
  run: Run,
  evidence: Promise<Evidence>,
  outages?: Outages['inCluster'],
): Promise<ObservedCluster | UnreadableCluster> {
  const exit = exitCode.unreachable
  const timedOut = { why: `The cluster did not answer within ${limitSeconds} s.`, exit }
  const timer = new AbortController()
  const limit = setTimeout(limitSeconds * 1000, timedOut, { signal: timer.signal })
  const down = evidence.then(({ whyNoApi }) => (whyNoApi ? { why: `The API is down: ${whyNoApi}.`, exit } : limit))
  try {
    return await Promise.race([readObjects(run, outages), limit, down])
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    const { message, cause } = error.failure
    return { why: cause ? `${message}: ${cause}` : message, exit: error.exit }
  } finally {
    timer.abort()
  }
}

async function readObjects(run: Run, outages?: Outages['inCluster']): Promise<ObservedCluster | UnreadableCluster> {
  const session = await run.hosts.api(cluster)
  if (session.is === 'absent') return { why: 'There is no cluster.' }
  // A stopped control plane is a state to show, not a failure.
  if (session.is === 'unknown') return { why: `The state of the cluster is unknown: ${session.why}.` }
  const { reader } = session.state
  const [nodes, pods, services, claims, staleAddress, ...states] = await Promise.all([
    reader.list<Node>({ apiVersion: 'v1', kind: 'Node' }),
    reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }),
    reader.list<Service>({ apiVersion: 'v1', kind: 'Service' }),
    reader.list({ apiVersion: 'v1', kind: 'PersistentVolumeClaim' }),
    findStaleAddress(run, reader),
    ...(Object.keys(addons) as AddonName[]).map(async name => ({ name, ...(await readAddon(reader, name)) })),
  ])
  const off = [...run.hosts.found].flatMap(([host, { is }]) => (is === 'stopped' || is === 'absent' ? host : []))
  const failing = await findFailingPods(reader, pods)
  return {
    nodes,
    pods,
    lostNodes: await readLostNodes(reader, { nodes, pods, off }),
    // With `outages`, the apps are judged.
    failing: outages ? withoutAppPods(run, failing) : failing,
    mountErrors: await findMountErrors(reader, pods),
    services,
    addons: states,
    serviceCauses: await serviceCauses(run, reader, services, pods),
    claimCauses: [...staleAddress, ...(await findDeletedClaims(run.lab, reader, claims, pods))],
    outages: (await outages) ?? [],
  }
}
