/** What a verdict is decided from. Kubernetes and the nodes are asked; the app itself only at its HTTP addresses. */
import type { Run } from '../../../engine/play/run/run.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import { type AnyObject, type Event, keyOf, type Pod, refOf, type Service } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import type { AppImage } from '../../../kube/images/context.ts'
import type { Catalog, Declared } from '../../../kube/manifest/catalog.ts'
import { readPods } from '../../../kube/manifest/diagnosis.ts'
import { findFailure, isFaulty, type PodFailure } from '../../../kube/manifest/judge/pod-failures/cause.ts'
import { startOf } from '../../../kube/manifest/judge/pod-failures/certainty.ts'
import { listWarnings, readTime } from '../../../kube/manifest/judge/pod-failures/evidence.ts'
import { findRefusal } from '../../../kube/manifest/judge/pod-failures/refusal.ts'
import { podTemplatePath } from '../../../kube/manifest/references.ts'
import { matches, selectorOf } from '../../../kube/manifest/selectors.ts'
import {
  endpointsOf,
  isServing,
  type ListenersByPod,
  readListeners,
  type ServicePort,
} from '../../../kube/manifest/service-ports.ts'
import { isAwaited, statusOf } from '../../../kube/manifest/status.ts'
import { diagnosePods } from '../../../kube/nodes/pods-ready.ts'
import type { ClientPort } from '../../inventory/client-ports.ts'
import type { describeNetwork } from '../check/old-addresses.ts'
import { listUnproven } from './liveness-rules.ts'
import type { Outcome, Route } from './routes.ts'

export interface Workload {
  readonly declared: Declared
  readonly live: AnyObject | undefined
  readonly pods: readonly Pod[]
  readonly failure?: PodFailure | undefined
  /** Why its pods are not ready, if no failure explains it. */
  readonly reasons?: readonly string[]
}

export interface Backend {
  readonly service: Service
  readonly port: ServicePort
}

export interface Address {
  readonly url: string
  /** Printed after the URL: its Service, and any setup that a client needs. */
  readonly remark: string
  readonly via: ClientPort
  /** The request goes from the node of `via` to this address. */
  readonly clusterIp?: string
  /** Undefined if it gets no request. */
  readonly route?: Route
  /** What is known of it without a request. */
  readonly outcome?: Outcome
  /** For a user who may not edit /etc/hosts. */
  readonly command?: string
  /** The same page through `forward`, which needs no setup. */
  readonly browserUrl?: string | undefined
  readonly isForwarded: boolean
  readonly needsHostsFile?: boolean
  /** Undefined if a route leads to no port of a Service. */
  readonly backend?: Backend | undefined
}

export interface Response extends Address {
  readonly outcome: Outcome
  /** After a server error: the end of the log of a pod behind the address. */
  readonly log?: { readonly container: Pod['spec']['containers'][number]; readonly text: string }
}

/** What the inventory and the hosts say of the addresses that an app's servers may announce. */
export interface Announcing {
  /** By their names in the manifests. A Dockerfile's `CMD` or `ENV` may hold the address. */
  readonly builds: Readonly<Record<string, AppImage>>
  readonly network: ReturnType<typeof describeNetwork>
  /** Addresses that the inventory replaces or keeps, their replacements, and those of the hosts. */
  readonly knownTexts: readonly string[]
  /** A key of `replace` whose value is `public`. */
  readonly publicKey: string | undefined
  readonly hostsWithAddress: readonly string[]
}

export interface Observation {
  readonly app: string
  /** For the commands in the advice. */
  readonly lab: Pick<Run['lab'], 'asked'>
  /** Seconds since 1970, by the cluster's clock. */
  readonly now: number
  /** What the whole lab declares. */
  readonly catalog: Catalog
  /** Those of the app that are awaited. */
  readonly workloads: readonly Workload[]
  /** Of the whole cluster, as are the policies. */
  readonly services: readonly Service[]
  readonly policies: readonly AnyObject[]
  readonly namespaces: readonly AnyObject[]
  /** In the namespaces of the apps. */
  readonly pods: readonly Pod[]
  readonly listeners: ListenersByPod
  /** Read only while a liveness probe is unproven. */
  readonly warnings: readonly Event[]
  /** Empty until the workloads and Services have been judged. */
  readonly responses: readonly Response[]
  /** Comes with the responses. */
  readonly announcing?: Announcing
}

