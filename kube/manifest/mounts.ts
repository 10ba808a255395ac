/** Which workload mounts which stored files, and which of them no pod would mount after an edit. */
import { resolve } from 'node:path/posix'
import { kindOf } from '../api/kinds.ts'
import { type AnyObject, refOf, showRef } from '../api/objects.ts'
import { isDataFolder } from '../nodes/data.ts'
import { fieldAt } from './read/parsed.ts'
import { containerLists, podSpecOf, stringsAt, valuesAt } from './references.ts'

/** The storage behind a volume. */
export interface Store {
  readonly type: 'claim' | 'hostPath' | 'NFS folder' | 'emptyDir'
  /** A claim template stands for all its claims: `data-db-*`. */
  readonly name: string
  readonly namespace?: string
}

/** A volume mount of one container. */
export interface Mount {
  readonly workload: string
  readonly container: string
  readonly store: Store
  /** Within the store. */
  readonly subPath: string
  /** Within the container. */
  readonly path: string
  /** True for an init container or a Job, which does not serve the files. */
  readonly isShortLived: boolean
  readonly isReadOnly: boolean
  readonly isScratch: boolean
}

/** On a workload: `true` if its volumes hold only files that nobody misses. */
const scratchAnnotation = 'andamio.dev/scratch'

/** Keyed by volume name. Omits ConfigMaps, Secrets and a node's system folders, which hold no user data. */
export function storesOf(workload: AnyObject): ReadonlyMap<string, Store> {
  const { name: workloadName, namespace = 'default' } = workload.metadata
  const stores = new Map<string, Store>()
  for (const volume of valuesAt(podSpecOf(workload), 'volumes')) {
    const [name = ''] = stringsAt(volume, 'name')
    const [claim] = stringsAt(volume, 'persistentVolumeClaim.claimName')
    const folder = resolve('/', ...stringsAt(volume, 'hostPath.path', 'nfs.path'))
    if (claim) stores.set(name, { type: 'claim', name: claim, namespace })
    else if (fieldAt(volume, ['emptyDir'])) stores.set(name, { type: 'emptyDir', name })
    // The name omits the NFS server, whose address may change or not be known yet.
    else if (fieldAt(volume, ['nfs'])) stores.set(name, { type: 'NFS folder', name: folder })
    else if (isDataFolder(folder)) stores.set(name, { type: 'hostPath', name: folder })
  }
  for (const name of stringsAt(workload, 'spec.volumeClaimTemplates.metadata.name'))
    stores.set(name, { type: 'claim', name: `${name}-${workloadName}-*`, namespace })
  return stores
}

export function mountsOf(workload: AnyObject): readonly Mount[] {
  const stores = storesOf(workload)
  const isJob = ['Job', 'CronJob'].includes(kindOf(workload))
  const isScratch = workload.metadata.annotations?.[scratchAnnotation] === 'true'
  return containerLists.flatMap(list =>
    valuesAt(podSpecOf(workload), list).flatMap(container => {
      const isSidecar = fieldAt(container, ['restartPolicy']) === 'Always'
      const isShortLived = isJob || (list === 'initContainers' && !isSidecar)
      return [...valuesAt(container, 'volumeMounts'), ...valuesAt(container, 'volumeDevices')].flatMap(mount => {
        const store = stores.get(stringsAt(mount, 'name').join())
        if (!store) return []
        const isReadOnly = fieldAt(mount, ['readOnly']) === true
        const subPath = resolve('/', ...stringsAt(mount, 'subPath', 'subPathExpr'))
        const path = resolve('/', ...stringsAt(mount, 'mountPath', 'devicePath'))
        const user = { workload: showRef(refOf(workload)), container: stringsAt(container, 'name').join() }
        return { ...user, store, subPath, path, isShortLived, isReadOnly, isScratch }
      })
    }),
  )
}

const templateOf = (claim: string): string => claim.replace(/-\d+$/, '-*')

export const isSameStore = (one: Store, other: Store): boolean =>
  one.type === other.type &&
  one.namespace === other.namespace &&
  (one.name === other.name || templateOf(one.name) === other.name || one.name === templateOf(other.name))

/** hostPath and NFS folders are compared by full path: the volume's path plus the mount's `subPath`. */
export function mountsSameFiles(one: Mount, other: Mount): boolean {
  if (one.store.type === 'claim') return isSameStore(one.store, other.store) && one.subPath === other.subPath
  const folderOf = ({ store, subPath }: Mount): string => resolve('/', store.name + subPath)
  return one.store.type === other.store.type && folderOf(one) === folderOf(other)
}

/**
 * Mounts of persistent files that the workload will no longer find at the same path. A mount is not listed if another
 * workload reads its files, unless different files are now mounted at its path.
 * `after` has the mounts of all workloads.
 */
export function findAbandonedMounts(before: readonly Mount[], after: readonly Mount[]): readonly Mount[] {
  return before.filter(old => {
    // A read-only hostPath holds the node's own files, such as its logs or its time zone.
    if (old.store.type === 'emptyDir' || (old.store.type === 'hostPath' && old.isReadOnly)) return false
    if ([old, ...after].some(({ workload, isScratch }) => isScratch && workload === old.workload)) return false
    const readers = after.filter(({ isShortLived }) => old.isShortLived || !isShortLived)
    const inPlace = readers.filter(({ workload, path }) => workload === old.workload && path === old.path)
    if (inPlace.length > 0) return !inPlace.some(mount => mountsSameFiles(old, mount))
    const takesOver = (mount: Mount): boolean =>
      old.isShortLived
        ? isSameStore(old.store, mount.store)
        : mountsSameFiles(old, mount) && (mount.workload !== old.workload || wasMountedBefore(mount, before))
    return !readers.some(takesOver)
  })
}

/** True for a second container that goes on reading the files; false for a mount that has moved. */
const wasMountedBefore = (mount: Mount, before: readonly Mount[]): boolean =>
  before.some(old => !old.isShortLived && old.path === mount.path && mountsSameFiles(old, mount))

/** The names of the emptyDir volumes whose name or mount path a persistent store takes over. */
export function findReplacedEmptyDirs(live: AnyObject, next: AnyObject): readonly string[] {
  const persistent = mountsOf(next).filter(({ store }) => store.type !== 'emptyDir')
  const before = mountsOf(live)
  const isNew = (mount: Mount): boolean => !before.some(old => old.path === mount.path && mountsSameFiles(old, mount))
  return [
    ...before
      .filter(({ store, path }) => store.type === 'emptyDir' && persistent.some(it => it.path === path && isNew(it)))
      .map(({ store }) => store.name),
    ...[...storesOf(next)].flatMap(([name, { type }]) => (type === 'emptyDir' ? [] : name)),
  ]
}
