// Compares a cluster's objects with those of a backup by their content. Times and resourceVersions cannot tell: both
// repeat themselves after a revert.
import pLimit from 'p-limit'
import { hashOf } from '../../engine/state/hash.ts'
import { type AnyObject, groupOf, type KubeObject, refOf, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import { type Differences, noDifferences } from './differences.ts'
import { isUserObject, listUserKinds } from './objects.ts'

/** The digest of each object that has no owner. Backups store it, so neither keys nor digests may change their form. */
export type ObjectIndex = Readonly<Record<string, string>>

type Lister = Pick<ClusterReader, 'list' | 'otherKinds'>

export const indexKeyOf = (object: KubeObject): string =>
  [groupOf(object), object.kind, object.metadata.namespace ?? '', object.metadata.name].join('/')

/** Covers what a user can write. The API server always sends an object's fields in the same order. */
const digestOf = ({ apiVersion, kind, status, metadata: { labels, annotations }, ...content }: AnyObject): string =>
  hashOf([JSON.stringify([labels, annotations, content])])

/** Reads a few kinds at a time, because CRDs and the Secrets of Helm are large. */
async function visitObjects(api: Lister, visit: (object: AnyObject) => void): Promise<void> {
  const limit = pLimit(8)
  const visits = (await listUserKinds(api)).map(kind => limit(async () => (await api.list(kind)).forEach(visit)))
  await Promise.all(visits).finally(() => limit.clearQueue())
}

export async function indexObjects(api: Lister): Promise<ObjectIndex> {
  const index: Record<string, string> = {}
  await visitObjects(api, object => {
    if (!object.metadata.ownerReferences?.length) index[indexKeyOf(object)] = digestOf(object)
  })
  return index
}

/** Skips the objects that Kubernetes manages. */
export async function compareObjects(api: Lister, index: ObjectIndex): Promise<Differences> {
  const differences = noDifferences()
  await visitObjects(api, object => {
    const saved = index[indexKeyOf(object)]
    if (isUserObject(object) && saved !== digestOf(object))
      differences[saved === undefined ? 'added' : 'changed'].add(showRef(refOf(object)))
  })
  return differences
}
