import { shortened } from '../../engine/report/text.ts'
import { present, type Resource } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import { isCustom, kindOf } from '../api/kinds.ts'
import { type AnyObject, refOf, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { ClusterWriter } from '../api/writer.ts'
import type { Catalog } from './catalog.ts'
import { claimKind, findLeftovers, type Leftovers, type PruneOptions } from './leftovers.ts'
import { apiExtensions } from './order.ts'
import { labelOf, ownerLabel } from './ownership.ts'
import { isClaimOf, podTemplatePath, stringsAt } from './references.ts'

const goneLimitSeconds = 300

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

/** Deletes objects that we have applied and that are no longer in our files. */
export function pruned(catalog: Catalog, options: PruneOptions): Resource<readonly string[], ClusterWriter> {
  /** From the last probe, whose answer has only their names. */
  let leftovers: Leftovers = { objects: [], reclaimed: [], provisioner: [] }
  return {
    kind: 'manifests-pruned',
    id: catalog.lab,
    probe: {
      of: 'api',
      target: cluster,
      async read(reader: ClusterReader) {
        leftovers = await findLeftovers(reader, catalog, options)
        const { objects, reclaimed, provisioner } = leftovers
        return present([...objects, ...reclaimed, ...provisioner].map(object => showRef(refOf(object))))
      },
    },
    diff: is => (is.is === 'present' ? is.state : []).map(attribute => ({ attribute, before: 'applied', after: null })),
    async apply(on) {
      const { objects, reclaimed, provisioner } = leftovers
      await deleteInWaves(on, objects)
      await awaitGone(on, reclaimed)
      await deleteInWaves(on, provisioner)
    },
  }
}

/** Prunes workloads ahead of their turn, unless custom resources may still need them as their controllers. */
export async function pruneWorkloads(on: ClusterWriter, catalog: Catalog, options: PruneOptions): Promise<void> {
  const { objects } = await findLeftovers(on, catalog, options)
  if (!objects.some(isCustom)) await deleteAll(on, objects.filter(podTemplatePath))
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
      if (!object.metadata.deletionTimestamp) await on.delete(refOf(object), object.metadata.uid)
      if (kindOf(object) === 'PersistentVolume')
        on.notify('info', `The data of PersistentVolume ${object.metadata.name} stays in ${locationOf(object)}`)
    }),
  )
  await awaitGone(on, objects)
}

/** The claims of a StatefulSet outlive it. With its label, a later `--prune-data` still finds them. */
async function labelClaims(on: ClusterWriter, set: AnyObject): Promise<void> {
  for (const claim of await on.list(claimKind, { namespace: set.metadata.namespace }))
    if (isClaimOf(set, refOf(claim)) && labelOf(claim) === undefined)
      await on.patch(refOf(claim), { metadata: { labels: { [ownerLabel]: labelOf(set) } } })
}

/** `worker1:/srv/raft`, `10.0.0.5:/export/shop`. */
function locationOf({ spec }: AnyObject): string {
  const hosts = stringsAt(spec, 'nfs.server', 'nodeAffinity.required.nodeSelectorTerms.matchExpressions.values')
  const [path = 'its storage system'] = stringsAt(spec, 'nfs.path', 'local.path', 'hostPath.path', 'csi.volumeHandle')
  return hosts.length > 0 ? `${hosts.join(',')}:${path}` : path
}

async function awaitGone(on: ClusterWriter, objects: readonly AnyObject[]): Promise<void> {
  if (objects.length === 0) return
  await on.until('deleted objects to be gone', goneLimitSeconds, async () => {
    const found = await Promise.all(objects.map(object => on.find(refOf(object))))
    const staying = found.flatMap((live, index) => {
      if (!live || live.metadata.uid !== objects[index]?.metadata.uid) return []
      const finalizers = stringsAt(live, 'metadata.finalizers').join(', ')
      return [`${showRef(refOf(live))}${finalizers && ` (finalizers: ${finalizers})`}`]
    })
    return staying.length === 0 || shortened(staying, 5).join(', ')
  })
}
