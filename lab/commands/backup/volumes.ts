// Selects the volume folders of a backup and packs them.
import type { Run } from '../../../engine/play/run/run.ts'
import { retiredHosts } from '../../../engine/play/steps/hosts.ts'
import { truncateList } from '../../../engine/report/text.ts'
import type { HostShell } from '../../../engine/resource/host-shell.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { freeBytesAt } from '../../../engine/state/free-space.ts'
import { fingerprintScript, packFolder, recallDelegations } from '../../../kube/backup/folders.ts'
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
import { findDataFolders, listVolumes, nodeFolders, tryReadOn } from '../../steps/storage/host-data.ts'
import { archiveSectionOf, nfsExportOf, showFolder, type Volume } from './common.ts'
import type { Gap } from './coverage.ts'

/** Finds data folders on hosts that have left the inventory. The next `up` deletes them. */
export async function findRetiredFolders(run: Run): Promise<{ folders: readonly Volume[]; gaps: readonly Gap[] }> {
  const retired = retiredHosts(run).filter(host => run.hosts.found.get(host)?.is !== 'absent')
  const running = retired.filter(host => run.hosts.found.get(host)?.is === 'running')
  const volumes = running.length > 0 ? await listVolumes(run) : []
  const folders = running.map(async host => {
    const paths = (await findDataFolders(run, host, volumes)).flatMap(({ path }) => path ?? [])
    return [...nodeFolders(run, host), ...paths.filter(isDataFolder).map(path => ({ host, path }))]
  })
  const gaps = retired
    .filter(host => !running.includes(host))
    .map(what => ({
      what,
      message: 'it has left the inventory and is not running',
      next: 'Add it back, and run up first.',
    }))
  return { folders: (await Promise.all(folders)).flat(), gaps }
}

/** A pod may start, or end its pause, during the last pass of a copy. */
const copyAttempts = 3

/** Packs the volume's archive section. If pods write to the volume, it uses a crash-consistent copy if there is room. */
export async function* packVolume(
  run: Run,
  volume: Volume & { readonly diskBytes: number },
  /** Total size of this section and the following ones. */
  archiveBytes: number,
  onInconsistent: (gap: Gap) => void,
): AsyncGenerator<Buffer> {
  const { host, path, diskBytes } = volume
  const on = await run.hosts.writer(host)
  const report = (message: string, next: string): void =>
    onInconsistent({ what: `a consistent copy of ${showFolder(volume)}`, message, next })
  function reportChanges(paths: readonly string[]): void {
    const message = `${truncateList(paths, 5).join(', ')} changed while being read`
    if (paths.length > 0) report(message, 'Stop what writes there, and back up again.')
  }
  const writers = await findWriters(run, volume)
  const machineWithoutSpace = writers.length > 0 ? await findFullDisk(run, on, diskBytes, archiveBytes) : undefined
  if (writers.length > 0 && !machineWithoutSpace) {
    try {
      reportChanges(await copyUntilConsistent(run, volume, writers))
      yield* packFolder(on, sh`cd ${folderOfCopy()}`, archiveSectionOf(volume))
    } finally {
      // After a lost connection, the next backup removes the copy.
      await removeCopy(on, { trims: run.lab.provider === 'local' }).catch(() => undefined)
    }
    return
  }
  const readFingerprint = () => on.run(fingerprintScript(path), { what: `list ${path}`, timeoutSeconds: 1800 })
  const before = machineWithoutSpace && (await readFingerprint())
  const changed: string[] = []
  yield* packFolder(on, `${sh`cd ${path}`}\n${recallDelegations}`, archiveSectionOf(volume), file =>
    changed.push(path + file),
  )
  if (!machineWithoutSpace) reportChanges(changed)
  else if (changed.length > 0 || before !== (await readFingerprint()))
    report(
      `${machineWithoutSpace} has no room for one, so the folder was read while pods wrote to it`,
      'Free some space there, or scale the writers to 0, and back up again.',
    )
}

/** Returns the paths that still changed during the last attempt. */
async function copyUntilConsistent(
  run: Run,
  volume: Volume,
  writers: readonly Writers[],
  attempt = 1,
): Promise<readonly string[]> {
  const { host, path } = volume
  // Only an NFS export has delegations; recalling them needs a container that opens every file.
  const paths = isExported(run, volume) ? copyPaths : { ...copyPaths, container: '' }
  const { pauseSeconds, changed } = await copyVolume(await run.hosts.writer(host), path, writers, paths)
  const text = `The pods that write to ${path} on ${host} were paused for ${pauseSeconds.toFixed(1)} s.`
  run.emit({ type: 'notice', level: 'info', text, data: { host, folder: path, pauseSeconds } })
  if (changed.length === 0 || attempt === copyAttempts) return changed
  return copyUntilConsistent(run, volume, await findWriters(run, volume), attempt + 1)
}

/** These hosts' disks are on this machine, and may report more free space than this machine has. */
const hasDisksHere = ({ lab }: Run): boolean => ['local', 'docker', 'vagrant', 'multipass'].includes(lab.provider)

/** Space reserved for the hosts' writes during a backup. */
const spareBytes = 5e8

/** Names the machine that lacks space for the copy. This machine may have to hold both copy and archive. */
async function findFullDisk(run: Run, on: HostShell, bytes: number, archiveBytes: number): Promise<string | undefined> {
  if (!(await hasSpaceForCopy(on, bytes))) return on.host
  const isFullHere = hasDisksHere(run) && (await freeBytesAt(run.stateFolder)) < bytes + archiveBytes + spareBytes
  return isFullHere ? 'this machine' : undefined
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
