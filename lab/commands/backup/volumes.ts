// Selects the volume folders of a backup and packs them.
import { AndamioError } from '../../../engine/errors.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { retiredHosts } from '../../../engine/play/steps/hosts.ts'
import { truncateList } from '../../../engine/report/text.ts'
import type { HostShell } from '../../../engine/resource/host-shell.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { freeBytesAt } from '../../../engine/state/free-space.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { packFolder, recallDelegations } from '../../../kube/backup/folders.ts'
import { listVolumesOutside } from '../../../kube/backup/objects.ts'
import {
  copyPaths,
  copyVolume,
  folderOfCopy,
  hasSpaceForCopy,
  removeCopy,
  type Writers,
  writersScript,
} from '../../../kube/backup/volume-copy.ts'
import { isDataFolder } from '../../../kube/nodes/data.ts'
import { expectPresent } from '../../../kube/nodes/target.ts'
import { findDataFolders, listVolumes, nodeFolders, tryReadOn } from '../../steps/storage/host-data.ts'
import { addressOf, archiveSectionOf, nfsExportOf, type Volume } from './common.ts'

/** Finds data folders on hosts that have left the inventory. The next `up` deletes them. */
export async function findRetiredFolders(run: Run): Promise<readonly Volume[]> {
  const retired = retiredHosts(run).filter(host => run.hosts.found.get(host)?.is !== 'absent')
  const volumes = retired.length > 0 ? await listVolumes(run) : []
  const folders = retired.map(async host => {
    if (run.hosts.found.get(host)?.is !== 'running') {
      run.ending.remind(
        `Not in the backup: ${host}, which has left the inventory and is not running. Add it back and run up first.`,
      )
      return []
    }
    const paths = (await findDataFolders(run, host, volumes)).flatMap(({ path }) => path ?? [])
    return [...nodeFolders(run, host), ...paths.filter(isDataFolder).map(path => ({ host, path }))]
  })
  return (await Promise.all(folders)).flat()
}

/** Returns the volumes outside these folders, and warns about them. */
export async function findOmittedVolumes(run: Run, folders: readonly Volume[]): Promise<string[]> {
  const isExport = ({ path }: Volume): boolean => path === nfsExportOf(run)?.path
  const places = folders.flatMap(folder => [
    `${addressOf(run, folder)}:${folder.path}`,
    ...(isExport(folder) ? [] : [folder.path]),
  ])
  try {
    const others = await listVolumesOutside(expectPresent(await run.hosts.api(cluster), 'The cluster').reader, places)
    const advice = "To include a node's folder, set vars: { local-storage: { backup: [FOLDER] } } in the inventory."
    if (others.length > 0) run.ending.remind(`Not in the backup: ${others.join(', ')}. ${advice}`)
    return [...others]
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    run.ending.remind("The API does not answer, so volumes outside the backup's folders could not be listed.")
    return []
  }
}

/** Packs the volume's archive section. If pods write to the volume, uses a crash-consistent copy, or else warns. */
export async function* packVolume(
  run: Run,
  volume: Volume & { readonly diskBytes: number },
  /** Total size of this section and the following ones. */
  archiveBytes: number,
  onInconsistent: () => void,
): AsyncGenerator<Buffer> {
  const { host, path, diskBytes } = volume
  const on = await run.hosts.writer(host)
  let isConsistent = true
  function warn(text: string): void {
    if (isConsistent) onInconsistent()
    isConsistent = false
    run.ending.remind(text)
  }
  function warnOfChanges(paths: readonly string[]): void {
    if (paths.length > 0)
      warn(`Changed on ${host} while being copied, and may be inconsistent: ${truncateList(paths, 5).join(', ')}.`)
  }
  const writers = await findWriters(run, volume)
  const machineWithoutSpace = writers.length > 0 ? await findFullDisk(run, on, diskBytes, archiveBytes) : undefined
  if (writers.length > 0 && !machineWithoutSpace) {
    try {
      // Only an NFS export has delegations; recalling them needs a container that opens every file.
      const paths = isExported(run, volume) ? copyPaths : { ...copyPaths, container: '' }
      const { pauseSeconds, changed } = await copyVolume(on, path, writers, paths)
      const text = `The pods that write to ${path} on ${host} were paused for ${pauseSeconds.toFixed(1)} s.`
      run.emit({ type: 'notice', level: 'info', text, data: { host, folder: path, pauseSeconds } })
      warnOfChanges(changed)
      yield* packFolder(on, sh`cd ${folderOfCopy()}`, archiveSectionOf(volume))
    } finally {
      // After a lost connection, the next backup removes the copy.
      await removeCopy(on, { trims: run.lab.provider === 'local' }).catch(() => undefined)
    }
    return
  }
  if (machineWithoutSpace)
    warn(
      `${machineWithoutSpace} has no room for a copy of ${path}, so it was read while pods wrote to it, and a database in it may not ` +
        'start. Free some space there, or scale the database to 0, and back up again.',
    )
  const changed: string[] = []
  yield* packFolder(on, `${sh`cd ${path}`}\n${recallDelegations}`, archiveSectionOf(volume), file =>
    changed.push(path + file),
  )
  warnOfChanges(changed)
}

/** These hosts' disks are on this machine, and may report more free space than this machine has. */
const hasDisksHere = ({ lab }: Run): boolean => ['local', 'docker', 'vagrant', 'multipass'].includes(lab.provider)

/** Space reserved for the hosts' writes during a backup. */
const spareBytes = 5e8

/** Names the machine that lacks space for the copy. This machine may have to hold both copy and archive. */
async function findFullDisk(run: Run, on: HostShell, bytes: number, archiveBytes: number): Promise<string | undefined> {
  if (!(await hasSpaceForCopy(on, bytes))) return on.host
  const isFullHere = hasDisksHere(run) && (await freeBytesAt(run.stateFolder)) < bytes + archiveBytes + spareBytes
  return isFullHere ? 'This machine' : undefined
}

function isExported(run: Run, { host, path }: Volume): boolean {
  if (retiredHosts(run).includes(host)) return !nodeFolders(run, host).some(folder => folder.path === path)
  return host === nfsExportOf(run)?.host && path === nfsExportOf(run)?.path
}

/** Any node may write to the NFS export. Writes of an unreachable node show up as changes in the last copy pass. */
async function findWriters(run: Run, { host, path }: Volume): Promise<readonly Writers[]> {
  const nfs = isExported(run, { host, path })
  const nodes = new Set([host, ...(nfs ? [...run.reach().hostsOf('cluster'), ...retiredHosts(run)] : [])])
  const found = [...nodes].map(async node => {
    const output = await tryReadOn(run, node, writersScript({ folder: node === host ? path : undefined, nfs }))
    const cgroups = output?.split('\n').filter(Boolean) ?? []
    return cgroups.length > 0 ? [{ node: await run.hosts.writer(node), cgroups }] : []
  })
  return (await Promise.all(found)).flat()
}
