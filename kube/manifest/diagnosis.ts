/** The pods of a workload, and the warnings about it. Why a pod fails is decided in judge/pod-failures/. */
import { commandFor } from '../../engine/inventory/command-for.ts'
import { kindOf } from '../api/kinds.ts'
import type { AnyObject, KubeObject, Pod } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { isSetByKubectl } from './ownership.ts'
import { fieldAt } from './read/parsed.ts'
import { podTemplatePath, referencesOf, stringsAt, valuesAt } from './references.ts'
import { selectorOf } from './selectors.ts'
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
  const selector = selectorOf(workload) as Selector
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

/** Volumes that hold nothing which belongs to one pod or one node. */
const portableVolumes = ['configMap', 'secret', 'projected', 'downwardAPI', 'nfs', 'persistentVolumeClaim']

/** Whether a controller would replace the pod, and nothing would be lost, even if the new one got another node. */
export async function isReplaceable(reader: ClusterReader, pod: Pod): Promise<boolean> {
  const { metadata, spec } = pod
  const isOwned = metadata.ownerReferences?.some(({ kind }) => /^(Replica|Stateful|Daemon)Set$/.test(kind))
  const isRunning = ['initContainerStatuses', 'containerStatuses'].some(
    list => valuesAt(pod, `status.${list}.state.running`).length > 0,
  )
  const isPortable = (spec.volumes ?? []).every(volume => portableVolumes.some(type => type in volume))
  if (!isOwned || isRunning || !isPortable) return false
  const claims = stringsAt(spec, 'volumes.persistentVolumeClaim.claimName')
  const volumes = claims.length > 0 ? await reader.list({ apiVersion: 'v1', kind: 'PersistentVolume' }) : []
  const isOwn = (volume: AnyObject): boolean => {
    const [namespace, name = ''] = stringsAt(volume, 'spec.claimRef.namespace', 'spec.claimRef.name')
    return namespace === metadata.namespace && claims.includes(name)
  }
  return volumes.filter(isOwn).every(({ spec }) => !fieldAt(spec, ['hostPath']) || fieldAt(spec, ['nodeAffinity']))
}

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

/**
 * Matches events about something missing that no container's state shows: a volume, a ServiceAccount, a quota. Not
 * those that clear within seconds: a new namespace's ServiceAccount, and a node authorizer that has not seen the pod
 * yet.
 */
export const blockingEventPattern =
  /MountVolume.* not found|is forbidden(?![^;]*("default" not found|no relationship found))|ProvisioningFailed|failed calling webhook/

const shownEvents = 3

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
