/**
 * When a fault is final. There is one rule, `mayPass`: a fault is final once it has lasted for its patience, counted from
 * the last thing that could have cured it. That is the start of its pods, a change by the run, or the start of another
 * pod or Job. A pod is starting until it serves, fails, or stays idle.
 */
import { gatewayKindOf, isCustom, kindOf } from '../../api/kinds.ts'
import type { AnyObject, Job, Pod, Service } from '../../api/objects.ts'
import { podState } from '../../api/readiness.ts'
import { isConditionTaint } from '../../nodes/labels.ts'
import type { Catalog } from '../catalog.ts'
import { valuesAt } from '../references.ts'
import { listensOn, podsOf, type ServicePort } from '../service-ports.ts'
import { statusOf } from '../status.ts'
import { findAddress } from './clients.ts'
import { type Patience, patience } from './patience.ts'
import { findCause, type PodFailure } from './pod-failures/cause.ts'
import {
  creationOf,
  findCrash,
  hasEnded,
  lastChangeOf,
  secondsOf,
  startOf,
  warningsOf,
} from './pod-failures/evidence.ts'
import { findMisbound, findOtherProtocol, isUndeclared } from './ports.ts'
import type { History, LabSnapshot, Progress } from './snapshot.ts'

const never = Number.POSITIVE_INFINITY

/** Whether waiting may still end a fault of these pods. */
export function mayPass(snapshot: LabSnapshot, pods: readonly Pod[], fault: Patience): boolean {
  const { history, now, nodes, catalog } = snapshot
  const { seconds, idleSeconds = 0, atMostSeconds = never, isCurable, attemptedAt = now } = fault
  if (!history || now - Math.max(0, ...pods.map(lastChangeOf)) >= atMostSeconds) return false
  if (seconds === undefined || pods.some(pod => measureIdle(pod, history, now) < idleSeconds)) return true
  if (seconds === 0 && !isCurable) return false
  // Kubernetes removes these taints itself, once a node is back.
  const awaitsNode = nodes.some(({ spec }) => spec.taints?.some(isConditionTaint))
  if (awaitsNode && (isCurable || pods.some(({ spec }) => !spec.nodeName))) return true
  const since = Math.max(
    fault.since ?? (history.hasChanged ? history.began : 0),
    ...pods.map(startOf),
    ...pods.map(pod => (isCurable ? findQuiet(pod, snapshot, fault) : 0)),
  )
  // Operators act some time after their pods are ready.
  return attemptedAt < since + Math.max(seconds, isCurable && hasOperators(catalog) ? patience.long : 0)
}

/** A crash is final only after as many as its cause asks for, and not while the container runs again. */
export function mayRecover(snapshot: LabSnapshot, { evidence: { pod, crash }, cause }: PodFailure): boolean {
  const isRetrying = crash && (crash.count < (cause.crashes ?? 0) || (crash.isRestarted && cause.isCurable))
  return mayPass(snapshot, [pod], isRetrying ? {} : cause)
}

/** How long a pod may be idle without a listener at the targets of these ports, and still be starting. */
export function choosePatience(pod: Pod, ports: readonly ServicePort[], { listeners }: LabSnapshot): number {
  const { open = [], placeholder } = listeners.get(pod.metadata.uid) ?? {}
  if (placeholder) return patience.settle
  if (findMisbound(ports, pod, listeners) ?? findOtherProtocol(ports, pod, listeners)) return patience.brief
  // It may be waiting for a server, and an open port may be a sidecar's.
  if (open.length === 0 || pod.spec.containers.length > 1) return patience.silent
  return ports.every(port => isUndeclared(port, [pod])) ? patience.brief : patience.long
}

/** The time before the kubelet first asks whether a pod is ready. */
export const probeDelayOf = (pod: Pod): number =>
  Math.max(
    0,
    ...['readiness', 'startup']
      .flatMap(kind => valuesAt(pod, `spec.containers.${kind}Probe.initialDelaySeconds`))
      .map(Number),
  )

/** Whether an app brings an operator, or objects for one. */
const hasOperators = ({ objects }: Catalog): boolean =>
  objects.some(
    ({ bundle, ref }) =>
      !bundle.numbered && ((isCustom(ref) && !gatewayKindOf(ref)) || kindOf(ref) === 'CustomResourceDefinition'),
  )

