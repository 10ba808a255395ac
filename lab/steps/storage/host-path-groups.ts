/** Which workloads share the files of a hostPath, directly or through a PersistentVolume. */
import { resolve } from 'node:path/posix'
import { isWithin } from '../../../engine/resources/prerequisites.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import type { Catalog, Declared } from '../../../kube/manifest/catalog.ts'
import { databaseMountsOf } from '../../../kube/manifest/databases.ts'
import { type Mount, mountsOf } from '../../../kube/manifest/mounts.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { claimFields, podSpecOf, stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import { isDataFolder } from '../../../kube/nodes/data.ts'
import { replicasOf } from '../../apps/check/scheduling.ts'
import { claimNameOf, fitsClaim } from '../../apps/check/volumes.ts'
import { capacityOf } from '../../apps/read/storage-kinds.ts'

export interface Member {
  readonly declared: Declared
  /** The PersistentVolumes of its claims. */
  readonly volumes: readonly AnyObject[]
  readonly folders: readonly string[]
  readonly writtenFolders: readonly string[]
  /** The folders of its database servers, once for each replica. */
  readonly servedFolders: readonly string[]
}

/** Keyed by `NAMESPACE/CLAIM`. A claim that is not bound yet gets the smallest volume that fits, as in Kubernetes. */
function bindClaims(catalog: Catalog, liveVolumes: readonly AnyObject[]): ReadonlyMap<string, AnyObject> {
  const declaredVolumes = catalog.ofKind('PersistentVolume').map(({ object }) => object)
  const volumes = [...new Map([...declaredVolumes, ...liveVolumes].map(one => [one.metadata.name, one])).values()]
  const claimOf = (volume: AnyObject): string =>
    stringsAt(volume, 'spec.claimRef.namespace', 'spec.claimRef.name').join('/')
  const bound = new Map(volumes.filter(claimOf).map(volume => [claimOf(volume), volume]))
  const free = new Set(volumes.filter(one => !claimOf(one)).sort((one, other) => capacityOf(one) - capacityOf(other)))
  for (const declared of catalog.objects)
    for (const claim of claimFields(declared.object))
      for (let ordinal = 0; ordinal < replicasOf(declared.object); ordinal++) {
        const name = claimNameOf(declared, claim, ordinal)
        const key = `${declared.ref.namespace}/${name}`
        const volume = bound.has(key) ? undefined : free.values().find(one => fitsClaim(one, claim, name))
        if (!volume) continue
        free.delete(volume)
        bound.set(key, volume)
      }
  return bound
}

function describeMember(declared: Declared, bound: ReadonlyMap<string, AnyObject>): Member {
  const { object } = declared
  const ordinals = Array.from({ length: Math.max(1, replicasOf(object)) }, (_, ordinal) => ordinal)
  const volumeOf = ({ store }: Mount, ordinal: number): AnyObject | undefined =>
    store.type === 'claim' ? bound.get(`${store.namespace}/${store.name.replace('*', `${ordinal}`)}`) : undefined
  function folderOf(mount: Mount, ordinal: number): readonly string[] {
    const volume = volumeOf(mount, ordinal)
    if (mount.store.type === 'hostPath') return [mount.store.name]
    if (fieldAt(volume, ['spec', 'nodeAffinity'])) return []
    return stringsAt(volume, 'spec.hostPath.path')
      .map(path => resolve('/', path))
      .filter(isDataFolder)
  }
  const foldersOf = (mounts: readonly Mount[]): readonly string[] => [
    ...new Set(mounts.flatMap(mount => ordinals.flatMap(ordinal => folderOf(mount, ordinal)))),
  ]
  const sockets = valuesAt(podSpecOf(object), 'volumes.hostPath')
    .filter(source => /Socket|Device/.test(stringsAt(source, 'type').join()))
    .flatMap(source => stringsAt(source, 'path'))
  const mounts = mountsOf(object).filter(({ store }) => !sockets.includes(store.name))
  // `subPathExpr` gives each pod a folder of its own.
  const served = databaseMountsOf(object).filter(({ subPath }) => !subPath.includes('$('))
  return {
    declared,
    volumes: mounts.flatMap(mount => ordinals.flatMap(ordinal => volumeOf(mount, ordinal) ?? [])),
    folders: foldersOf(mounts),
    writtenFolders: foldersOf(mounts.filter(({ isReadOnly }) => !isReadOnly)),
    servedFolders: ordinals.flatMap(ordinal => [
      ...new Set(served.flatMap(mount => folderOf(mount, ordinal).map(folder => resolve(folder + mount.subPath)))),
    ]),
  }
}

const readsFilesOf = (reader: Member, writer: Member): boolean =>
  reader.folders.some(read => writer.writtenFolders.some(path => isWithin(read, path) || isWithin(path, read)))

/** Each group has a member that writes. A DaemonSet is in none: it is meant to have other files on each node. */
export function groupByHostPath(
  catalog: Catalog,
  workloads: readonly Declared[],
  liveVolumes: readonly AnyObject[],
): readonly (readonly Member[])[] {
  const bound = bindClaims(catalog, liveVolumes)
  const members = workloads.filter(({ ref }) => ref.kind !== 'DaemonSet').map(one => describeMember(one, bound))
  const ungrouped = new Set(members)
  const groups: Member[][] = []
  for (const writer of members) {
    if (writer.writtenFolders.length === 0 || !ungrouped.delete(writer)) continue
    const group = [writer]
    for (const member of group)
      for (const other of ungrouped)
        if ((readsFilesOf(other, member) || readsFilesOf(member, other)) && ungrouped.delete(other)) group.push(other)
    groups.push(group)
  }
  return groups
}
