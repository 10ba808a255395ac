/** The parts of a desired object that depend on the cluster: generated values, replicas, restarts, the node. */
import { Late } from '../../engine/resource/late.ts'
import { kindOf } from '../api/kinds.ts'
import { type AnyObject, keyOf, refOf, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { keepRunningBuilds } from './built-images.ts'
import type { Catalog, ClusterIps, Declared } from './catalog.ts'
import { hasForeignProvisioner, hasVolumeOf, keepClasses } from './claim-classes.ts'
import { findFormerServers } from './databases.ts'
import { fileNodeOf, staysPut, withFileNode, withNodeOfNeighbours } from './file-nodes.ts'
import { findAbandonedFields } from './kubectl-fields.ts'
import { withField } from './normalize.ts'
import {
  appliedKeys,
  fieldSetPath,
  isManagedByLab,
  isOurApply,
  isSetByKubectl,
  managersOf,
  wasApplied,
} from './ownership.ts'
import { keepGenerated } from './read/generated.ts'
import { fieldAt } from './read/parsed.ts'
import { configsOf, minReplicasOf, podTemplatePath, scaleTargetOf, stringsAt } from './references.ts'
import { withSafeStrategy } from './safeguards.ts'

/**
 * On a ConfigMap or Secret: how often we have changed its content. Unlike a hash, the number reveals nothing, and an
 * object that has never changed needs none. It is written together with the content, so a killed run loses no restart.
 */
export const revisionAnnotation = 'andamio.dev/revision'

/** On a pod template: the revisions of its ConfigMaps and Secrets, so that a new revision replaces the pods. */
export const configAnnotation = 'andamio.dev/config-revisions'

const storageClassKind = { apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass' }

export interface Desired {
  readonly object: AnyObject
  /** What to create after the live object has been deleted. */
  readonly replacement: AnyObject
  /** Objects that were removed from the manifests, and would disturb this one before they are pruned. */
  readonly rivals: readonly AnyObject[]
}

/** Reads the object from the cluster, and returns it with its desired state. */
export async function readDesired(
  reader: ClusterReader,
  catalog: Catalog,
  declared: Declared,
): Promise<readonly [live: AnyObject | undefined, desired: Desired | Late<unknown>]> {
  const [[live, content], revisions] = await Promise.all([
    readContent(reader, declared),
    readRevisions(reader, catalog, declared),
  ])
  if (content instanceof Late) return [live, content]
  if (revisions instanceof Late) return [live, revisions]
  const path = [...(podTemplatePath(content) ?? []), 'metadata', 'annotations', configAnnotation]
  const revised = revisions === '' ? content : withField(content, path, revisions)
  const placed = withNodeOfNeighbours(revised, live, catalog)
  const object = live ? keepClasses(placed, live, name => isServedClass(catalog, name)) : placed
  const raised = raiseToMinReplicas(catalog, object, live)
  const scaled =
    raised || !live
      ? { object: raised ?? object, formerAutoscalers: [] }
      : await resolveReplicas(reader, catalog, object, live)
  const found = catalog.fileNodes?.[keyOf(declared.ref)]
  const pinned = withFileNode(scaled.object, catalog.fileNodes ? found?.node : fileNodeOf(live))
  const replacement = withSafeStrategy(pinned, found?.isFull)
  const rivals = live ? scaled.formerAutoscalers : await findFormerServers(reader, catalog, object)
  return [live, { object: staysPut(live) ? scaled.object : replacement, replacement, rivals }]
}

/** The lab provisions the claims of its aliases, and of an app's class whose provisioner no lab has. */
function isServedClass(catalog: Catalog, name: string): boolean {
  const declared = catalog.find({ ...storageClassKind, name })
  const volumes = catalog.ofKind('PersistentVolume').map(({ object }) => object)
  return (
    declared !== undefined &&
    (declared.implicit || (hasForeignProvisioner(declared.object) && !hasVolumeOf(name, volumes)))
  )
}

async function readContent(reader: ClusterReader, declared: Declared) {
  const [live, ...services] = await Promise.all(
    [declared.ref, ...(declared.services ?? [])].map(ref => reader.find(ref)),
  )
  const clusterIps = services.flatMap(service =>
    service ? stringsAt(service, 'spec.clusterIP').map(address => [keyOf(refOf(service)), address] as const) : [],
  )
  return [live, contentOf(declared, live, new Map(clusterIps))] as const
}

function contentOf(declared: Declared, live: AnyObject | undefined, clusterIps: ClusterIps): AnyObject | Late<unknown> {
  const written = declared.desired(clusterIps)
  if (written instanceof Late || !live) return written
  const object = keepRunningBuilds(keepGenerated(written, declared.generated, live), live)
  if (!['ConfigMap', 'Secret'].includes(kindOf(object))) return object
  const isNew = changesContent(object, live) || wasChangedWithKubectl(object, live)
  const revision = (Number(live.metadata.annotations?.[revisionAnnotation]) || 0) + Number(isNew)
  return revision === 0 ? object : withField(object, ['metadata', 'annotations', revisionAnnotation], String(revision))
}

/** Keys that a controller has added do not count. */
function changesContent(desired: AnyObject, live: AnyObject): boolean {
  return ['data', 'binaryData'].some(field => {
    const encoding = desired.kind === 'ConfigMap' && field === 'data' ? 'utf8' : 'base64'
    const read = (object: AnyObject, key: string): string | undefined => {
      const value = fieldAt(object, [field, key])
      return value === undefined ? undefined : Buffer.from(String(value ?? ''), encoding).toString('latin1')
    }
    const keys = [...Object.keys(desired[field] ?? {}), ...appliedKeys(live, field), ...appliedKeys(live, 'stringData')]
    return keys.some(key => read(desired, key) !== read(live, key))
  })
}

/** A key that kubectl has changed since our last apply is no longer ours. The pods may still have its earlier value. */
const wasChangedWithKubectl = (desired: AnyObject, live: AnyObject): boolean =>
  findAbandonedFields(live, desired).some(([field]) => field === 'f:data') ||
  (live.metadata.managedFields?.some(isOurApply) === true &&
    Object.keys(desired.data ?? {}).some(
      key => isSetByKubectl(live, 'data', key) && !wasApplied(live, fieldSetPath('data', key)),
    ))

/** `ConfigMap/settings=2,Secret/db=1`, the same before and after those are applied. A finished Job is not run again. */
async function readRevisions(
  reader: ClusterReader,
  catalog: Catalog,
  workload: Declared,
): Promise<string | Late<unknown>> {
  if (!workload.restarts || ['Job', 'CronJob'].includes(workload.ref.kind)) return ''
  const configs = configsOf(workload.object)
    .flatMap(ref => catalog.find(ref) ?? [])
    .filter(({ restarts }) => restarts)
  const contents = await Promise.all(configs.map(config => readContent(reader, config)))
  const revisions: string[] = []
  for (const [, content] of contents) {
    if (content instanceof Late) return content
    const revision = content.metadata.annotations?.[revisionAnnotation]
    if (revision) revisions.push(`${content.kind}/${content.metadata.name}=${revision}`)
  }
  return revisions.sort().join(',')
}

const replicas = ['spec', 'replicas']
const autoscalerKind = { apiVersion: 'autoscaling/v2', kind: 'HorizontalPodAutoscaler' }

/**
 * Undefined unless the workload would have fewer replicas than its autoscaler's minimum. The autoscaler adds them only
 * after up to 15 s, so the run would end without them, and the next one would have to wait.
 */
function raiseToMinReplicas(catalog: Catalog, object: AnyObject, live: AnyObject | undefined): AnyObject | undefined {
  const autoscaler = catalog.autoscalerOf(refOf(object))
  // A custom resource may keep its count in another field.
  if (!autoscaler || !['Deployment', 'StatefulSet', 'ReplicaSet'].includes(kindOf(object))) return undefined
  const written = Number(fieldAt(object, replicas) ?? 1)
  const count = Number(fieldAt(live, replicas)) || written
  const minimum = minReplicasOf(autoscaler)
  return written > 0 && count < minimum ? withField(object, replicas, minimum) : undefined
}

interface Scaled {
  readonly object: AnyObject
  /** They would change the replica count. */
  readonly formerAutoscalers: readonly AnyObject[]
}

/** An autoscaler controls the replica count. Once it is removed, the manifest's count applies again. */
async function resolveReplicas(
  reader: ClusterReader,
  catalog: Catalog,
  object: AnyObject,
  live: AnyObject,
): Promise<Scaled> {
  const [written, current] = [fieldAt(object, replicas), fieldAt(live, replicas)]
  const ref = refOf(object)
  // Server-side apply would reset `replicas` to 1 if we omitted it while no other field manager owns it.
  const unchanged = () => withField(object, replicas, wasApplied(live, fieldSetPath(...replicas)) ? current : undefined)
  // Zero replicas switch an autoscaler off.
  if (catalog.autoscalerOf(ref)) {
    const scaled = written === 0 || current === 0 ? object : unchanged()
    return { object: scaled, formerAutoscalers: [] }
  }
  const wasScaled = managersOf(live, fieldSetPath(...replicas)).some(
    ({ manager }) => manager === 'kube-controller-manager',
  )
  if (current === undefined || (!wasScaled && (written ?? 1) === current)) return { object, formerAutoscalers: [] }

  const all = await reader.list(autoscalerKind, { namespace: ref.namespace })
  const autoscalers = all.filter(autoscaler => scaleTargetOf(autoscaler) === showRef(ref))
  const isForeign = (autoscaler: AnyObject) => !isManagedByLab(catalog.lab, autoscaler)
  if (autoscalers.some(isForeign) && written !== 0) return { object: unchanged(), formerAutoscalers: [] }
  return {
    object: wasScaled ? withField(object, replicas, written ?? 1) : object,
    formerAutoscalers: autoscalers.filter(autoscaler => !isForeign(autoscaler) && !catalog.find(refOf(autoscaler))),
  }
}
