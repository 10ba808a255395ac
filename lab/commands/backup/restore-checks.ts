// Checks that run before a restore changes anything.

import { resolve } from 'node:path'
import { type AndamioError, usageError } from '../../../engine/errors.ts'
import { adviseRestore } from '../../../engine/inventory/command-for.ts'
import type { Hosts } from '../../../engine/play/run/hosts.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { labelLab } from '../../../engine/report/text.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { isAppFolder } from '../../../kube/backup/app-folders.ts'
import { type Backup, controlPlaneSection, readBackup } from '../../../kube/backup/archive.ts'
import { FileIndex } from '../../../kube/backup/file-index.ts'
import { emptySectionBytes } from '../../../kube/backup/folders.ts'
import { defaultKeyFile, readKey } from '../../../kube/backup/key.ts'
import { findSnapshot, type StoredSnapshot } from '../../../kube/backup/stored-snapshots.ts'
import { etcdHostsOf } from '../../../kube/control-plane/etcd.ts'
import { nodePaths } from '../../../kube/kubeadm/config.ts'
import { assertNotForeignNode } from '../../../kube/kubeadm/wipe.ts'
import { readerOf } from '../../../kube/nodes/target.ts'
import { desiredVersion } from '../../../kube/source.ts'
import { readInstalled } from '../../../kube/upgrade/packages.ts'
import { findMissingPin } from '../../../kube/upgrade/plan.ts'
import { minorOf } from '../../../kube/versions.ts'
import { keepServiceSubnet } from '../../steps/cluster/service-subnet.ts'
import { refuseForeignEtcd } from '../../steps/cluster/survey.ts'
import { keepVersionOfBackup } from '../../steps/sources/parts.ts'
import {
  archiveSectionOf,
  contains,
  nfsExportOf,
  readDiskUsage,
  requireFreeSpace,
  type Volume,
  volumeFolders,
} from './common.ts'
import { isEmptyBackup, newestBackup } from './history.ts'

export interface RestoreOptions {
  readonly file: string
  readonly key?: string | undefined
  /** Whether the backup's volumes replace those of the hosts. Default true, unless `snapshot` is given. */
  readonly volumes?: boolean
  /** Name of a snapshot on one of the hosts, which replaces the backup's own. */
  readonly snapshot?: string | undefined
}

/** The verified backup, and the hosts that receive its volumes. */
export interface RestorePlan {
  readonly backup: Backup
  readonly files: FileIndex
  /** The point in time to which the cluster is restored. */
  readonly time: Date
  readonly kubernetesVersion: string
  /** The volumes to restore, each with its target host and its section of the archive. */
  readonly volumes: readonly (Backup['volumes'][number] & { readonly section: string })[]
  readonly snapshot: StoredSnapshot | undefined
  /** The backup's etcd had started empty, so only its volumes are useful. */
  readonly isEmpty: boolean
  /** Otherwise only those of the backup's images are restored whose names the lab does not know. */
  readonly replacesImages: boolean
}

export const mismatchError = (run: Pick<Run, 'lab'>, { file }: Backup, cause: string, next: string): AndamioError =>
  usageError({ code: 'backup-mismatch', message: `${file} does not fit ${run.lab.file}`, cause, next })

const advisePinning = (kubernetesVersion: string): string =>
  `Set vars: { kubernetes: { version: ${kubernetesVersion} } } in the inventory.`

/** Verifies the backup, and that it fits the inventory. Throws `backup-mismatch` and the errors of `readBackup`. */
export async function planRestore(run: Run, options: RestoreOptions): Promise<RestorePlan> {
  const hasVolumes = options.volumes !== false && options.snapshot === undefined
  const [key, files] = [await readKey(resolve(options.key ?? defaultKeyFile())), new FileIndex()]
  const backup = await readBackup(resolve(options.file), key, hasVolumes ? files : undefined)
  const { name } = run.lab
  const refuse = (cause: string, next: string): never => {
    throw mismatchError(run, backup, cause, next)
  }
  if (backup.lab !== name)
    refuse(
      `it is a backup of the ${labelLab(backup.lab)}, not of ${name}`,
      `To restore it here, even on another provider, set lab: ${backup.lab} in ${run.lab.file}. ` +
        "Or give that lab's --inventory.",
    )
  if (run.hosts.inGroup(controlPlaneGroup).length === 0)
    refuse(`no host is in the group ${controlPlaneGroup}`, 'Give the inventory of the cluster.')
  const snapshot =
    options.snapshot === undefined ? undefined : await findSnapshot(run.reach(), options.snapshot, backup.ca)
  const kubernetesVersion = snapshot?.kubernetesVersion ?? backup.kubernetesVersion
  keepVersionOfBackup(run, kubernetesVersion)
  const version = desiredVersion(run.view(sharedTarget))
  if (minorOf(kubernetesVersion) !== minorOf(version))
    refuse(
      `${snapshot?.name ?? 'it'} is from Kubernetes ${kubernetesVersion}, and the lab would run ${version}`,
      advisePinning(kubernetesVersion),
    )
  const volumes = hasVolumes ? mapVolumesToHosts(run, backup) : []
  const isEmpty = !snapshot && (await isEmptyBackup(run, backup.time))
  if (isEmpty) {
    const advice = adviseRestore({ ...run.lab, backup: await newestBackup(run) }, 'objects')
    run.ending.remind(`${backup.file} lacks the cluster's objects, because etcd had started empty. ${advice}`)
  }
  const time = snapshot?.time ?? new Date(backup.time)
  return { backup, files, snapshot, isEmpty, kubernetesVersion, volumes, time, replacesImages: hasVolumes }
}