/** A pod is idle while it uses less than this share of a CPU, apart from a short burst. */
const idle = { share: 0.02, burstSeconds: 0.1 }

/** Adds a moment to the history. */
export function record(earlier: History, snapshot: LabSnapshot): History {
  const { now, pods, jobs, listeners } = snapshot
  const cpu = new Map(earlier.cpu)
  for (const [uid, { cpuSeconds = 0, placeholder }] of listeners) {
    const last = cpu.get(uid)
    const used = Math.abs(cpuSeconds - (last?.cpuSeconds ?? 0))
    // Between two of its commands, a script may show nothing but a placeholder.
    const isIdle = last && last.placeholder === placeholder && used <= idle.burstSeconds + idle.share * (now - last.at)
    if (!isIdle) cpu.set(uid, { at: now, cpuSeconds, placeholder, isFirst: !last })
  }
  function update({ metadata: { uid } }: Pod | Job, is: Progress['is'], firstSince = 0) {
    const last = earlier.progress.get(uid)
    return [uid, last?.is === is ? last : { is, since: last ? now : firstSince }] as const
  }
  const history = { ...earlier, cpu }
  const progress = new Map([
    ...pods.map(pod => update(pod, ratePod(pod, snapshot, history), lastChangeOf(pod))),
    ...jobs.map(job => update(job, rateJob(job, snapshot, history))),
  ])
  return { ...history, progress }
}

/** If the run has changed nothing, a pod that is idle from the first look on is taken to have been so before. */
function measureIdle(pod: Pod, { cpu, hasChanged }: History, now: number): number {
  const sample = cpu.get(pod.metadata.uid)
  const isAlwaysIdle = !sample || (sample.isFirst && !hasChanged && now - sample.at >= patience.brief)
  return now - Math.max(startOf(pod), isAlwaysIdle ? 0 : sample.at)
}

const servicesFor = (pod: Pod, { services }: LabSnapshot): readonly Service[] =>
  services.filter(service => podsOf(service, [pod]).length > 0)

/**
 * Without a probe of its port, a pod is ready before its program has opened it. `pg_isready` and `mysqladmin ping` ask a
 * Unix socket, which answers while the database still runs its init scripts.
 */
function listUnprobedPorts(pod: Pod, snapshot: LabSnapshot): readonly ServicePort[] {
  const probes = pod.spec.containers.flatMap(({ readinessProbe, startupProbe }) => [readinessProbe, startupProbe])
  return probes.some(probe => probe && !probe.exec)
    ? []
    : servicesFor(pod, snapshot).flatMap(({ spec }) => spec.ports ?? [])
}

const ownerOf = ({ metadata }: Pod) => metadata.ownerReferences?.[0]

/** Whether only its node can show that a pod is not starting. */
export const mayBeStarting = (pod: Pod, snapshot: LabSnapshot, limitSeconds: number): boolean =>
  snapshot.now - lastChangeOf(pod) < limitSeconds &&
  (!podState(pod).ready || listUnprobedPorts(pod, snapshot).length > 0)

/** After a single crash, a pod that runs again may well start. */
function isFailing(pod: Pod, { now, warnings }: LabSnapshot): boolean {
  const crash = findCrash(pod, now)
  if (crash) return !crash.isRestarted || crash.count > 1
  return findCause({ pod, warnings: warningsOf(pod, warnings) })?.seconds !== undefined
}

function ratePod(pod: Pod, snapshot: LabSnapshot, history: History): Progress['is'] {
  const { now, listeners } = snapshot
  const { ready } = podState(pod)
  if (pod.metadata.deletionTimestamp || hasEnded(pod) || ownerOf(pod)?.kind === 'Job') return 'stalled'
  if (!ready || findCrash(pod, now)) {
    if (isFailing(pod, snapshot)) return 'stalled'
    if (ready) return 'starting'
  }
  if (!mayBeStarting(pod, snapshot, history.limitSeconds)) return ready ? 'started' : 'stalled'
  const ports = listUnprobedPorts(pod, snapshot)
  if (ready && ports.some(port => listensOn(pod, port, listeners))) return 'started'
  const runs = ['initContainerStatuses', 'containerStatuses'].some(
    list => valuesAt(pod, `status.${list}.state.running`)[0],
  )
  const seconds = ready ? choosePatience(pod, ports, snapshot) : patience.silent + probeDelayOf(pod)
  return runs && measureIdle(pod, history, now) >= seconds ? 'stalled' : 'starting'
}

