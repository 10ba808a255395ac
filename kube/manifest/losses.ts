/** What is lost when objects are pruned or updated, in the user's terms. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { HostLoss, Loss } from '../../engine/report/events.ts'
import { cluster } from '../api/cluster.ts'
import { isCustom, kindOf } from '../api/kinds.ts'
import { type AnyObject, type KubeObject, refOf, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { showLocation, volumeKind } from '../nodes/data.ts'
import type { Catalog } from './catalog.ts'
import { claimKind, deletesClaims, dependentDataOf, dependentsOf, listAllKinds } from './dependents.ts'
import type { Difference } from './differences.ts'
import { dataEmptyDirsOf, emptyDirsOf, markedEmptyDirsOf } from './empty-dirs.ts'
import { manifestsRoot } from './folders.ts'
import { isRoute } from './gateway/routes.ts'
import { type Leftovers, losesFiles } from './leftovers.ts'
import {
  findAbandonedMounts,
  findReplacedEmptyDirs,
  isSameStore,
  type Mount,
  mountsOf,
  type Store,
  storesOf,
} from './mounts.ts'
import { hasSuppliedValues, holdsData, isLabelledByUs, isMadeByKubernetes, ownerLabelOf, ownerOf } from './ownership.ts'
import { isPasswordKey, passwordsIn } from './passwords.ts'
import { fieldAt } from './read/parsed.ts'
import { isClaimOf, stringsAt } from './references.ts'

const show = (object: KubeObject): string => showRef(refOf(object))

const lossOf = (what: string, detail = '', consent: Loss['consent'] = 'yes'): HostLoss => ({
  host: cluster.name,
  what,
  ...(detail && { detail }),
  consent,
})

export function pruneLosses(object: AnyObject, leftovers: Leftovers, catalog: Catalog): readonly HostLoss[] {
  const { objects, staying, others, claims, volumes } = leftovers
  const isListed = (data: KubeObject): boolean => objects.some(listed => show(listed) === show(data))
  const unlisted = dependentDataOf(object, others).filter(data => !isListed(data))
  const dependentLosses = unlisted.map(data => lossOf(show(data), `which depends on ${show(object)}`, 'prune-data'))
  if (holdsData(object)) return [...dataLosses(object, leftovers), ...dependentLosses]

  const owner = ownerLabelOf(object) ?? ''
  const app = owner.slice(catalog.lab.length + 1)
  // A bundled system is installed and removed as a dependency, so only its data counts as a loss.
  const isRemovedApp =
    !catalog.bundles.some(({ name }) => ownerOf(catalog.lab, name) === owner) && !existsSync(join(manifestsRoot, app))
  const hasOperator = isCustom(object) && stringsAt(object, 'metadata.finalizers').length > 0
  // A claim that is deleted is reported as a separate loss.
  const deleted = claims.filter(claim => isListed(claim) || claim.metadata.deletionTimestamp).map(storeOfClaim)
  const mounts = mountsOf(object).filter(({ store }) => !deleted.some(claim => isSameStore(claim, store)))
  return [
    ...(isRemovedApp ? [lossOf(`the app ${app}`, 'which this inventory does not have')] : []),
    ...(hasOperator ? [lossOf(show(object), 'with whatever its operator deletes')] : []),
    ...(servesRoutes(object) ? routeLosses(others) : []),
    ...podDataLosses(object, markedEmptyDirsOf(object)),
    ...accessLosses(mounts, staying),
    ...terminatingClaimLosses([object], claims, volumes),
    ...dependentLosses,
  ]
}

/** Whether this is the lab's Traefik, with Gateway API turned on. */
const servesRoutes = (workload: AnyObject): boolean =>
  show(workload) === 'DaemonSet ingress/traefik' &&
  stringsAt(workload, 'spec.template.spec.containers.args').includes('--providers.kubernetesgateway=true')