/** What a run that waits has seen so far. */
export interface History {
  /** The longest time that a start may take. */
  readonly startSeconds: number
  readonly waitedSeconds: number
  /** The run may have started containers, which have to run for a while before they count. */
  readonly hasChanged: boolean
  isCertain(failure: PodFailure): boolean
  /** For how long the pod has been seen to use next to no CPU. */
  idleSeconds(pod: Pod): number
  /** For how long nothing has been starting that the pod may need. */
  quietSeconds(pod: Pod): number
}

/** For this long, a program that is busy and has no open port may still be starting. */
export const busyStartSeconds = 60

export const declaredBy = ({ app, catalog }: Pick<Observation, 'app' | 'catalog'>): readonly Declared[] =>
  catalog.objects.filter(({ bundle }) => bundle.system === app)

/** The app's Services that exist. */
export const servicesOf = (
  observation: Pick<Observation, 'app' | 'catalog' | 'services'>,
): readonly { readonly declared: Declared; readonly service: Service }[] =>
  observation.services.flatMap(service => {
    const declared = observation.catalog.find(refOf(service))
    return declared?.bundle.system === observation.app ? { declared, service } : []
  })

/** Takes one round trip to the API, and one to each node. Only a workload in trouble costs more. */
export async function observe(
  run: Pick<Run, 'lab' | 'hosts'>,
  reader: ClusterReader,
  catalog: Catalog,
  apps: readonly string[],
): Promise<readonly Observation[]> {
  const objects = catalog.objects.filter(({ bundle }) => apps.includes(bundle.system ?? ''))
  const awaited = objects.filter(({ ref, object }) => podTemplatePath(ref) && isAwaited(object))
  const withPods = objects.filter(({ ref }) => podTemplatePath(ref) || kindOf(ref) === 'Service')
  const listPods = (namespace?: string) => reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, { namespace })
  const hasPolicies = catalog.bundles.some(({ system }) => system === 'policies')
  const [now, services, policies, namespaces, live, podLists] = await Promise.all([
    readTime(reader),
    reader.list<Service>({ apiVersion: 'v1', kind: 'Service' }),
    hasPolicies ? reader.list({ apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy' }) : [],
    hasPolicies ? reader.list({ apiVersion: 'v1', kind: 'Namespace' }) : [],
    Promise.all(awaited.map(({ ref }) => reader.find(ref))),
    Promise.all([...new Set(withPods.map(({ ref }) => ref.namespace))].map(listPods)),
  ])
  const pods = podLists.flat()

  async function examine(declared: Declared, live: AnyObject | undefined): Promise<Workload> {
    const found = { declared, live, pods: live ? pods.filter(pod => belongsTo(pod, live)) : [] }
    if (!live) return found
    const isReady = statusOf(live).ready
    // A Job that has completed keeps the pods of its failed attempts.
    if (isReady && (live.kind === 'Job' || !found.pods.some(pod => isFaulty(pod, now)))) return found
    const { current } = await readPods(reader, live)
    const failure = await (current.length > 0
      ? findFailure(reader, run.hosts, current, now)
      : findRefusal(reader, live))
    return { ...found, failure, reasons: failure ? [] : await diagnosePods(reader, current.slice(0, 1)) }
  }
  const endpoints = apps.flatMap(app =>
    servicesOf({ app, catalog, services }).flatMap(({ service }) => endpointsOf(service, pods)),
  )
  const young = pods.filter(pod => isServing(pod) && now - startOf(pod) < busyStartSeconds)
  const [workloads, listeners, warnings] = await Promise.all([
    Promise.all(awaited.map((declared, index) => examine(declared, live[index]))),
    readListeners(run.hosts, [...endpoints, ...young]),
    pods.some(pod => listUnproven(pod, now).length > 0) ? listWarnings(reader) : [],
  ])
  const shared = {
    lab: run.lab,
    now,
    catalog,
    services,
    policies,
    namespaces,
    pods,
    listeners,
    warnings,
    responses: [],
  }
  return apps.map(app => ({
    ...shared,
    app,
    workloads: workloads.filter(({ declared }) => declared.bundle.system === app),
  }))
}

export function belongsTo(pod: Pod, workload: AnyObject): boolean {
  if (kindOf(workload) === 'Pod') return keyOf(refOf(pod)) === keyOf(refOf(workload))
  const selector = selectorOf(workload)
  return pod.metadata.namespace === workload.metadata.namespace && matches(selector, pod.metadata.labels ?? {})
}
