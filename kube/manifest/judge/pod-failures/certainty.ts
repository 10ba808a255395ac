/** When a failure is certain: once nothing that is still starting can cure it. Databases, operators and claims come late. */
import {
  type AnyObject,
  conditionOf,
  type Job,
  type Node,
  type Pod,
  refOf,
  type Service,
} from '../../../api/objects.ts'
import type { ClusterReader } from '../../../api/reader.ts'
import { podState } from '../../../api/readiness.ts'
import { isConditionTaint } from '../../../nodes/labels.ts'
import { stringsAt } from '../../references.ts'
import { isAddressIn, listOwnSettings } from '../../service-addresses.ts'
import {
  isServing,
  type Listeners,
  type ListenersByPod,
  listensOn,
  podsOf,
  readListeners,
} from '../../service-ports.ts'
import { statusOf } from '../../status.ts'
import { findCause } from './cause.ts'
import {
  type Cause,
  type Crash,
  creationOf,
  type Evidence,
  findCrash,
  listWarnings,
  type Nodes,
  readTime,
  secondsOf,
  warningsOf,
} from './evidence.ts'

/** The whole cluster at one moment. */
export interface Survey {
  readonly now: number
  readonly pods: readonly Pod[]
  readonly jobs: readonly Job[]
  readonly services: readonly Service[]
  readonly nodes: readonly Node[]
  readonly warnings: Evidence['warnings']
  readonly listeners: ListenersByPod
}

interface Limits {
  /** What has been starting for this long is stuck. */
  readonly startSeconds: number
  /** Operators act some time after their pods are ready. */
  readonly hasOperators: boolean
}

const operatorSeconds = 60

/** The kubelet doubles its pause after each failure, up to 5 minutes. From here on, a new pod answers sooner. */
const longBackOff = { crashes: 5, pullSeconds: 45 }

/** How long a server without a readiness probe may take if its node does not show it, or if it has opened another port. */
const unseenStartSeconds = 120

/** When the pod was created, or a container of it was last started. */
export const startOf = (pod: Pod): number =>
  Math.max(
    0,
    ...stringsAt(
      pod,
      'metadata.creationTimestamp',
      'status.initContainerStatuses.state.running.startedAt',
      'status.containerStatuses.state.running.startedAt',
    ).map(secondsOf),
  )

/** When the pod last became ready, or stopped being so. */
export const lastTransitionOf = ({ status }: Pod): number =>
  secondsOf(conditionOf(status.conditions, 'Ready')?.lastTransitionTime)

const servicesOf = (pod: Pod, services: readonly Service[]): readonly Service[] =>
  services.filter(service => podsOf(service, [pod]).length > 0)

/**
 * Without a probe of its port, a pod is ready before its program has opened it. `pg_isready` and `mysqladmin ping` ask a
 * Unix socket, which answers while the database still runs its init scripts.
 */
const isUnprobedServer = (pod: Pod, services: readonly Service[]): boolean =>
  isServing(pod) &&
  !pod.spec.containers.some(({ readinessProbe, startupProbe }) =>
    [readinessProbe, startupProbe].some(probe => probe && !probe.exec),
  ) &&
  servicesOf(pod, services).some(({ spec }) => spec.ports?.length)

const isOfJob = ({ metadata }: Pod): boolean => metadata.ownerReferences?.some(({ kind }) => kind === 'Job') ?? false

const isFinished = ({ status }: Pod): boolean => ['Succeeded', 'Failed'].includes(status.phase)

/** A pod is idle while it uses less than this share of a CPU, apart from a short burst. */
const idle = { share: 0.02, burstSeconds: 0.1 }

/** Follows what starts in the cluster during one run. */
export class Startup {
  readonly #limits: Limits
  /** By uid: when a pod or Job had finished starting; Infinity until then. */
  readonly #started = new Map<string | undefined, { readonly object: Pod | Job; readonly at: number }>()
  /** By uid: a pod's CPU time when it was last busy. */
  readonly #busy = new Map<
    string | undefined,
    Pick<Listeners, 'placeholder'> & { readonly at: number; readonly cpuSeconds: number }
  >()
  #survey: Survey | undefined
  /** The run may have cured any failure from before its first look. */
  #firstLook: number | undefined

  constructor(limits: Limits) {
    this.#limits = limits
  }

