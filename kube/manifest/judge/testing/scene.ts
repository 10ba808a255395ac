/** Snapshots of a cluster that runs the app shop. Times are seconds after a fixed moment. */
import type { AnyObject, Event, Job, Node, Pod, Service } from '../../../api/objects.ts'
import { Catalog, type Declared } from '../../catalog.ts'
import { podTemplatePath } from '../../references.ts'
import { isServing, type Listeners } from '../../service-ports.ts'
import { isAwaited } from '../../status.ts'
import { documentsOf } from '../../testing/objects.ts'
import { podOf, running } from '../../testing/pods.ts'
import { findCause } from '../pod-failures/cause.ts'
import { findCrash, findWaitingInitContainer, warningsOf } from '../pod-failures/evidence.ts'
import type { History, Response, Snapshot, Workload } from '../snapshot.ts'
import { record } from '../timing.ts'

export interface Scene {
  readonly objects: readonly AnyObject[]
  /** By the name of their workload. Default: one pod for each Deployment, which has run since 1. */
  readonly pods?: Readonly<Record<string, Pod | readonly Pod[]>>
  /** By the name of a pod; null if its node does not answer. Default: port 80. */
  readonly sockets?: Readonly<Record<string, Partial<Listeners> | null>>
  /** Of each workload. */
  readonly status?: object
  /** To a request for the NodePort of the first Service. */
  readonly answer?: string
  readonly log?: string
  readonly now?: number
  readonly warnings?: readonly Event[]
  readonly jobs?: readonly Job[]
  readonly nodes?: readonly Node[]
}

export function snapshotOf(scene: Scene): Snapshot {
  const { objects, sockets = {}, answer, log = '', now = 100, warnings = [], jobs = [], nodes = [] } = scene
  const catalog = new Catalog('lab', [{ name: 'shop', system: 'shop', documents: documentsOf(objects) }])
  const ofKind = (kind: string) => catalog.ofKind(kind).map(({ object }) => object)
  const listenersOf = ({ metadata: { name } }: Pod): Listeners | undefined =>
    sockets[name] === null ? undefined : { open: sockets[name] ? [] : [80], local: [], ...sockets[name] }

  function examine(declared: Declared): Workload {
    const { name, kind } = declared.ref
    const pods = [scene.pods?.[name] ?? (kind === 'Deployment' ? podOf(name, running(1)) : [])].flat()
    const ready = pods.filter(isServing).length
    const counts = {
      observedGeneration: 1,
      updatedReplicas: pods.length,
      availableReplicas: ready,
      readyReplicas: ready,
    }
    const spec = { replicas: 1, ...(declared.object.spec as object) }
    const live = { ...declared.object, spec, status: { ...counts, ...scene.status } }
    const [pod] = pods
    const evidence = pod && {
      ...{ pod, log, warnings: warningsOf(pod, warnings), listeners: listenersOf(pod) },
      ...{ crash: findCrash(pod, now), initContainer: findWaitingInitContainer(pod, now) },
    }
    const cause = evidence && findCause(evidence)
    return { declared, live, pods, failure: evidence && cause && { evidence, cause } }
  }
  const workloads = catalog.objects.filter(({ ref }) => podTemplatePath(ref)).map(examine)
  const pods = workloads.flatMap(workload => workload.pods)
  const services = ofKind('Service') as unknown as Service[]
  const response = {
    url: 'http://127.0.0.1:30001',
    route: {},
    outcome: {
      status: Number.parseInt(answer ?? '', 10) || undefined,
      text: answer,
      isFailure: !answer?.startsWith('2'),
    },
    backend: { service: services[0], port: { port: 80 } },
    log: { container: { name: 'main' }, text: log },
  }
  return {
    ...{ app: 'shop', lab: {}, catalog, now, pods, jobs, nodes, services, warnings, namespaces: [] },
    workloads: workloads.filter(({ declared }) => isAwaited(declared.object)),
    policies: ofKind('NetworkPolicy'),
    listeners: new Map(pods.flatMap(pod => [listenersOf(pod) ?? []].flat().map(found => [pod.metadata.uid, found]))),
    ...(answer && { responses: [response as Response] }),
  }
}

/** The snapshots of a run that waits, each with the history up to it. */
export function watch(scenes: readonly Scene[], run: Partial<History> = {}): readonly Snapshot[] {
  const began = scenes[0]?.now ?? 100
  let history: History = { began, limitSeconds: 600, hasChanged: true, cpu: new Map(), progress: new Map(), ...run }
  return scenes.map(snapshotOf).map(snapshot => {
    history = record(history, snapshot)
    return { ...snapshot, history }
  })
}
