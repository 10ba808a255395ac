import { present, type Resource } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import { builtIn, builtInKind, type ServedKind } from '../api/kinds.ts'
import { type AnyObject, type KubeObject, type ObjectRef, refOf, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { ClusterWriter } from '../api/writer.ts'

interface Prune {
  readonly lab: string
  /** Folders that others apply, e.g. the flannel role; objects with their label are kept. */
  readonly elsewhere: readonly string[]
  /** All objects that our files name now. */
  readonly keep: readonly ObjectRef[]
  /** Also delete objects with data: volumes, claims, namespaces, definitions of kinds. */
  readonly data: boolean
}

/** An object with our label that no file names any more. */
type Leftover = {
  readonly apiVersion: string
  readonly kind: string
  readonly name: string
  readonly namespace?: string
  readonly uid: string
}

/** Kinds whose deletion may delete data: deleted last, in this order, and only on request. */
const holdingData = ['PersistentVolumeClaim', 'PersistentVolume', 'Namespace', 'CustomResourceDefinition']
const goneLimitSeconds = 120

/** Custom resources go first: their finalizers need a controller, which may be about to go, too. */
const waveOf = (object: ObjectRef): string =>
  holdingData.includes(object.kind) ? object.kind : builtInKind(object) ? 'built in' : 'custom'

/**
 * Deletes objects that we have applied and that are no longer in our files. They are found by their label only, so
 * there is no record that could be wrong. Reads names and labels of all kinds at once. Not used with `--limit`.
 */
export function pruned({ lab, elsewhere, keep, data }: Prune): Resource<readonly Leftover[], ClusterWriter> {
  // A custom resource without a namespace is in the default one, if its kind is namespaced.
  const kept = new Set(keep.flatMap(ref => [keyOf(ref), keyOf({ namespace: 'default', ...ref })]))
  const isOurs = (object: KubeObject): boolean => {
    const [ownLab, folder] = labelOf(object)?.split('.') ?? []
    // Controllers copy labels to the objects that they create; these are deleted with their owner.
    const isMade = (object.metadata.ownerReferences ?? []).length > 0
    return ownLab === lab && folder !== undefined && !elsewhere.includes(folder) && !isMade
  }
  async function leftovers(reader: ClusterReader): Promise<readonly Leftover[]> {
    const list = (kinds: readonly ServedKind[]) =>
      Promise.all(kinds.map(kind => reader.listMetadata(kind, { labelSelector: ownerLabel })))
    const [known, others] = await Promise.all([list(builtIn), reader.otherKinds().then(list)])
    return [...known, ...others]
      .flat()
      .filter(object => isOurs(object) && !kept.has(keyOf(refOf(object))))
      .filter(object => data || !holdingData.includes(object.kind))
      .map(object => ({ ...refOf(object), uid: object.metadata.uid ?? '' }))
  }
  return {
    kind: 'manifests-pruned',
    id: lab,
    probe: { of: 'api', target: cluster, read: async (reader: ClusterReader) => present(await leftovers(reader)) },
    diff: is =>
      (is.is === 'present' ? is.state : []).map(left => ({ attribute: showRef(left), before: 'applied', after: null })),
    async apply(on, is) {
      const left = is.is === 'present' ? is.state : []
      for (const wave of ['custom', 'built in', ...holdingData]) {
        const going = left.filter(object => waveOf(object) === wave)
        await Promise.all(going.map(object => on.delete(object, object.uid)))
        await gone(on, going)
      }
    },
  }
}

/** Compares group and name, not the version: a manifest may have a newer one than the API lists first. */
const keyOf = ({ apiVersion, kind, namespace, name }: ObjectRef): string =>
  [apiVersion.includes('/') ? apiVersion.split('/')[0] : '', kind, namespace ?? '', name].join('\0')

async function gone(on: ClusterWriter, objects: readonly Leftover[]): Promise<void> {
  await on.until('deleted objects to be gone', goneLimitSeconds, async () => {
    const found = await Promise.all(objects.map(object => on.get(object)))
    const staying = objects.filter((object, index) => found[index]?.metadata.uid === object.uid)
    return staying.length === 0 || `${staying.map(showRef).join(', ')} (a finalizer may hold it)`
  })
}

/** Label on every object that we apply: its lab and its folder of manifests. */
export const ownerLabel = 'andamio.dev/owned-by'

/** `lab.folder`, the top folder only: a label value must not contain slashes, and files may move within the folder. */
export const ownerOf = (lab: string, folder: string): string => `${lab}.${folder.split('/')[0]}`

export const labelOf = (object: KubeObject): string | undefined => object.metadata.labels?.[ownerLabel]

export const owned = (object: AnyObject, owner: string): AnyObject => ({
  ...object,
  metadata: { ...object.metadata, labels: { ...object.metadata.labels, [ownerLabel]: owner } },
})

/**
 * Whether both labels belong to the same lab: an object moves with its file to another folder, but not between labs.
 */
export const ofSameLab = (found: string | null, owner: string): boolean =>
  found !== null && found.split('.')[0] === owner.split('.')[0]
