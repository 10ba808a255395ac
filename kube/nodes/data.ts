/** Where the cluster keeps files on its hosts: in PersistentVolumes, and in pods. */
import { resolve } from 'node:path/posix'
import { isWithin } from '../../engine/resources/prerequisites.ts'
import { type KubeObject, type PersistentVolume, type Pod, showRef } from '../api/objects.ts'

export const volumeKind = { apiVersion: 'v1', kind: 'PersistentVolume' }

/** Folders of the operating system, of Kubernetes and of andamio, which pods mount for other reasons than to keep data. */
const systemFolders: readonly string[] = [
  ...['/bin', '/boot', '/dev', '/etc', '/lib', '/opt/cni', '/proc', '/run', '/sbin', '/sys', '/usr'],
  ...['backups', 'log', 'run'].map(name => `/var/${name}`),
  ...['andamio', 'cni', 'containerd', 'dpkg', 'etcd', 'kubelet'].map(name => `/var/lib/${name}`),
]

/** Whether a restore could replace this folder of a node without harm to the node. */
export const isDataFolder = (path: string): boolean =>
  path === resolve('/', path) &&
  path !== '/' &&
  !systemFolders.some(folder => isWithin(path, folder) || isWithin(folder, path))

export interface VolumeLocation {
  /** Names of nodes, or the address of an NFS server. Empty if the volume is tied to none. */
  readonly hosts: readonly string[]
  /** Undefined for a volume that is not a folder. */
  readonly path: string | undefined
}

export function locateVolume({ spec }: PersistentVolume): VolumeLocation {
  if (spec.nfs) return { hosts: [spec.nfs.server], path: spec.nfs.path }
  const terms = spec.nodeAffinity?.required?.nodeSelectorTerms ?? []
  const rules = terms.flatMap(({ matchExpressions = [], matchFields = [] }) => [...matchExpressions, ...matchFields])
  const hosts = rules.flatMap(({ operator, values = [] }) => (operator === 'In' ? values : []))
  return { hosts, path: (spec.local ?? spec.hostPath)?.path }
}

/** `worker1:/srv/raft`, `10.0.0.5:/export/shop`. */
export function showLocation(object: KubeObject): string {
  const volume = object as PersistentVolume
  const { hosts, path = volume.spec.csi?.volumeHandle ?? 'its storage system' } = locateVolume(volume)
  return hosts.length > 0 ? `${hosts.join(',')}:${path}` : path
}

/** Users know a volume by its claim. */
export const showVolume = ({ metadata, spec: { claimRef } }: PersistentVolume): string =>
  claimRef ? `the volume of claim ${claimRef.namespace}/${claimRef.name}` : `PersistentVolume ${metadata.name}`

export const isMountedBy = ({ metadata, spec }: Pod, { spec: { claimRef } }: PersistentVolume): boolean =>
  claimRef?.namespace === metadata.namespace &&
  (spec.volumes ?? []).some(({ persistentVolumeClaim: claim }) => claim && claim.claimName === claimRef?.name)

export const controllerOf = ({ metadata }: Pod) => metadata.ownerReferences?.find(({ controller }) => controller)

/** The object that the user wrote: a Deployment, and not the ReplicaSet that Kubernetes created from it. */
export function showWorkload(pod: Pod): string {
  const owner = { ...pod.metadata, kind: 'Pod', ...controllerOf(pod) }
  const suffix = `-${pod.metadata.labels?.['pod-template-hash']}`
  const isOfDeployment = owner.kind === 'ReplicaSet' && owner.name.endsWith(suffix)
  return showRef(isOfDeployment ? { ...owner, kind: 'Deployment', name: owner.name.slice(0, -suffix.length) } : owner)
}