/** Maps volumes to hosts. The NFS export follows a renamed storage host; any other folder without a place is refused. */
function mapVolumesToHosts(run: Run, backup: Backup): RestorePlan['volumes'] {
  const folders = volumeFolders(run)
  const hasTargetFolder = (volume: Volume): boolean =>
    folders.some(folder => contains(folder, volume)) && !volume.path.split('/').includes('..')
  // The objects that mount such a folder come back with the backup, so the inventory need not name it.
  const isHostPath = ({ host, path }: Volume): boolean =>
    isAppFolder(path) &&
    run.lab.hosts.some(({ name }) => name === host) &&
    !folders.some(folder => contains({ host, path }, folder) && folder.path === nfsExportOf(run)?.path)
  const homeless: Volume[] = []
  const placed = backup.volumes.flatMap(volume => {
    const section = archiveSectionOf(volume)
    const place = `${volume.path} on ${volume.host}`
    if (hasTargetFolder(volume)) return [{ ...volume, section }]
    const isExport = backup.storageAddress !== undefined && volume === backup.volumes.at(-1)
    if (!isExport && isHostPath(volume)) return [{ ...volume, section }]
    if (backup.sections[section]?.bytes === emptySectionBytes) return []
    if (isExport) {
      const exported = nfsExportOf(run)
      if (exported?.path === volume.path) return [{ ...volume, ...exported, section }]
      const next = `Give the lab a storage host with vars: { nfs-server: { path: ${volume.path} } }, or give --no-volumes.`
      throw mismatchError(run, backup, `the lab has no ${place}`, next)
    }
    homeless.push(volume)
    return []
  })
  if (homeless.length > 0) throw homelessVolumesError(run, backup, homeless)
  // A backup may have the folders of both the old and the new storage host. The export comes last, so it wins.
  return [...new Map(placed.map(volume => [archiveSectionOf(volume), volume])).values()]
}

function homelessVolumesError(run: Run, backup: Backup, volumes: readonly Volume[]): AndamioError {
  const missing = [...new Set(volumes.map(({ host }) => host))].filter(
    host => !run.lab.hosts.some(({ name }) => name === host),
  )
  const remedy =
    missing.length > 0
      ? `Add ${missing.join(', ')} to the inventory's workers, and restore again.`
      : `Add the folders to vars: { local-storage: { backup: [...] } }, and restore again.`
  const extract = sh`age -d -i ${backup.key.file} ${backup.file} | tar -x ${volumes.map(archiveSectionOf)}`
  return mismatchError(
    run,
    backup,
    `the lab has no ${volumes.map(({ host, path }) => `${path} on ${host}`).join(', ')}`,
    `${remedy} Or restore with --no-volumes, and extract the files:\n${extract}`,
  )
}

const isRunning = (hosts: Hosts, host: string): boolean => hosts.found.get(host)?.is === 'running'

/** Checks the running hosts. Throws `foreign-cluster`, `version-not-pinned` or `disk-full`. */
export async function checkHosts(
  run: Run,
  { backup, volumes, snapshot, kubernetesVersion }: RestorePlan,
): Promise<void> {
  const running = (group: string) => run.hosts.inGroup(group).filter(host => isRunning(run.hosts, host))
  for (const host of running('cluster').filter(host => !run.options.takeOver?.includes(host)))
    await assertNotForeignNode(run.reach(), host, `Choose another host, or reset it by force with --take-over ${host}.`)
  await refuseForeignEtcd(run)
  keepServiceSubnet(run, backup)
  // Only a pin lets the roles replace the packages of an upgraded lab.
  for (const host of running(controlPlaneGroup)) {
    const found = await readInstalled(readerOf(run.reach()), host)
    const failure = found.is === 'present' && findMissingPin(run.view(sharedTarget), found.state.kubeadm)
    if (failure) throw usageError({ ...failure, next: advisePinning(kubernetesVersion) })
  }
  // The snapshot, the database restored from it, and etcd's log.
  const etcdBytes = 2 * (snapshot?.bytes ?? backup.sections[controlPlaneSection]?.bytes ?? 0) + 128e6
  for (const host of etcdHostsOf(run.reach()).filter(host => isRunning(run.hosts, host))) {
    const { freeBytes } = await readDiskUsage(run, { host, path: `${nodePaths().stateDir}/restore` })
    requireFreeSpace(host, "etcd's data", etcdBytes, freeBytes)
  }
  for (const volume of volumes.filter(({ host }) => isRunning(run.hosts, host))) {
    const { freeBytes, diskBytes = 0 } = await readDiskUsage(run, volume)
    requireFreeSpace(volume.host, volume.path, volume.diskBytes, freeBytes + diskBytes)
  }
}

/** Whether a control plane's CA differs from the backup's: the cluster was recreated, or only shares the name. */
export async function hasAnotherCluster(hosts: Hosts, { ca }: Backup): Promise<boolean> {
  const answers = hosts.inGroup(controlPlaneGroup).map(host => hosts.readOn(host, sh`cat ${nodePaths().ca}`))
  return (await Promise.all(answers)).some(answer => answer.is === 'present' && answer.state.trim() !== ca.trim())
}
