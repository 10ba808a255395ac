/** What Kubernetes deletes along with an object: what it owns, what is in a Namespace, the objects of a CRD. */
import { isNotFound } from '../api/errors.ts'
import { builtInKinds, kindOf, rareCoreKinds, type ServedKind } from '../api/kinds.ts'
import { type AnyObject, groupOf, type KubeObject, refOf } from '../api/objects.ts'
import type { ClusterReader, ListOptions } from '../api/reader.ts'
import { holdsData } from './ownership.ts'
import { definedKindOf, isClaimOf, stringsAt } from './references.ts'

export const claimKind = { apiVersion: 'v1', kind: 'PersistentVolumeClaim' }

/** Reads the metadata of all kinds at once. */
export async function listAllKinds(reader: ClusterReader, where: ListOptions = {}): Promise<readonly KubeObject[]> {
  const listKind = (kind: ServedKind) =>
    reader.listMetadata(kind, where).catch((error: unknown) => {
      // Discovery still lists a kind for a moment after its CRD is gone.
      if (isNotFound(error)) return []
      throw error
    })
  const list = (kinds: readonly ServedKind[]) => Promise.all(kinds.map(listKind))
  return (await Promise.all([list([...builtInKinds, ...rareCoreKinds]), reader.otherKinds().then(list)])).flat(2)
}

/** Lists the candidates for dependents of `roots` that hold data. The whole cluster is read only if needed. */
export async function listPossibleDependents(
  reader: ClusterReader,
  roots: readonly AnyObject[],
  claims: readonly AnyObject[],
): Promise<readonly KubeObject[]> {
  const hasOwnedClaims = claims.some(({ metadata }) => metadata.ownerReferences?.length)
  const needsFullScan = (root: AnyObject): boolean =>
    hasOwnedClaims || ['Namespace', 'CustomResourceDefinition', 'custom'].includes(kindOf(root))
  return roots.some(needsFullScan) ? listAllKinds(reader) : claims
}

export const deletesClaims = (set: AnyObject, when: 'whenDeleted' | 'whenScaled'): boolean =>
  stringsAt(set, `spec.persistentVolumeClaimRetentionPolicy.${when}`)[0] === 'Delete'

/**
 * The objects that are deleted along with `roots`, at any depth. The garbage collector waits for `every` owner; with
 * `some`, the result also has those that may be deleted later.
 */
export function dependentsOf(
  roots: readonly AnyObject[],
  all: readonly KubeObject[],
  owners: 'some' | 'every' = 'some',
): readonly KubeObject[] {
  const kinds = new Set(roots.map(definedKindOf))
  // The StatefulSet controller may not have set the owner references yet.
  const sets = roots.filter(root => deletesClaims(root, 'whenDeleted'))
  const deleted: KubeObject[] = [...roots]
  for (;;) {
    const uids = new Set(deleted.map(({ metadata }) => metadata.uid))
    const namespaces = deleted.filter(object => kindOf(object) === 'Namespace').map(({ metadata }) => metadata.name)
    const next = all.filter(object => {
      const { uid, namespace = '', ownerReferences = [] } = object.metadata
      if (uids.has(uid)) return false
      if (namespaces.includes(namespace) || kinds.has(`${groupOf(object)}/${object.kind}`)) return true
      if (ownerReferences.length > 0) return ownerReferences[owners](owner => uids.has(owner.uid))
      return kindOf(object) === claimKind.kind && sets.some(set => isClaimOf(set, refOf(object)))
    })
    if (next.length === 0) return deleted.slice(roots.length)
    deleted.push(...next)
  }
}

/** The claim of a generic ephemeral volume is scratch space, named after its pod. */
const isEphemeral = ({ metadata }: KubeObject): boolean =>
  metadata.ownerReferences?.some(({ kind, name }) => kind === 'Pod' && metadata.name.startsWith(`${name}-`)) ?? false

/** The claims and other data that would be deleted with an object. */
export const dependentDataOf = (root: AnyObject, all: readonly KubeObject[]): readonly KubeObject[] =>
  dependentsOf([root], all).filter(object => holdsData(object) && !isEphemeral(object))
