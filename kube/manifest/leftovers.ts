/** Finds what may be pruned. Each object records who applied it, so there is no separate list to go stale. */
import { kindOf } from '../api/kinds.ts'
import { type AnyObject, groupOf, type KubeObject, keyOf, type ObjectRef, refOf, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { volumeKind } from '../nodes/data.ts'
import type { Catalog } from './catalog.ts'
import { claimKind, dependentDataOf, dependentsOf, listAllKinds, listPossibleDependents } from './dependents.ts'
import {
  fieldSetPath,
  holdsData,
  isClusterDefault,
  isManagedByLab,
  ownerLabel,
  ownerLabelOf,
  ownerOf,
  wasApplied,
} from './ownership.ts'
import { definedKindOf, isClaimOf, namespaceRef, referencesOf, stringsAt } from './references.ts'

export interface PruneOptions {
  /** Whether objects with this value of the owner label may be pruned in this run. */
  includes(owner: string): boolean
  /** Also prune what holds data. */
  readonly data: boolean
  /** The owner label and the name prefix of the lab's volume provisioners. */
  readonly storage?: { readonly owner: string; readonly provisioner: string }
}

export interface Leftovers {
  readonly objects: readonly AnyObject[]
  /** Volumes that their provisioner deletes, with their data, once their claims are gone. */
  readonly reclaimed: readonly AnyObject[]
  /** The provisioner's own objects, which are deleted last. */
  readonly provisioner: readonly AnyObject[]
  /** Warnings about objects that are kept because deleting them would delete data. */
  readonly kept: readonly string[]
  /** The objects that the files declare, and workloads that are kept because they own data. */
  readonly staying: readonly AnyObject[]
  /** All claims. */
  readonly claims: readonly AnyObject[]
  /** All PersistentVolumes. */
  readonly volumes: readonly AnyObject[]
  /** Possible dependents of the pruned objects. */
  readonly others: readonly KubeObject[]
}

export const noLeftovers: Leftovers = {
  objects: [],
  reclaimed: [],
  provisioner: [],
  kept: [],
  staying: [],
  claims: [],
  volumes: [],
  others: [],
}

const identify = (object: KubeObject): string => keyOf(refOf(object))

export async function findLeftovers(
  reader: ClusterReader,
  catalog: Catalog,
  { includes, data, storage }: PruneOptions,
): Promise<Leftovers> {
  const ours = (await listAllKinds(reader, { labelSelector: ownerLabel })).filter(object =>
    isManagedByLab(catalog.lab, object),
  )
  // Only the cluster knows the scope of some kinds, so a declared object is also recognised without its namespace.
  const declared = new Set(catalog.objects.flatMap(({ ref }) => [keyOf(ref), keyOf({ ...ref, namespace: '' })]))
  const empty = catalog.bundles.filter(({ isEmpty }) => isEmpty).map(({ name }) => ownerOf(catalog.lab, name))
  const isIncluded = (owner: string): boolean => includes(owner) && !empty.includes(owner)
  const isPrunable = (object: KubeObject): boolean =>
    !declared.has(identify(object)) && isIncluded(ownerLabelOf(object) ?? '') && (data || !holdsData(object))
  if (!ours.some(isPrunable)) return noLeftovers

  const [candidates, claims, volumes] = await Promise.all([
    readFullObjects(reader, ours.filter(isPrunable)),
    reader.list(claimKind),
    reader.list(volumeKind),
  ])
  const isInUse = createInUseTest(
    catalog,
    ours.filter(object => !isPrunable(object)),
  )
  const isProvisioner = (object: KubeObject): boolean => ownerLabelOf(object) === storage?.owner
  const roots = candidates.filter(object => !isInUse(object) && !isProvisioner(object))
  const others = await listPossibleDependents(reader, roots, claims)
  const owners = roots.flatMap(owner => {
    const owned = dependentDataOf(owner, others).filter(object => !data || isInUse(object as AnyObject))
    return owned.length > 0 ? [{ owner, owned }] : []
  })
  const unused = candidates.filter(object => !isInUse(object) && !owners.some(({ owner }) => isKeptWith(owner, object)))
  const collected = new Set(dependentsOf(unused, others, 'every').map(identify))
  const isDeleted = (claim: AnyObject): boolean => collected.has(identify(claim)) || isDeletedWith(unused, claim)
  const deletedClaims = data ? claims.filter(claim => isDeleted(claim) && !isInUse(claim)) : []

  const isBoundTo = (some: readonly AnyObject[], volume: AnyObject): boolean =>
    some.some(claim => stringsAt(claim, 'spec.volumeName')[0] === volume.metadata.name)
  const unusedKeys = new Set(unused.map(identify))
  const deletedVolumes = volumes.filter(volume => {
    if (unusedKeys.has(identify(volume))) return isBoundTo(deletedClaims, volume) || !isBoundTo(claims, volume)
    return provisionerOf(volume) !== undefined && ownerLabelOf(volume) === undefined && isBoundTo(deletedClaims, volume)
  })
  const needsProvisioner = (volume: AnyObject): boolean =>
    storage !== undefined && isReclaimed(volume) && provisionerOf(volume)?.startsWith(storage.provisioner) === true
  const hasProvisioner = ours.some(isProvisioner)
  const rest = unused.filter(object => ![claimKind.kind, volumeKind.kind].includes(kindOf(object)))
  const keepsProvisioner = volumes.some(volume => needsProvisioner(volume) && !deletedVolumes.includes(volume))
  return {
    objects: [
      ...rest.filter(object => !isProvisioner(object)),
      ...deletedClaims,
      ...deletedVolumes.filter(volume => !isReclaimed(volume) || (needsProvisioner(volume) && !hasProvisioner)),
    ],
    reclaimed: hasProvisioner ? deletedVolumes.filter(needsProvisioner) : [],
    provisioner: keepsProvisioner ? [] : rest.filter(isProvisioner),
    kept: owners.map(({ owner, owned }) => describeKept(owner, owned, data)),
    staying: [...catalog.objects.map(({ object }) => object), ...owners.map(({ owner }) => owner)],
    claims,
    volumes,
    others,
  }
}

/** A kept owner needs the objects that it refers to. With finalizers it needs its whole app, which runs them. */
const isKeptWith = (owner: AnyObject, object: AnyObject): boolean =>
  object === owner ||
  referencesOf(owner).map(keyOf).includes(identify(object)) ||
  (ownerLabelOf(object) === ownerLabelOf(owner) && stringsAt(owner, 'metadata.finalizers').length > 0)

const describeKept = (owner: AnyObject, owned: readonly KubeObject[], isInUse: boolean): string =>
  `${showRef(refOf(owner))} is no longer declared, but is kept: ` +
  `deleting it would also delete ${owned.map(refOf).map(showRef).join(', ')}. ` +
  (isInUse ? 'A manifest still uses that data.' : 'up --prune-data deletes them.')

const provisionerOf = ({ metadata }: KubeObject) => metadata.annotations?.['pv.kubernetes.io/provisioned-by']

const policyOf = (volume: AnyObject): string | undefined => stringsAt(volume, 'spec.persistentVolumeReclaimPolicy')[0]

const isReclaimed = (volume: AnyObject): boolean => provisionerOf(volume) !== undefined && policyOf(volume) === 'Delete'

/** Whether Kubernetes empties the volume when its claim is deleted. */
export const isRecycled = (volume: AnyObject): boolean => policyOf(volume) === 'Recycle'

/** Whether the files are deleted with the volume's claim. */
export const losesFiles = (volume: AnyObject): boolean => isReclaimed(volume) || isRecycled(volume)

async function readFullObjects(reader: ClusterReader, objects: readonly KubeObject[]): Promise<readonly AnyObject[]> {
  const found = await Promise.all(objects.map(object => reader.find(refOf(object))))
  return found.filter((object, index): object is AnyObject => object?.metadata.uid === objects[index]?.metadata.uid)
}

/** Returns a test for namespaces, CRDs and claims whose deletion would also delete kept objects or their data. */
function createInUseTest(catalog: Catalog, staying: readonly KubeObject[]): (object: AnyObject) => boolean {
  const refs: readonly ObjectRef[] = [...staying.map(refOf), ...catalog.objects.map(({ ref }) => ref)]
  const kinds = new Set(refs.map(ref => `${groupOf(ref)}/${ref.kind}`))
  const namespaces = refs.flatMap(({ namespace }) => (namespace ? [namespaceRef(namespace)] : []))
  const used = new Set(
    [...refs, ...namespaces, ...catalog.objects.flatMap(({ object }) => referencesOf(object))].map(keyOf),
  )
  const sets = catalog.ofKind('StatefulSet')
  return object => {
    const ref = refOf(object)
    if (!holdsData(object)) return false
    if (kindOf(ref) === claimKind.kind && sets.some(set => isClaimOf(set.object, ref))) return true
    return used.has(keyOf(ref)) || isClusterDefault(ref) || kinds.has(definedKindOf(object) ?? '')
  }
}

/** Whether a claim is in `objects`, was created by a StatefulSet in it, or is the `claimRef` of a volume in it. */
function isDeletedWith(objects: readonly AnyObject[], claim: AnyObject): boolean {
  const { namespace, name, uid } = claim.metadata
  return objects.some(object => {
    switch (kindOf(object)) {
      case 'StatefulSet':
        return isClaimOf(object, refOf(claim))
      case 'PersistentVolume': {
        const reservedFor = stringsAt(object, 'spec.claimRef.namespace', 'spec.claimRef.name').join('/')
        const isFromStatefulSet = claim.metadata.managedFields?.every(({ manager }) => /^kube-/.test(manager))
        return (
          isFromStatefulSet &&
          reservedFor === `${namespace}/${name}` &&
          wasApplied(object, fieldSetPath('spec', 'claimRef'))
        )
      }
      default:
        return object.metadata.uid === uid
    }
  })
}
