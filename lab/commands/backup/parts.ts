// What `backup` and `restore` have in common.
import { AndamioError } from '../../../engine/errors.ts'
import { playList } from '../../../engine/play/play-roles.ts'
import type { Run } from '../../../engine/play/run.ts'
import { stopIfFailed } from '../../../engine/play/stop.ts'
import type { Change } from '../../../engine/report/events.ts'
import { operator } from '../../../engine/resource/resource.ts'
import { task } from '../../../engine/resource/task.ts'
import { parseUsage, type Usage, usageScript } from '../../../kube/backup/folders.ts'
import { expectPresent } from '../../../kube/nodes/target.ts'
import { nfsServer } from '../../../roles/nfs-server/role.ts'
import { systemsIn } from '../../inventory/lab-systems.ts'

export interface Volume {
  readonly host: string
  readonly path: string
}

/** Where the system `volumes` creates those of the class `local`. */
const provisionedFolder = '/srv/volumes'

/** The folders in which the lab may keep volumes. The export comes last: it is the largest, and is read last. */
export function volumeFolders(run: Run): readonly Volume[] {
  const ofSystems = systemsIn(run).flatMap(({ use: { storage } }) =>
    storage && !('shared' in storage) ? Object.values(storage) : [],
  )
  const onNodes = [...new Set([provisionedFolder, ...ofSystems])]
  return [
    ...run.hostsIn('cluster').flatMap(host => onNodes.map(path => ({ host, path }))),
    ...run.hostsIn('storage').map(host => ({ host, path: run.view(host).varsOf(nfsServer).path })),
  ]
}

export const sectionOf = ({ host, path }: Volume): string => `volumes/${host}${path}`

export function storageAddress(run: Run): string | undefined {
  const [host] = run.hostsIn('storage')
  return host && run.view(host).lab.addressOf(host).value
}

export async function measure(run: Run, { host, path }: Volume, since = new Date()): Promise<Usage> {
  const answer = await run.reach().readOn(host, usageScript(path, since), 1800)
  return parseUsage(expectPresent(answer, `The size of ${path} on ${host}`))
}

export const megabytes = (bytes: number): string => `${Math.ceil(bytes / 1e6)} MB`

/** Throws `disk-full`. */
export function needSpace(place: string, path: string, neededBytes: number, freeBytes: number): void {
  if (neededBytes <= freeBytes) return
  throw new AndamioError({
    code: 'disk-full',
    message: `Not enough disk space on ${place} for ${path}`,
    place,
    cause: `about ${megabytes(neededBytes)} are needed, and ${megabytes(freeBytes)} are available`,
    next: 'Free some space, then run the same command again.',
  })
}

/** Work that is due once in every run, whatever the state of its target. */
export interface Task {
  readonly target: string
  readonly kind: string
  readonly id: string
  readonly changes: readonly Change[]
  perform(): Promise<void>
}

/** Plays tasks as resources, so that they are reported, and left out in check mode. Targets work in parallel. */
export async function playTasks(run: Run, title: string, tasks: readonly Task[]): Promise<void> {
  if (tasks.length === 0) return
  const began = performance.now()
  const targets = [...new Set(tasks.map(({ target }) => target))]
  const listOf = (name: string) => async () =>
    tasks.filter(({ target }) => target === name).map(work => ({ role: 'backup', resource: resourceOf(work) }))
  run.emit({ type: 'play.start', play: title, hosts: targets })
  await Promise.all(targets.map(target => playList(run, title, target, false, listOf(target))))
  run.emit({ type: 'play.end', play: title, seconds: (performance.now() - began) / 1000 })
  stopIfFailed(run)
}

const resourceOf = (work: Task) => task(work, operator, work.changes, work.perform)