/** A Job is also starting between two attempts. */
function rateJob(job: Job, snapshot: LabSnapshot, { limitSeconds }: History): Progress['is'] {
  const { ready, failed } = statusOf(job as unknown as AnyObject)
  if (ready) return 'started'
  const isBlocked = (pod: Pod): boolean =>
    pod.status.phase === 'Pending' && ownerOf(pod)?.uid === job.metadata.uid && isFailing(pod, snapshot)
  return failed || snapshot.now - creationOf(job) >= limitSeconds || snapshot.pods.some(isBlocked)
    ? 'stalled'
    : 'starting'
}

/** A client of this pod's Services waits for it, and is no help to it. */
function mayHelp(other: Pod | Job, pod: Pod, snapshot: LabSnapshot): boolean {
  const client = { object: other as unknown as AnyObject }
  const isOwn = [pod.metadata.uid, ownerOf(pod)?.uid].includes(other.metadata.uid)
  return !isOwn && !servicesFor(pod, snapshot).some(service => findAddress(service, client, snapshot))
}

/** When the last pod or Job that may help this pod has started; `never` while one is starting. */
function findLastStart(pod: Pod, snapshot: LabSnapshot): number {
  const starts = [...snapshot.pods, ...snapshot.jobs].map(other => {
    const { is = 'stalled', since = 0 } = snapshot.history?.progress.get(other.metadata.uid) ?? {}
    return { other, at: { starting: never, started: since, stalled: 0 }[is] }
  })
  const last = starts.sort((one, next) => next.at - one.at).find(({ other }) => mayHelp(other, pod, snapshot))
  return last?.at ?? 0
}

/** Since when nothing has been happening that may help this pod; `never` while something is. */
function findQuiet(pod: Pod, snapshot: LabSnapshot, { needsCapacity }: Patience): number {
  const { now, pods, history } = snapshot
  const lastStart = findLastStart(pod, snapshot)
  // A server that crashed while something was starting may work at its next attempt.
  const awaitsAttempt = (other: Pod): boolean =>
    other.metadata.namespace === pod.metadata.namespace &&
    (findCrash(other, now)?.startedAt ?? lastStart) < lastStart &&
    !(ownerOf(pod) && ownerOf(pod)?.uid === ownerOf(other)?.uid) &&
    servicesFor(other, snapshot).length > 0 &&
    mayHelp(other, pod, snapshot)
  // Pods that terminate, and those of a Job, free their capacity when they end.
  function findEnd(other: Pod): number {
    const { deletionTimestamp } = other.metadata
    if (deletionTimestamp) return now - secondsOf(deletionTimestamp) < (history?.limitSeconds ?? 0) ? never : 0
    if (ownerOf(other)?.kind !== 'Job' || !other.spec.nodeName) return 0
    return hasEnded(other) ? lastChangeOf(other) : never
  }
  return pods.some(awaitsAttempt) ? never : Math.max(lastStart, ...(needsCapacity ? pods.map(findEnd) : []))
}

/** The kubelet doubles its pause after each failure, up to 5 minutes. From here on, a new pod answers sooner. */
const longBackOff = { crashes: 5, pullSeconds: 45 }

/** Whether only the kubelet's next attempt is missing, and may be minutes away. Never true of a pod's replacement. */
export function isInLongBackOff(snapshot: LabSnapshot, { evidence: { pod, crash }, cause }: PodFailure): boolean {
  const age = (snapshot.history?.began ?? 0) - creationOf(pod)
  const isLong = crash
    ? age >= 0 && !crash.isRestarted && crash.count >= longBackOff.crashes
    : age >= longBackOff.pullSeconds && podState(pod).reason === 'ImagePullBackOff'
  return isLong && (!cause.isCurable || findLastStart(pod, snapshot) <= snapshot.now)
}