function routeLosses(all: readonly KubeObject[]): readonly HostLoss[] {
  const routes = all.filter(object => isRoute(object) && isMadeByHand(object)).map(show)
  const detail = 'which `vars: { ingress: { gatewayApi: always } }` keeps'
  return routes.length > 0
    ? [lossOf(`the gateway that serves ${routes.join(', ')} (not created by andamio)`, detail)]
    : []
}

function dataLosses(object: AnyObject, { volumes, others }: Leftovers): readonly HostLoss[] {
  switch (kindOf(object)) {
    case 'Namespace':
    case 'CustomResourceDefinition': {
      const foreign = dependentsOf([object], others).filter(isMadeByHand).map(show)
      return foreign.length > 0 ? [lossOf(show(object), `with ${foreign.join(', ')} (not created by andamio)`)] : []
    }
    case 'PersistentVolumeClaim': {
      const volume = volumeOf(object, volumes)
      return [lossOf(show(object), volume && describeFiles(volume), 'prune-data')]
    }
    // Files are only deleted with the claim, which reports the loss.
    case 'PersistentVolume':
      return []
    default:
      return [lossOf(show(object), '', 'prune-data')]
  }
}

const isMadeByHand = (object: KubeObject): boolean =>
  !isLabelledByUs(object) && !object.metadata.ownerReferences?.length && !isMadeByKubernetes(object)

const volumeOf = (claim: AnyObject, volumes: readonly AnyObject[]): AnyObject | undefined =>
  volumes.find(({ metadata }) => metadata.name === fieldAt(claim, ['spec', 'volumeName']))

const describeFiles = (volume: AnyObject): string =>
  `${losesFiles(volume) ? 'with its files' : 'whose files stay'} in ${showLocation(volume)}`

const storeOfClaim = ({ metadata: { name, namespace = 'default' } }: AnyObject): Store => ({
  type: 'claim',
  name,
  namespace,
})

/** The stores that no pod will mount any more. `workloads` lists all of the lab's workloads after the run. */
function accessLosses(before: readonly Mount[], workloads: readonly AnyObject[]): readonly HostLoss[] {
  if (before.length === 0) return []
  const after = workloads.flatMap(mountsOf)
  const losses = findAbandonedMounts(before, after).map(({ workload, store, path }) => {
    const isMounted = after.some(mount => mount.workload === workload && isSameStore(mount.store, store))
    const files = `whose files stay in ${store.type === 'claim' ? 'its volume' : 'that folder'}`
    const what = `the access of ${workload} to ${store.type} ${store.name}`
    return lossOf(what, isMounted ? `${files}, but no longer at ${path}` : files)
  })
  return [...new Map(losses.map(loss => [loss.what, loss])).values()]
}

/** After `kubectl delete pvc`, a claim stays until its pods end. So replacing these pods or workloads deletes it. */
function terminatingClaimLosses(
  users: readonly AnyObject[],
  claims: readonly AnyObject[],
  volumes: readonly AnyObject[],
): readonly HostLoss[] {
  const used = users.flatMap(user => [...storesOf(user).values()])
  return claims.flatMap(claim => {
    if (!claim.metadata.deletionTimestamp || !used.some(store => isSameStore(store, storeOfClaim(claim)))) return []
    const volume = volumeOf(claim, volumes)
    if (!volume || !losesFiles(volume)) return []
    return lossOf(show(claim), `which is being deleted and is removed when its last pod ends, ${describeFiles(volume)}`)
  })
}

/** Like `terminatingClaimLosses`, but reads claims and volumes from the cluster if the workloads use a claim. */
export async function findTerminatingClaimLosses(
  reader: ClusterReader,
  users: readonly KubeObject[],
): Promise<readonly HostLoss[]> {
  const workloads = users as readonly AnyObject[]
  if (!workloads.some(user => [...storesOf(user).values()].some(({ type }) => type === 'claim'))) return []
  const claims = (await reader.list(claimKind)).filter(({ metadata }) => metadata.deletionTimestamp)
  return claims.length === 0 ? [] : terminatingClaimLosses(workloads, claims, await reader.list(volumeKind))
}

const replicasOf = (workload: AnyObject): number => Number(fieldAt(workload, ['spec', 'replicas']) ?? 1)

