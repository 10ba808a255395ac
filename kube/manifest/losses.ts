/** What is lost when objects are pruned or updated, in the user's terms. */
import { resolve } from 'node:path/posix'
import { isDeepStrictEqual } from 'node:util'
import type { HostLoss, Loss } from '../../engine/report/events.ts'
import { cluster } from '../api/cluster.ts'
import { isCustom, kindOf } from '../api/kinds.ts'
import { type AnyObject, type KubeObject, refOf, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { showLocation } from '../nodes/data.ts'
import type { Catalog } from './catalog.ts'
import { claimKind, dataOf, deletesClaims, dependentsOf } from './dependents.ts'
import type { Difference } from './differences.ts'
import { isReclaimed, type Leftovers } from './leftovers.ts'
import { holdsData, isProvided, isSupplied, labelOf, ownerOf } from './ownership.ts'
import { fieldAt } from './read/reading.ts'
import { isClaimOf, podSpecOf, stringsAt, valuesAt } from './references.ts'

/** On a workload: the names of its emptyDir volumes that hold data and not scratch files, separated by commas. */
const dataVolumesAnnotation = 'andamio.dev/data-volumes'

const show = (object: KubeObject): string => showRef(refOf(object))

const lossOf = (what: string, detail = '', consent: Loss['consent'] = 'none'): HostLoss => ({
  host: cluster.name,
  what,
  ...(detail && { detail }),
  consent,
})

export function pruneLosses(object: AnyObject, leftovers: Leftovers, catalog: Catalog): readonly HostLoss[] {
  const { objects, others } = leftovers
  const unlisted = dataOf(object, others).filter(data => !objects.some(listed => show(listed) === show(data)))
  const along = unlisted.map(data => lossOf(show(data), `which depends on ${show(object)}`, 'prune-data'))
  if (holdsData(object)) return [...dataLosses(object, leftovers), ...along]

  const owner = labelOf(object) ?? ''
  const isRemoved = !catalog.bundles.some(({ name }) => ownerOf(catalog.lab, name) === owner)
  const app = owner.slice(catalog.lab.length + 1)
  const hasOperator = isCustom(object) && stringsAt(object, 'metadata.finalizers').length > 0
  return [
    ...(isRemoved ? [lossOf(`the installation of ${app}`, 'which this inventory does not have')] : []),
    ...(hasOperator ? [lossOf(show(object), 'with whatever its operator deletes')] : []),
    ...podDataLosses(object),
    ...along,
  ]
}

function dataLosses(object: AnyObject, { volumes, others }: Leftovers): readonly HostLoss[] {
  switch (kindOf(object)) {
    case 'Namespace':
    case 'CustomResourceDefinition': {
      const foreign = dependentsOf([object], others).filter(isMadeByHand).map(show)
      return foreign.length > 0 ? [lossOf(show(object), `with ${foreign.join(', ')} (not created by andamio)`)] : []
    }
    case 'PersistentVolumeClaim': {
      const volume = volumes.find(({ metadata }) => metadata.name === fieldAt(object, ['spec', 'volumeName']))
      const files =
        volume && `${isReclaimed(volume) ? 'with its files' : 'whose files stay'} in ${showLocation(volume)}`
      return [lossOf(show(object), files, 'prune-data')]
    }
    // Files go with the claim or not at all.
    case 'PersistentVolume':
      return []
    default:
      return [lossOf(show(object), '', 'prune-data')]
  }
}

function isMadeByHand(object: KubeObject): boolean {
  const { ownerReferences = [], managedFields = [] } = object.metadata
  const isOfKubernetes = managedFields.length > 0 && managedFields.every(({ manager }) => manager.startsWith('kube-'))
  const isBookkeeping = isOfKubernetes || isProvided(refOf(object)) || kindOf(object) === 'Lease'
  return labelOf(object) === undefined && ownerReferences.length === 0 && !isBookkeeping
}

/** By the volume's name: `emptyDir`, `claim db`, or undefined for a volume that stores nothing. */
function storesOf(workload: AnyObject): ReadonlyMap<string, string | undefined> {
  return new Map(
    valuesAt(podSpecOf(workload), 'volumes').map(volume => {
      const [name = '', claim] = stringsAt(volume, 'name', 'persistentVolumeClaim.claimName')
      return [name, fieldAt(volume, ['emptyDir']) ? 'emptyDir' : claim && `claim ${claim}`]
    }),
  )
}

type Mount = Readonly<Record<'container' | 'volume' | 'path', string>>

const mountsOf = (workload: AnyObject): readonly Mount[] =>
  ['initContainers', 'containers']
    .flatMap(list => valuesAt(podSpecOf(workload), list))
    .flatMap(container =>
      valuesAt(container, 'volumeMounts').map(mount => ({
        container: stringsAt(container, 'name').join(),
        volume: stringsAt(mount, 'name').join(),
        path: resolve('/', ...stringsAt(mount, 'mountPath')),
      })),
    )

/** The names of the volumes that stand for this one after an update: its own, and any that takes over a mount path. */
function findSuccessors(name: string, live: AnyObject, desired: AnyObject): readonly string[] {
  const onlyIn = (one: AnyObject, other: AnyObject) =>
    mountsOf(one).filter(mount => !mountsOf(other).some(same => isDeepStrictEqual(mount, same)))
  const vacated = onlyIn(live, desired).flatMap(({ volume, path }) => (volume === name ? path : []))
  return [name, ...onlyIn(desired, live).flatMap(({ volume, path }) => (vacated.includes(path) ? volume : []))]
}

const dataVolumesOf = ({ metadata }: AnyObject): readonly string[] =>
  metadata.annotations?.[dataVolumesAnnotation]?.split(/\s*,\s*/) ?? []

const replicasOf = (workload: AnyObject): number => Number(fieldAt(workload, ['spec', 'replicas']) ?? 1)

/** The emptyDir volumes with data, which go when the workload's pods are replaced. */
export function podDataLosses(live: AnyObject, names: readonly string[] = dataVolumesOf(live)): readonly HostLoss[] {
  const lost = [...storesOf(live)].filter(([name, store]) => store === 'emptyDir' && names.includes(name))
  if (replicasOf(live) === 0) return []
  return lost.map(([name]) => lossOf(`the volume "${name}" of ${show(live)}`, 'an emptyDir that goes with its pod'))
}

/** A rollout takes every emptyDir. It counts if it is marked as data, if a claim takes its place, or in a replacement. */
export async function findUpdateLosses(
  reader: ClusterReader,
  live: AnyObject,
  desired: AnyObject,
  changes: readonly Difference[],
): Promise<readonly HostLoss[]> {
  if (isSupplied(desired)) return passwordLosses(live, changes)
  const isScaledDown =
    changes.some(({ attribute }) => attribute === 'spec.replicas') && replicasOf(desired) < replicasOf(live)
  if (!isScaledDown && !changes.some(({ attribute }) => /^(object$|spec\.template\.)/.test(attribute))) return []
  const isReplaced =
    kindOf(live) !== 'Job' && changes.some(({ before, after }) => before === 'applied' && after === 'replaced')
  const [before, after] = [storesOf(live), storesOf(desired)]
  const moved = [...before].filter(([name, store]) =>
    findSuccessors(name, live, desired).some(other => after.has(other) && after.get(other) !== store),
  )
  const names = isReplaced ? before.keys() : moved.map(([name]) => name)
  const hidden = moved.filter(([, store]) => store?.startsWith('claim') && ![...after.values()].includes(store))
  return [
    ...podDataLosses(live, [...names, ...dataVolumesOf(live), ...dataVolumesOf(desired)]),
    ...hidden.map(([, claim]) => lossOf(`the access of ${show(live)} to ${claim}`, 'whose files stay in its volume')),
    ...(isScaledDown && deletesClaims(desired, 'whenScaled') ? await findScaleLosses(reader, desired) : []),
  ]
}

/** After a fresh clone, the cluster may have the only copy of the password with which a database was initialized. */
function passwordLosses(live: AnyObject, changes: readonly Difference[]): readonly HostLoss[] {
  const keys = Object.entries(live.data ?? {}).flatMap(([key, value]) =>
    value && /pass|pwd|secret|key/i.test(key) && changes.some(({ attribute }) => attribute === `data.${key}`)
      ? key
      : [],
  )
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
