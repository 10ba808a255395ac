/** What the judge decides from. It comes from files (files.ts) or from a cluster (cluster.ts); what it lacks is unknown. */
import type { LabSelection } from '../../../engine/inventory/command-for.ts'
import { kindOf } from '../../api/kinds.ts'
import {
  type AnyObject,
  type Event,
  type Job,
  keyOf,
  type Node,
  type Pod,
  refOf,
  type Service,
} from '../../api/objects.ts'
import type { Catalog, Declared } from '../catalog.ts'
import { matches, selectorOf } from '../selectors.ts'
import type { Listeners, ListenersByPod, ServicePort } from '../service-ports.ts'
import type { PodFailure } from './pod-failures/cause.ts'

/** The whole lab at one moment. */
export interface LabSnapshot {
  /** For the commands in the advice. */
  readonly lab: { readonly asked?: LabSelection }
  readonly catalog: Catalog
  /** Seconds since 1970, by the cluster's clock. */
  readonly now: number
  /** Those whose state has been read. */
  readonly workloads: readonly Workload[]
  readonly pods: readonly Pod[]
  readonly jobs: readonly Job[]
  readonly nodes: readonly Node[]
  readonly services: readonly Service[]
  readonly policies: readonly AnyObject[]
  readonly namespaces: readonly AnyObject[]
  readonly warnings: readonly Event[]
  readonly listeners: ListenersByPod
  /** Without it, nothing is awaited: the verdict is on this moment. */
  readonly history?: History | undefined
}

/** With the workloads of one app. */
export interface Snapshot extends LabSnapshot {
  readonly app: string
  /** From its addresses that are declared as HTTP. */
  readonly responses?: readonly Response[]
  /** Requests to a NodePort are known to arrive at a node that runs none of its pods. */
  readonly entersAtOtherNode?: boolean
}

export interface Workload {
  readonly declared: Declared
  readonly live: AnyObject | undefined
  readonly pods: readonly Pod[]
  /** The pods of its earlier templates. Read only while it is in trouble, as are the fields below. */
  readonly outdated?: readonly Pod[]
  readonly failure?: PodFailure | undefined
  /** Why it is not ready, if no failure explains it. */
  readonly reasons?: readonly string[]
}

export interface Backend {
  readonly service: Service
  readonly port: ServicePort
}

export interface Outcome {
  /** Of the HTTP response, if there is one. */
  readonly status?: number
  /** `200 OK`, or why there is no response. */
  readonly text: string
  readonly isFailure: boolean
}

export interface Response {
  readonly url: string
  /** Undefined if no request was sent. It has a target if it goes through an Ingress or a route. */
  readonly route?: { readonly target?: object }
  /** Undefined if a route leads to no port of a Service. */
  readonly backend?: Backend | undefined
  readonly outcome: Outcome
  /** After a server error: the end of the log of a pod behind the address. */
  readonly log?: { readonly container: Pod['spec']['containers'][number]; readonly text: string }
}

/** What a run that waits has seen so far. Its maps go by the uid of a pod or Job. */
export interface History {
  /** The time of its first look. */
  readonly began: number
  /** The longest time that a start may take. */
  readonly limitSeconds: number
  /** The run may have cured a fault, or started containers, so the time before it does not count. */
  readonly hasChanged: boolean
  readonly cpu: ReadonlyMap<string | undefined, CpuSample>
  readonly progress: ReadonlyMap<string | undefined, Progress>
}

/** Taken when a pod was last busy, or else when it was first seen. */
interface CpuSample extends Pick<Listeners, 'cpuSeconds' | 'placeholder'> {
  readonly at: number
  readonly isFirst: boolean
}

export interface Progress {
  /** One that is `stalled` has failed, ended or given up, and helps no other. */
  readonly is: 'starting' | 'started' | 'stalled'
  readonly since: number
}

export const appOf = ({ bundle }: Declared): string => bundle.system ?? bundle.name

export const narrow = (lab: LabSnapshot, app: string): Snapshot => ({
  ...lab,
  app,
  workloads: lab.workloads.filter(({ declared }) => appOf(declared) === app),
})

export const declaredBy = ({ app, catalog }: Snapshot): readonly Declared[] =>
  catalog.objects.filter(declared => appOf(declared) === app)

/** The app's Services that exist. */
export const servicesOf = ({
  app,
  catalog,
  services,
}: Snapshot): readonly { readonly declared: Declared; readonly service: Service }[] =>
  services.flatMap(service => {
    const declared = catalog.find(refOf(service))
    return declared && appOf(declared) === app ? { declared, service } : []
  })

export function belongsTo(pod: Pod, workload: AnyObject): boolean {
  if (kindOf(workload) === 'Pod') return keyOf(refOf(pod)) === keyOf(refOf(workload))
  const selector = selectorOf(workload)
  return pod.metadata.namespace === workload.metadata.namespace && matches(selector, pod.metadata.labels ?? {})
}
