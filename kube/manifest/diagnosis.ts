/** Why a workload's pods do not start, and whether waiting can help. */
import { commandFor } from '../../engine/inventory/command-for.ts'
import { kindOf } from '../api/kinds.ts'
import type { AnyObject, KubeObject, Pod } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { podState } from '../api/readiness.ts'
import { isSetByKubectl } from './ownership.ts'
import { fieldAt } from './read/parsed.ts'
import { podTemplatePath, referencesOf, stringsAt } from './references.ts'
import { isObserved } from './status.ts'

interface Selector {
  readonly matchLabels?: Readonly<Record<string, string>>
  readonly matchExpressions?: readonly {
    readonly key: string
    readonly operator: 'In' | 'NotIn' | 'Exists' | 'DoesNotExist'
    readonly values?: readonly string[]
  }[]
}

function labelSelectorOf(workload: AnyObject): string {
  const written = fieldAt(workload, ['spec', 'selector']) ?? {}
  const selector = (workload.kind === 'ReplicationController' ? { matchLabels: written } : written) as Selector
  return [
    ...Object.entries(selector.matchLabels ?? {}).map(pair => pair.join('=')),
    ...(selector.matchExpressions ?? []).map(({ key, operator, values = [] }) => {
      const list = `(${values.join(',')})`
      return { In: `${key} in ${list}`, NotIn: `${key} notin ${list}`, Exists: key, DoesNotExist: `!${key}` }[operator]
    }),
  ].join(',')
}

/** Pods that a Deployment or another workload selects; none for an object without a selector. */
export async function podsOfWorkload(reader: ClusterReader, workload: AnyObject): Promise<readonly Pod[]> {
  const where = { namespace: workload.metadata.namespace, labelSelector: labelSelectorOf(workload) }
  // An empty selector would list all pods.
  return where.namespace && where.labelSelector ? reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, where) : []
}

export const isOwnedBy = ({ metadata }: KubeObject, owner: KubeObject): boolean =>
  metadata.ownerReferences?.some(({ uid }) => uid === owner.metadata.uid) ?? false

/** A workload's pods. Outdated pods are listed separately, because the new template may fix their faults. */
export async function readPods(
  reader: ClusterReader,
  workload: AnyObject,
): Promise<Record<'current' | 'outdated', readonly Pod[]>> {
  if (kindOf(workload) === 'Pod') return { current: [workload as unknown as Pod], outdated: [] }
  if (!podTemplatePath(workload) || !isObserved(workload)) return { current: [], outdated: [] }
  const [pods, owner] = await Promise.all([podsOfWorkload(reader, workload), findPodOwner(reader, workload)])
  const isCurrent = (pod: Pod): boolean =>
    owner !== undefined && isOwnedBy(pod, owner) && hasCurrentTemplate(pod, owner)
  return { current: pods.filter(isCurrent), outdated: pods.filter(pod => !isCurrent(pod)) }
}

async function findPodOwner(reader: ClusterReader, workload: AnyObject): Promise<AnyObject | undefined> {
  if (workload.kind !== 'Deployment') return workload
  const where = { namespace: workload.metadata.namespace, labelSelector: labelSelectorOf(workload) }
  const revisionOf = ({ metadata }: AnyObject) => metadata.annotations?.['deployment.kubernetes.io/revision']
  const sets = await reader.list({ apiVersion: 'apps/v1', kind: 'ReplicaSet' }, where)
  return sets.find(set => isOwnedBy(set, workload) && revisionOf(set) === revisionOf(workload))
}

function hasCurrentTemplate({ metadata: { labels = {} } }: Pod, owner: AnyObject): boolean {
  const revision = fieldAt(owner, ['status', 'updateRevision'])
  if (revision) return labels['controller-revision-hash'] === revision
  const generation = owner.metadata.annotations?.['deprecated.daemonset.template.generation']
  return generation === undefined || labels['pod-template-generation'] === generation
}

export interface Fault {
  /** Matches `REASON: MESSAGE` of a pod. */
  readonly pattern: RegExp
  /** The wait ends when the fault has lasted this long. Without it, the fault is only shown. */
  readonly seconds?: number
  /** It may clear once another workload has started, so its timeout runs only while nothing else is starting. */
  readonly mayBeTransient?: true
  /** The fault is normal for a short while, and is shown only after this time. */
  readonly warnAfterSeconds?: number
  /** Other pods use the capacity that this pod needs. */
  readonly needsCapacity?: true
  readonly next: string
}

const correctImage = "Correct the image's name, build it under the app's `images:`, or add an image pull Secret."