  async look(reader: ClusterReader, hosts: Nodes): Promise<void> {
    const [now, pods, jobs, services, nodes, warnings] = await Promise.all([
      readTime(reader),
      reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }),
      reader.list<Job>({ apiVersion: 'batch/v1', kind: 'Job' }),
      reader.list<Service>({ apiVersion: 'v1', kind: 'Service' }),
      reader.list<Node>({ apiVersion: 'v1', kind: 'Node' }),
      listWarnings(reader),
    ])
    const young = pods.filter(pod => isUnprobedServer(pod, services) && this.#isYoung(startOf(pod), now))
    this.record({ now, pods, jobs, services, nodes, warnings, listeners: await readListeners(hosts, young) })
  }

  record(survey: Survey): void {
    const { now, pods, jobs } = survey
    this.#survey = survey
    this.#firstLook ??= now
    const starting = [
      ...pods.filter(pod => this.#isStarting(pod, survey)),
      ...jobs.filter(job => this.#isRunning(job, survey)),
    ]
    for (const [uid, { object, at }] of this.#started) this.#started.set(uid, { object, at: Math.min(at, now) })
    // A pod that crashes has started only once it has recovered.
    for (const pod of pods) if (findCrash(pod, now)) this.#started.delete(pod.metadata.uid)
    for (const object of starting) this.#started.set(object.metadata.uid, { object, at: Number.POSITIVE_INFINITY })
    for (const pod of pods) {
      if (this.#started.has(pod.metadata.uid) || !podState(pod).ready || findCrash(pod, now)) continue
      const at = Math.min(
        now,
        lastTransitionOf(pod) + (isUnprobedServer(pod, survey.services) ? unseenStartSeconds : 0),
      )
      this.#started.set(pod.metadata.uid, { object: pod, at })
    }
  }

  /** Records a pod's CPU time, and returns for how long the pod has been seen to be idle. */
  measureIdleSeconds({ metadata: { uid } }: Pod, { cpuSeconds = 0, placeholder }: Listeners, now: number): number {
    const last = this.#busy.get(uid)
    // Between two of its commands, a script may show nothing but a placeholder.
    if (
      last &&
      last.placeholder === placeholder &&
      Math.abs(cpuSeconds - last.cpuSeconds) <= idle.burstSeconds + idle.share * (now - last.at)
    )
      return now - last.at
    this.#busy.set(uid, { at: now, cpuSeconds, placeholder })
    return 0
  }

  /** By the last look. */
  isCertain({ pod, crash, listeners }: Evidence, cause: Cause): boolean {
    const { seconds, crashes = 0, idleSeconds = 0, isCurable, attemptedAt } = cause
    if (!this.#survey || seconds === undefined || (crash && crash.count < crashes)) return false
    if (listeners && this.measureIdleSeconds(pod, listeners, this.#survey.now) < idleSeconds) return false
    if (seconds === 0 && !isCurable) return true
    if (crash?.isRestarted) return false
    // Kubernetes removes these taints itself, once a node is back.
    const awaitsNode = this.#survey.nodes.some(({ spec }) => spec.taints?.some(isConditionTaint))
    if (awaitsNode && (isCurable || !pod.spec.nodeName)) return false
    const since = Math.max(creationOf(pod), this.#firstLook ?? 0, isCurable ? this.quietSince(pod, cause) : 0)
    const patience = isCurable && this.#limits.hasOperators ? Math.max(seconds, operatorSeconds) : seconds
    return (attemptedAt ?? this.#survey.now) >= since + patience
  }

  /** Whether only the kubelet's next attempt is missing, and may be minutes away. Never true of a pod's replacement. */
  isInLongBackOff({ pod, crash }: Evidence, { isCurable }: Cause): boolean {
    const age = (this.#firstLook ?? 0) - creationOf(pod)
    const isLong = crash
      ? age >= 0 && !crash.isRestarted && crash.count >= longBackOff.crashes
      : age >= longBackOff.pullSeconds && podState(pod).reason === 'ImagePullBackOff'
    return isLong && (!isCurable || Number.isFinite(this.#findLastStart(pod)))
  }

  /** Returns a test of whether another pod or a Job may help this pod. */
  #helpersOf(pod: Pod): (other: Pod | Job) => boolean {
    const own = [pod.metadata.uid, ...(pod.metadata.ownerReferences ?? []).map(({ uid }) => uid)]
    const ownServices = servicesOf(pod, this.#survey?.services ?? [])
    return other => !own.includes(other.metadata.uid) && (isSibling(other, pod) || !isClientOf(other, ownServices))
  }

  #findLastStart(pod: Pod): number {
    const mayHelp = this.#helpersOf(pod)
    return Math.max(0, ...[...this.#started.values()].flatMap(({ object, at }) => (mayHelp(object) ? at : [])))
  }

  /** Since when nothing has been starting that may help this pod; Infinity while something is. */
  quietSince(pod: Pod, { needsCapacity }: Pick<Cause, 'needsCapacity'> = {}): number {
    const { now = 0, pods = [], services = [] } = this.#survey ?? {}
    const mayHelp = this.#helpersOf(pod)
    const since = this.#findLastStart(pod)
    // A server that crashed while something was starting may work at its next attempt.
    const awaitsAttempt = (other: Pod, crash: Crash | undefined): boolean =>
      crash !== undefined &&
      crash.startedAt < since &&
      other.metadata.namespace === pod.metadata.namespace &&
      servicesOf(other, services).length > 0
    const isLeaving = ({ metadata: { deletionTimestamp } }: Pod): boolean =>
      deletionTimestamp !== undefined && this.#isYoung(secondsOf(deletionTimestamp), now)
    const isPending = (other: Pod): boolean =>
      (needsCapacity && isLeaving(other)) ||
      (!isSibling(other, pod) && mayHelp(other) && awaitsAttempt(other, findCrash(other, now)))
    // The pods of a Job free their capacity when they end.
    const ends = pods
      .filter(other => needsCapacity && isOfJob(other) && other.spec.nodeName)
      .map(other => (isFinished(other) ? lastTransitionOf(other) : Number.POSITIVE_INFINITY))
    return pods.some(isPending) ? Number.POSITIVE_INFINITY : Math.max(since, ...ends)
  }

  #isYoung(since: number, now: number): boolean {
    return now - since < this.#limits.startSeconds
  }

  #isStarting(pod: Pod, survey: Survey): boolean {
    const { now, services, listeners } = survey
    const hasEnded = pod.metadata.deletionTimestamp || isFinished(pod)
    // After a restart of its node, an old pod starts again.
    const since = Math.max(startOf(pod), lastTransitionOf(pod))
    if (hasEnded || isOfJob(pod) || !this.#isYoung(since, now) || isStuck(pod, survey)) return false
    if (!isUnprobedServer(pod, services)) return !podState(pod).ready
    const ports = servicesOf(pod, services).flatMap(({ spec }) => spec.ports ?? [])
    if (ports.some(port => listensOn(pod, port, listeners))) return false
    const { open, local = [], ipv6Only = [], placeholder } = listeners.get(pod.metadata.uid) ?? {}
    if (placeholder) return false
    const isSilent = open !== undefined && open.length + local.length + ipv6Only.length === 0
    return isSilent || now - startOf(pod) < unseenStartSeconds
  }

  /** A Job is also starting between two attempts. */
  #isRunning(job: Job, survey: Survey): boolean {
    const { ready, failed } = statusOf(job as unknown as AnyObject)
    const isBlocked = (pod: Pod): boolean =>
      pod.status.phase === 'Pending' &&
      pod.metadata.ownerReferences?.[0]?.uid === job.metadata.uid &&
      isStuck(pod, survey)
    return !ready && !failed && this.#isYoung(creationOf(job), survey.now) && !survey.pods.some(isBlocked)
  }
}

/** After a single crash, a pod that runs again may well start. */
function isStuck(pod: Pod, { now, warnings }: Survey): boolean {
  const crash = findCrash(pod, now)
  if (crash) return !crash.isRestarted || crash.count > 1
  return findCause({ pod, warnings: warningsOf(pod, warnings) })?.seconds !== undefined
}

function isSibling(one: Pod | Job, other: Pod): boolean {
  const owner = one.metadata.ownerReferences?.[0]?.uid
  return owner !== undefined && owner === other.metadata.ownerReferences?.[0]?.uid
}

/** A pod that has the address of a Service waits for that Service's pods, and not they for it. */
function isClientOf(object: Pod | Job, services: readonly Service[]): boolean {
  const settings = listOwnSettings(object as unknown as AnyObject)
  return services.some(service => {
    const isNeighbour = service.metadata.namespace === object.metadata.namespace
    return settings.some(setting => isAddressIn(setting, refOf(service), isNeighbour))
  })
}
