import { existsSync } from 'node:fs'
import { retiredHosts, withRetiredHosts } from '../../../engine/play/hosts.ts'
import type { Backups } from '../../../engine/play/loss-gate.ts'
import type { Run } from '../../../engine/play/run.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { isDataFolder } from '../../../kube/backup/objects.ts'
import { findDataFolders, listVolumes, nodeFolders } from '../../steps/host-data.ts'
import { restoreMarker } from '../../steps/restore-marker.ts'
import { backup } from './backup.ts'
import { newestBackup } from './history.ts'
import type { Volume } from './parts.ts'

/** What a question about a loss says of backups, and the backup that it offers. */
export function backupsOf(run: Run): Backups {
  const isRunning = run.lab.groups.get(controlPlaneGroup)?.some(host => run.found.get(host)?.is === 'running')
  async function take(): Promise<readonly string[]> {
    const earlier = run.reminders.length
    await withRetiredHosts(run, async () => backup({ also: await findRetiredFolders(run) }).perform(run))
    return [
      ...run.reminders.slice(earlier),
      'A backup has etcd and volumes, but no emptyDir and no other files of a host.',
    ]
  }
  return { newest: () => newestBackup(run), take: isRunning && !existsSync(restoreMarker(run)) ? take : undefined }
}

/** The inventory no longer says what these hosts store, and theirs is the data that is about to be lost. */
async function findRetiredFolders(run: Run): Promise<readonly Volume[]> {
  const volumes = await listVolumes(run)
  const folders = retiredHosts(run).map(async host => {
    const paths = (await findDataFolders(run, host, volumes)).flatMap(({ path }) => path ?? [])
    return [...nodeFolders(run, host), ...paths.filter(isDataFolder).map(path => ({ host, path }))]
  })
  return (await Promise.all(folders)).flat()
}
