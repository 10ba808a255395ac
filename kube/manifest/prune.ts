import type { Loss } from '../../engine/report/events.ts'
import { truncateList } from '../../engine/report/text.ts'
import { present, type Resource } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import { isCustom, kindOf } from '../api/kinds.ts'
import { type AnyObject, refOf, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { ClusterWriter } from '../api/writer.ts'
import { showLocation } from '../nodes/data.ts'
import type { Catalog } from './catalog.ts'
import { runsDatabase } from './databases.ts'
import { claimKind } from './dependents.ts'
import { findLeftovers, isRecycled, noLeftovers, type PruneOptions } from './leftovers.ts'
import { pruneLosses } from './losses.ts'
import { apiExtensions } from './order.ts'
import { ownerLabel, ownerLabelOf } from './ownership.ts'
import { isClaimOf, podTemplatePath, stringsAt } from './references.ts'

const deletionTimeoutSeconds = 300

/** The reverse of installing. Custom resources and their CRDs go first, because their finalizers need a controller. */
const waves: readonly (readonly string[])[] = [
  ['custom'],
  ['CustomResourceDefinition'],
  apiExtensions,
  ['workload'],
  ['other'],
  // Together, because a claim stays while any pod of its namespace uses it.
  ['PersistentVolumeClaim', 'Namespace'],
  ['PersistentVolume'],
]

function waveOf(object: AnyObject): readonly string[] | undefined {
  const find = (name: string) => waves.find(wave => wave.includes(name))
  return find(kindOf(object)) ?? find(podTemplatePath(object) ? 'workload' : 'other')
}

type Pruning = {
  readonly deletions: readonly { readonly object: string; readonly loses: readonly Loss[] }[]
  readonly kept: readonly string[]
}

/** Deletes objects that we have applied and that are no longer in our files. */
export function manifestsPruned(catalog: Catalog, options: PruneOptions): Resource<Pruning, ClusterWriter> {
  /** From the last probe, whose result holds only the objects' names. */
  let leftovers = noLeftovers
  return {
    kind: 'manifests-pruned',
    id: catalog.lab,
    asksEarly: true,
    probe: {
      of: 'api',
      target: cluster,
      async read(reader: ClusterReader) {
        leftovers = await findLeftovers(reader, catalog, options)
        const { objects, reclaimed, provisioner, kept } = leftovers
        const deletions = [...objects, ...reclaimed, ...provisioner].map(object => ({
          object: showRef(refOf(object)),
          loses: objects.includes(object) ? pruneLosses(object, leftovers, catalog) : [],
        }))
        return present({ deletions, kept })
      },
    },
    diff: current =>
      (current.is === 'present' ? current.state.deletions : []).map(({ object, loses }) => ({
        attribute: object,
        before: 'applied',
        after: null,
        deletes: true,
        ...(loses.length > 0 && { loses }),
      })),
    warnings: current => (current.is === 'present' ? current.state.kept : []),
    async apply(on) {
      const { objects, reclaimed, provisioner } = leftovers
      await deleteInWaves(on, objects)
      await waitForDeletion(on, reclaimed)
      await deleteInWaves(on, provisioner)
    },
  }
}

/** Prunes workloads early, unless custom resources may still need them as their controllers. */
export async function pruneWorkloads(on: ClusterWriter, catalog: Catalog, options: PruneOptions): Promise<void> {
  const leftovers = await findLeftovers(on, catalog, options)
  const { objects } = leftovers
  if (objects.some(isCustom)) return
  await on.consent(objects.flatMap(object => pruneLosses(object, leftovers, catalog)))
  await deleteAll(on, objects.filter(podTemplatePath))
}

async function deleteInWaves(on: ClusterWriter, objects: readonly AnyObject[]): Promise<void> {
  for (const wave of waves)
    await deleteAll(
      on,
      objects.filter(object => waveOf(object) === wave),
    )
}

/** Deletes exactly these objects, and waits until they are gone. */
export async function deleteAll(on: ClusterWriter, objects: readonly AnyObject[]): Promise<void> {
  await Promise.all(
    objects.map(async object => {
      if (kindOf(object) === 'StatefulSet') await labelClaims(on, object)
      // In the foreground, the object stays until its server has ended, so that its successor starts only then.
      const propagation = runsDatabase(object) ? 'Foreground' : 'Background'
      if (!object.metadata.deletionTimestamp) await on.delete(refOf(object), object.metadata.uid, propagation)
      if (kindOf(object) === 'PersistentVolume' && !isRecycled(object))
        on.notify('info', `The data of PersistentVolume ${object.metadata.name} stays in ${showLocation(object)}`)
    }),
  )
  await waitForDeletion(on, objects)
}

/** The claims of a StatefulSet outlive it. Copying its owner label to them lets a later `--prune-data` find them. */
async function labelClaims(on: ClusterWriter, set: AnyObject): Promise<void> {
  for (const claim of await on.list(claimKind, { namespace: set.metadata.namespace }))
    if (isClaimOf(set, refOf(claim)) && ownerLabelOf(claim) === undefined)
      await on.patch(refOf(claim), { metadata: { labels: { [ownerLabel]: ownerLabelOf(set) } } })
}

async function waitForDeletion(on: ClusterWriter, objects: readonly AnyObject[]): Promise<void> {
  if (objects.length === 0) return
  await on.until('deleted objects to be gone', deletionTimeoutSeconds, async () => {
    const found = await Promise.all(objects.map(object => on.find(refOf(object))))
    const remaining = found.flatMap((live, index) => {
      if (!live || live.metadata.uid !== objects[index]?.metadata.uid) return []
      const finalizers = stringsAt(live, 'metadata.finalizers').join(', ')
      return [`${showRef(refOf(live))}${finalizers && ` (finalizers: ${finalizers})`}`]
    })
    return remaining.length === 0 || truncateList(remaining, 5).join(', ')
  })
}
