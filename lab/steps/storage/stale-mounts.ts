// A new storage host has the address of the old one, but not its files. The mounts of running pods never recover from
// that, and the folders of their volumes are missing.
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { stopIfFailed } from '../../../engine/play/ending/stop.ts'
import { playList } from '../../../engine/play/plays/play-roles.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { directory } from '../../../engine/resources/directory.ts'
import { isWithin } from '../../../engine/resources/prerequisites.ts'
import { readStored, writeFileAtomically } from '../../../engine/state/atomic.ts'
import { cluster, controlPlaneGroup } from '../../../kube/api/cluster.ts'
import type { PersistentVolume, Pod } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { isProvisionedOnNfs } from '../../../kube/manifest/claim-classes.ts'
import { isLabelledByUs } from '../../../kube/manifest/ownership.ts'
import { podsDeleted } from '../../../kube/manifest/pods-deleted.ts'
import { controllerOf } from '../../../kube/nodes/data.ts'
import { nfsServer } from '../../../roles/nfs-server/role.ts'
import { isRestore } from './export-move.ts'
import { isOnHost, listVolumes } from './host-data.ts'

/** A marker with the storage host's name: written before that host is created, deleted after the pods are replaced, so that a later run can resume. */
const markerOf = (run: Run): string => join(run.stateFolder, 'stale-mounts')

const isMarked = (run: Run, host: string): boolean => readStored(markerOf(run)) === host

/** The storage host, if it is missing from a lab that has a control plane. */
function findMissingStorage({ lab, hosts: { found } }: Run): string | undefined {
  const isAbsent = (host: string): boolean => found.get(host)?.is === 'absent'
  const hasControlPlane = lab.groups.get(controlPlaneGroup)?.some(host => !isAbsent(host))
  return hasControlPlane ? lab.groups.get('storage')?.find(isAbsent) : undefined
}

/** Called before hosts are created. A restore replaces all pods anyway. */
export function noteNewExport(run: Run): void {
  const host = findMissingStorage(run)
  if (host === undefined || run.options.check || isRestore(run)) return
  mkdirSync(run.stateFolder, { recursive: true, mode: 0o700 })
  writeFileAtomically(markerOf(run), host)
}

/** Gives the provisioner's volumes empty folders on a new export, and replaces the pods that mount it. */
export async function replaceStaleMounts(run: Run, play: string): Promise<void> {
  const [host] = run.lab.groups.get('storage') ?? []
  if (host === undefined || !(isMarked(run, host) || findMissingStorage(run) === host)) return
  const all = await listVolumes(run)
  if (!all) return
  const { path, uid } = run.view(host).varsOf(nfsServer)
  const volumes = all.filter(volume => isOnHost(run, volume, host) && isWithin(volume.spec.nfs?.path ?? '', path))
  const folders = volumes
    .filter(isProvisionedOnNfs)
    .map(({ spec }) => directory({ path: spec.nfs?.path ?? '', owner: uid, mode: '0777' }))
  if (folders.length > 0)
    await playList(run, play, host, true, async () => folders.map(resource => ({ resource, role: nfsServer.name })))
  stopIfFailed(run)
  const server = run.view(host).lab.addressOf(host).value
  // Deletes only pods that a controller or a manifest will recreate.
  const pods = podsDeleted('with a mount of the old export', async reader =>
    (await listMountingPods(reader, volumes, server)).filter(pod => controllerOf(pod) || isLabelledByUs(pod)),
  )
  await playList(run, play, cluster.name, false, async () => [{ resource: pods, role: nfsServer.name }])
  stopIfFailed(run)
  if (!run.options.check) rmSync(markerOf(run), { force: true })
}

/** The pods that mount one of these volumes, or have an inline NFS volume on `server`. */
export async function listMountingPods(
  reader: ClusterReader,
  volumes: readonly PersistentVolume[],
  server?: string,
): Promise<readonly Pod[]> {
  const claims = volumes.map(({ spec: { claimRef } }) => `${claimRef?.namespace}/${claimRef?.name}`)
  const mountsExport = ({ metadata, spec }: Pod): boolean =>
    (spec.volumes ?? []).some(({ nfs, persistentVolumeClaim }) =>
      nfs ? nfs.server === server : claims.includes(`${metadata.namespace}/${persistentVolumeClaim?.claimName}`),
    )
  const pods = await reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' })
  return pods.filter(pod => !['Succeeded', 'Failed'].includes(pod.status.phase) && mountsExport(pod))
}
