// What `backup` and `restore` have in common.
import { AndamioError } from '../../../engine/errors.ts'
import { stopIfFailed } from '../../../engine/play/ending/stop.ts'
import { playList } from '../../../engine/play/plays/play-roles.ts'
import { withPlay } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import type { Change } from '../../../engine/report/events.ts'
import { megabytes } from '../../../engine/report/text.ts'
import { operator } from '../../../engine/resource/resource.ts'
import { task } from '../../../engine/resource/task.ts'
import { isWithin } from '../../../engine/resources/prerequisites.ts'
import { parseUsage, type Usage, usageScript } from '../../../kube/backup/folders.ts'
import { expectPresent } from '../../../kube/nodes/target.ts'
import { nfsServer } from '../../../roles/nfs-server/role.ts'
import { nodeFolders } from '../../steps/storage/host-data.ts'

export interface Volume {
  readonly host: string
  readonly path: string
}

/** The NFS export, if the lab has a storage host. */
export function nfsExportOf(run: Run): Volume | undefined {
  const [host] = run.reach().hostsOf('storage')
  return host === undefined ? undefined : { host, path: run.view(host).varsOf(nfsServer).path }
}

/** The folders in which the lab may keep volumes, regardless of `--limit`. Nested folders are omitted. */
export function volumeFolders(run: Run, extraFolders: readonly Volume[] = []): readonly Volume[] {
  const { hostsOf } = run.reach()
  const all = [
    ...hostsOf('cluster').flatMap(host => nodeFolders(run, host)),
    ...hostsOf('storage').map(host => ({ host, path: run.view(host).varsOf(nfsServer).path })),
    ...extraFolders,
  ]
  const distinct = [...new Map(all.map(volume => [archiveSectionOf(volume), volume])).values()]
  return distinct.filter(volume => !distinct.some(other => other !== volume && contains(other, volume)))
}

export const archiveSectionOf = ({ host, path }: Volume): string => `volumes/${host}${path}`

export const showFolder = ({ host, path }: Volume): string => `${host}:${path}`

export const pathsOf = (volumes: readonly Volume[]): string[] => [...new Set(volumes.map(({ path }) => path))]

export const contains = (outer: Volume, inner: Volume): boolean =>
  outer.host === inner.host && isWithin(inner.path, outer.path)

export const addressOf = (run: Run, volume: Volume | undefined): string | undefined =>
  volume && run.view(volume.host).lab.addressOf(volume.host).value

export async function readDiskUsage(run: Run, { host, path }: Volume): Promise<Usage> {
  const answer = await run.reach().readOn(host, usageScript(path), 1800)
  return parseUsage(expectPresent(answer, `The size of ${path} on ${host}`))
}

/** Throws `disk-full`. */
export function requireFreeSpace(place: string, path: string, neededBytes: number, freeBytes: number): void {
  if (neededBytes <= freeBytes) return
  throw new AndamioError({
    code: 'disk-full',
    message: `Not enough disk space on ${place} for ${path}`,
    place,
    cause: `about ${megabytes(neededBytes)} are needed, and ${megabytes(freeBytes)} are available`,
    next: 'Free some space, then run the same command again.',
  })
}

/** Work to do once per run, whatever the state of its target. */
export interface Task {
  readonly target: string
  readonly kind: string
  readonly id: string
  readonly changes: readonly Change[]
  perform(): Promise<void>
}

/** Runs tasks as resources, so that they are reported, and skipped in check mode. Targets run in parallel. */
export async function playTasks(run: Run, title: string, tasks: readonly Task[]): Promise<void> {
  if (tasks.length === 0) return
  const targets = [...new Set(tasks.map(({ target }) => target))]
  const listOf = (name: string) => async () =>
    tasks.filter(({ target }) => target === name).map(work => ({ role: 'backup', resource: resourceOf(work) }))
  await withPlay(run, title, targets, () =>
    Promise.all(targets.map(target => playList(run, title, target, false, listOf(target)))),
  )
  stopIfFailed(run)
}

const resourceOf = (work: Task) => task(work, operator, work.changes, work.perform)
