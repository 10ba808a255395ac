/** The snapshot of a cluster. Kubernetes and the nodes are asked, and never the app. */
import type { AnyObject, Job, Node, Pod, Service } from '../../api/objects.ts'
import type { ClusterReader } from '../../api/reader.ts'
import { diagnosePods } from '../../nodes/pods-ready.ts'
import { readClaimWarnings, readPods, readWarnings } from '../diagnosis.ts'
import { podTemplatePath } from '../references.ts'
import { endpointsOf, isServing, readListeners } from '../service-ports.ts'
import { statusOf } from '../status.ts'
import { findFailure, isFaulty } from './pod-failures/cause.ts'
import { hasEnded, listWarnings, type Nodes, readTime } from './pod-failures/evidence.ts'
import { findRefusal } from './pod-failures/refusal.ts'
import { belongsTo, type History, type LabSnapshot, type Snapshot, servicesOf, type Workload } from './snapshot.ts'
import { mayBeStarting, record } from './timing.ts'

type Found = Pick<Workload, 'declared' | 'live'>

/** All but the ports. Takes one round trip to the API; only a workload in trouble costs more. */
export async function snapshotCluster(
  reader: ClusterReader,
  hosts: Nodes,
  { lab, catalog }: Pick<LabSnapshot, 'lab' | 'catalog'>,
  found: readonly Found[],
): Promise<LabSnapshot> {
  const hasPolicies = catalog.bundles.some(({ system }) => system === 'policies')
  const [now, pods, jobs, nodes, services, policies, namespaces, warnings] = await Promise.all([
    readTime(reader),
    reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }),
    reader.list<Job>({ apiVersion: 'batch/v1', kind: 'Job' }),
    reader.list<Node>({ apiVersion: 'v1', kind: 'Node' }),
    reader.list<Service>({ apiVersion: 'v1', kind: 'Service' }),
    hasPolicies ? reader.list({ apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy' }) : [],
    hasPolicies ? reader.list({ apiVersion: 'v1', kind: 'Namespace' }) : [],
    listWarnings(reader),
  ])

  async function examine({ declared, live }: Found): Promise<Workload> {
    const own = live && podTemplatePath(live) ? pods.filter(pod => belongsTo(pod, live)) : []
    // A Job that has completed keeps the pods of its failed attempts.
    const isWell = (object: AnyObject) =>
      statusOf(object).ready && (object.kind === 'Job' || !own.some(pod => isFaulty(pod, now)))
    if (!live || isWell(live)) return { declared, live, pods: own }
    const { current, outdated } = await readPods(reader, live)
    const failure = await (current.length > 0
      ? findFailure(reader, hosts, current, warnings, now)
      : declared.bundle.numbered
        ? undefined
        : findRefusal(reader, live))
    return {
      declared,
      live,
      pods: own,
      outdated,
      failure,
      reasons: failure ? [] : await readReasons(reader, live, own),
    }
  }
  const workloads = await Promise.all(found.map(examine))
  return {
    lab,
    catalog,
    now,
    workloads,
    pods,
    jobs,
    nodes,
    services,
    policies,
    namespaces,
    warnings,
    listeners: new Map(),
  }
}

async function readReasons(reader: ClusterReader, live: AnyObject, pods: readonly Pod[]): Promise<readonly string[]> {
  const pod = pods.find(each => !isServing(each))
  if (!pod) return readWarnings(reader, live)
  return (await Promise.all([diagnosePods(reader, [pod]), readClaimWarnings(reader, pod)])).flat()
}

const listOwnPods = (snapshot: Snapshot): readonly Pod[] => [
  ...snapshot.workloads.flatMap(({ pods }) => pods),
  ...servicesOf(snapshot).flatMap(({ service }) => endpointsOf(service, snapshot.pods)),
]

/** Adds the ports of the apps' pods to snapshots of one moment. Takes one round trip to each node. */
export async function addPorts(
  hosts: Nodes,
  snapshots: readonly Snapshot[],
  others: readonly Pod[] = [],
): Promise<readonly Snapshot[]> {
  const running = [...snapshots.flatMap(listOwnPods), ...others].filter(pod => !hasEnded(pod))
  const listeners = await readListeners(hosts, running)
  return snapshots.map(snapshot => ({ ...snapshot, listeners }))
}

/** Keeps the history of a run that waits. */
export class Watch {
  #history: Omit<History, 'began'>

  constructor(run: Pick<History, 'limitSeconds' | 'hasChanged'>) {
    this.#history = { ...run, cpu: new Map(), progress: new Map() }
  }

  /** Like `addPorts`, and adds the history up to this moment. */
  async follow(hosts: Nodes, snapshots: readonly Snapshot[]): Promise<readonly Snapshot[]> {
    const [first] = snapshots
    if (!first) return []
    const starting = first.pods.filter(pod => mayBeStarting(pod, first, this.#history.limitSeconds))
    const seen = await addPorts(hosts, snapshots, starting)
    const history = record({ began: first.now, ...this.#history }, seen[0] ?? first)
    this.#history = history
    return seen.map(snapshot => ({ ...snapshot, history }))
  }
}