/** The emptyDir volumes with data, which are deleted when the workload's pods are replaced. */
export function podDataLosses(live: AnyObject, names: readonly string[] = dataEmptyDirsOf(live)): readonly HostLoss[] {
  const lost = emptyDirsOf(live).filter(name => names.includes(name))
  if (replicasOf(live) === 0) return []
  return lost.map(name => lossOf(`the volume "${name}" of ${show(live)}`, 'an emptyDir deleted with its pod'))
}

const isScaledDown = (live: AnyObject, next: AnyObject, changes: readonly Difference[]): boolean =>
  changes.some(({ attribute }) => attribute === 'spec.replicas') && replicasOf(next) < replicasOf(live)

/** Whether an update ends pods: by a rollout, a replacement, or fewer replicas. */
export const endsPods = (live: AnyObject, next: AnyObject, changes: readonly Difference[]): boolean =>
  isScaledDown(live, next, changes) || changes.some(({ attribute }) => /^(object$|spec\.template\.)/.test(attribute))

/**
 * What is lost if `live` becomes `next`; `others` are the lab's other objects. A rollout deletes every emptyDir.
 * That is a loss if the emptyDir is marked as data or replaced by a persistent volume, or if the object is recreated.
 */
export async function findUpdateLosses(
  reader: ClusterReader,
  live: AnyObject,
  next: AnyObject,
  changes: readonly Difference[],
  others: readonly AnyObject[] = [],
): Promise<readonly HostLoss[]> {
  const adoptsSecret = kindOf(live) === 'Secret' && ownerLabelOf(live) === undefined
  if (hasSuppliedValues(next) || adoptsSecret) return passwordLosses(live, next, changes)
  const access = accessLosses(mountsOf(live), [next, ...others])
  if (!endsPods(live, next, changes)) return access
  const isReplaced =
    kindOf(live) !== 'Job' && changes.some(({ before, after }) => before === 'applied' && after === 'replaced')
  const names = [...(isReplaced ? dataEmptyDirsOf(live) : []), ...findReplacedEmptyDirs(live, next)]
  const deletes = isScaledDown(live, next, changes) && deletesClaims(next, 'whenScaled')
  return [
    ...podDataLosses(live, [...names, ...markedEmptyDirsOf(live), ...markedEmptyDirsOf(next)]),
    ...access,
    ...(servesRoutes(live) && !servesRoutes(next) ? routeLosses(await listAllKinds(reader)) : []),
    ...(deletes ? await findScaleLosses(reader, next) : []),
  ]
}

/** After a fresh clone, the cluster may have the only copy of the password with which a database was initialized. */
function passwordLosses(live: AnyObject, next: AnyObject, changes: readonly Difference[]): readonly HostLoss[] {
  const read = (object: AnyObject, key: string): string =>
    Buffer.from(String(fieldAt(object, ['data', key]) ?? ''), object.kind === 'Secret' ? 'base64' : 'utf8').toString()
  const keys = Object.keys(live.data ?? {}).filter(key => {
    const before = read(live, key)
    if (before === '' || !changes.some(({ attribute }) => attribute === `data.${key}`)) return false
    const kept = passwordsIn(read(next, key))
    return isPasswordKey(key) || passwordsIn(before).some(password => !kept.includes(password))
  })
  if (keys.length === 0) return []
  return [
    lossOf(`the old value of ${keys.join(', ')} in ${show(live)}`, 'which a database or encrypted data may still need'),
  ]
}

async function findScaleLosses(reader: ClusterReader, set: AnyObject): Promise<readonly HostLoss[]> {
  const end = Number(fieldAt(set, ['spec', 'ordinals', 'start']) ?? 0) + replicasOf(set)
  const claims = await reader.list(claimKind, { namespace: set.metadata.namespace })
  return claims
    .filter(claim => isClaimOf(set, refOf(claim)) && Number(claim.metadata.name.split('-').at(-1)) >= end)
    .map(claim => lossOf(show(claim), `because ${show(set)} has whenScaled: Delete`))
}