/** The first matching pattern wins. */
const faults: readonly Fault[] = [
  { pattern: /^(InvalidImageName|ErrImageNeverPull):/, seconds: 0, next: correctImage },
  // An image that andamio builds. Restored pods pull it before it is pushed; the kubelet backs off for up to 300 s.
  {
    pattern: /^(ErrImagePull|ImagePullBackOff):.*:[0-9a-f]{16}\b.*(not found|manifest unknown)/,
    seconds: 360,
    next: 'If the image was just pushed, the kubelet pulls it within 5 minutes. Otherwise correct its tag.',
  },
  {
    pattern: /^(ErrImagePull|ImagePullBackOff):.*(not found|manifest unknown|access denied|no match for platform)/,
    seconds: 20,
    next: correctImage,
  },
  { pattern: /^(ErrImagePull|ImagePullBackOff):/, next: 'Check that the nodes can reach the registry.' },
  {
    pattern: /^CreateContainerConfigError:/,
    seconds: 60,
    mayBeTransient: true,
    next: 'Add the ConfigMap, Secret or key that the message names, or correct the container.',
  },
  {
    pattern: /^(CrashLoopBackOff|Error|OOMKilled|StartError|RunContainerError):/,
    seconds: 120,
    mayBeTransient: true,
    next: "Fix the error in the container's log.",
  },
  {
    pattern: /^Unschedulable:.*Insufficient/,
    needsCapacity: true,
    seconds: 60,
    mayBeTransient: true,
    next: "Lower the pod's resource requests, or give the lab more or larger workers.",
  },
  {
    pattern: /^Unschedulable:.*(free ports|anti-affinity|Too many pods|ReadWriteOncePod)/,
    needsCapacity: true,
    warnAfterSeconds: 30,
    next: 'Lower the number of replicas, or add a worker.',
  },
  {
    pattern:
      /^Unschedulable:(?!.*(unschedulable|topology spread|pod affinity|volume)).*didn't match Pod's node affinity/,
    seconds: 20,
    next: "Correct the pod's node selector or affinity, or label a node.",
  },
  {
    pattern:
      /^Unschedulable:(?!.*(topology spread|pod affinity))(.*were unschedulable| 0\/(\d+) nodes are available: \3 node\(s\) had untolerated)/,
    seconds: 20,
    next: 'Make a worker schedulable with kubectl uncordon, or remove its taint.',
  },
  { pattern: /^Unschedulable:/, warnAfterSeconds: 10, next: "Fix the cause in the scheduler's message." },
]

/** Suggests `rollout undo`, or returns ''. An apply keeps undeclared fields, so `up` cannot undo every edit. */
export function adviseUndo(
  lab: Parameters<typeof commandFor>[0],
  workload: AnyObject | undefined,
  failing: Pod,
): string {
  if (!workload || !isRollingOut(workload, failing) || !isSetByKubectl(workload, 'spec', 'template', 'spec')) return ''
  const { namespace = '', name } = workload.metadata
  const undo = commandFor(lab, 'kubectl', '-n', namespace, 'rollout', 'undo', `${workload.kind.toLowerCase()}/${name}`)
  return `\nIf your last edit with kubectl is the cause: ${undo} && ${commandFor(lab, 'up')}`
}

/** Once a rollout has completed, its template is not the cause, and the one before it may be broken. */
function isRollingOut(workload: AnyObject, { metadata }: Pod): boolean {
  if (workload.kind !== 'Deployment')
    return fieldAt(workload, ['status', 'currentRevision']) !== fieldAt(workload, ['status', 'updateRevision'])
  // The condition of the last completed rollout stays if `Recreate` returns to an earlier ReplicaSet.
  const completed = `ReplicaSet "${metadata.ownerReferences?.[0]?.name}" has successfully progressed.`
  return !stringsAt(workload, 'status.conditions.message').includes(completed)
}

export function faultOf(pod: Pod): Fault | undefined {
  const { ready, reason, message = '' } = podState(pod)
  return ready ? undefined : faults.find(({ pattern }) => pattern.test(`${reason}: ${message}`))
}

/**
 * Matches events about something missing that no container's state shows: a volume, a ServiceAccount, a quota. Not
 * those that clear within seconds: a new namespace's ServiceAccount, and a node authorizer that has not seen the pod
 * yet.
 */
export const blockingEventPattern =
  /MountVolume.* not found|is forbidden(?![^;]*("default" not found|no relationship found))|ProvisioningFailed|failed calling webhook/

const shownEvents = 3
const shownLogLines = 10

/** The last warnings about an object. */
export async function readWarnings(reader: ClusterReader, { metadata }: KubeObject): Promise<readonly string[]> {
  const where = { namespace: metadata.namespace, fieldSelector: `involvedObject.uid=${metadata.uid},type=Warning` }
  const events = await reader.list({ apiVersion: 'v1', kind: 'Event' }, where)
  const timeOf = (event: AnyObject): string => stringsAt(event, 'lastTimestamp', 'eventTime')[0] ?? ''
  const sorted = events.toSorted((one, other) => timeOf(one).localeCompare(timeOf(other)))
  return [...new Set(sorted.map(({ reason, message }) => `event ${reason}: ${message}`))].slice(-shownEvents)
}

/** The last warnings about the claims that keep a pod from being scheduled. */
export async function readClaimWarnings(reader: ClusterReader, pod: Pod): Promise<readonly string[]> {
  if (pod.spec.nodeName) return []
  const refs = referencesOf(pod as unknown as AnyObject).filter(({ kind }) => kind === 'PersistentVolumeClaim')
  const claims = await Promise.all(refs.map(ref => reader.find(ref)))
  return (await Promise.all(claims.map(claim => (claim ? readWarnings(reader, claim) : [])))).flat()
}

/** A pod's last warnings, and the end of the log of its failing container. */
export async function readPodDiagnostics(reader: ClusterReader, pod: Pod): Promise<readonly string[]> {
  const { namespace = '', name } = pod.metadata
  const { initContainerStatuses = [], containerStatuses = [] } = pod.status
  const failing = [...initContainerStatuses, ...containerStatuses].find(
    ({ ready, state, restartCount }) =>
      !ready && (state?.terminated ? state.terminated.exitCode !== 0 : restartCount > 0),
  )
  const [warnings, log] = await Promise.all([
    readWarnings(reader, pod),
    // The log only explains a fault that is known already, so a failure to read it is ignored.
    failing ? reader.logs(namespace, name, failing.name, shownLogLines).catch(() => '') : '',
  ])
  return [...warnings, ...log.split('\n').flatMap(line => (line.trim() ? [`log ${failing?.name}: ${line}`] : []))]
}
