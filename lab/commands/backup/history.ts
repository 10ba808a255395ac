// Backups are recorded in the lab's state folder, because neither file names nor lab names identify a lab.

import { existsSync } from 'node:fs'
import { readdir, rename, stat } from 'node:fs/promises'
import { homedir } from 'node:os'
import { basename, join } from 'node:path'
import * as z from 'zod'
import { readPrivateJson, writePrivateFile } from '../../../engine/pki/authority.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import type { NewestBackup } from '../../../engine/report/events.ts'
import { counted, truncateList } from '../../../engine/report/text.ts'
import { isWithin } from '../../../engine/resources/prerequisites.ts'
import { canDecrypt } from '../../../kube/backup/archive.ts'
import { defaultKeyFile, readKey } from '../../../kube/backup/key.ts'
import { type Build, readBuildLog } from '../../../kube/registry/builds.ts'
import type { Manifest } from '../../state/checkpoint-store/store.ts'

const entry = z.object({
  file: z.string(),
  time: z.iso.datetime(),
  hasVolumes: z.boolean(),
  /** etcd had started empty, so this backup is never suggested for a restore. */
  isEmpty: z.boolean().optional(),
  /** Releases up to 0.4.0 did not record the key's file, the size, and the hosts that were read. */
  key: z.string().optional(),
  bytes: z.number().optional(),
  hosts: z.array(z.string()).optional(),
  /** Volumes that the backup lacks, and folders that changed while they were copied. */
  omitted: z.array(z.string()).optional(),
  inconsistent: z.array(z.string()).optional(),
  /** A revert or a restore has left the line of work of this backup, so it may lack what the lab has again. */
  isAbandoned: z.boolean().optional(),
})
type Entry = z.infer<typeof entry>
type Lab = Pick<Run, 'stateFolder'>

const historyName = 'backups.json'

const formatHistory = (history: readonly Entry[]): string => `${JSON.stringify(history, undefined, 2)}\n`

const historyFile = ({ stateFolder }: Lab): string => join(stateFolder, historyName)

/** Oldest first. */
const parseHistory = async (lab: Lab): Promise<readonly Entry[]> =>
  (await readPrivateJson(historyFile(lab), z.array(entry))) ?? []

/** A damaged history counts as empty, so no backup is assumed to exist. */
const readHistory = (lab: Lab): Promise<readonly Entry[]> => parseHistory(lab).catch(() => [])

export async function recordBackup(lab: Lab, backup: Entry): Promise<void> {
  await parseHistory(lab).catch(() => rename(historyFile(lab), `${historyFile(lab)}.damaged`))
  const history = await readHistory(lab)
  // A restore records its file again, perhaps under another name, and cannot tell whether its etcd was empty.
  const known = history.find(({ time }) => time === backup.time)
  const others = history.filter(({ file }) => file !== backup.file)
  const all = [...others, { ...known, ...backup }].sort((a, b) => Date.parse(a.time) - Date.parse(b.time))
  await writePrivateFile(historyFile(lab), formatHistory(all))
}

/** After a restore of objects and volumes, later backups may lack what this one has brought back. */
export async function abandonBackupsAfter(lab: Lab, time: string): Promise<void> {
  const history = (await readHistory(lab)).map(backup =>
    backup.time < time ? backup : { ...backup, isAbandoned: backup.time > time || undefined },
  )
  await writePrivateFile(historyFile(lab), formatHistory(history))
}

/** The times of the backups from which the lab's present state descends. */
export const listAncestorBackups = async (lab: Lab): Promise<readonly string[]> =>
  (await readHistory(lab)).flatMap(({ time, isAbandoned }) => (isAbandoned ? [] : time))

/** The history's file as a revert to this checkpoint must leave it, by its name. */
export async function rewriteHistory(
  lab: Lab,
  checkpoint: Pick<Manifest, 'time' | 'backups'>,
): Promise<Readonly<Record<string, string>>> {
  const isAncestor = ({ time }: Entry): boolean => checkpoint.backups?.includes(time) ?? time < checkpoint.time
  const history = (await readHistory(lab)).map(backup => ({ ...backup, isAbandoned: !isAncestor(backup) || undefined }))
  return history.length > 0 ? { [historyName]: formatHistory(history) } : {}
}

/** Whether the backup with this timestamp was taken of an etcd that had started empty. */
export const isEmptyBackup = async (lab: Lab, time: string): Promise<boolean> =>
  (await readHistory(lab)).some(backup => backup.time === time && backup.isEmpty)

/** The folders that changed while the backup with this timestamp read them. */
export const findInconsistent = async (lab: Lab, time: string): Promise<readonly string[]> =>
  (await readHistory(lab)).find(backup => backup.time === time)?.inconsistent ?? []

/** Builds that a recorded backup may need, even if its file was moved. All builds if the history is damaged. */
export async function findBackedUpBuilds(lab: Lab, builds: readonly Build[]): Promise<readonly Build[]> {
  try {
    const { backups } = await readBuildLog(lab.stateFolder)
    const pinned = Object.values(backups).flat()
    const unknown = (await parseHistory(lab)).filter(({ time }) => !backups[time])
    return builds.filter(({ tag, time }) => pinned.includes(tag) || unknown.some(backup => time <= backup.time))
  } catch {
    return builds
  }
}

const defaultFolder = (): string =>
  join(process.env.XDG_DATA_HOME || join(homedir(), '.local', 'share'), 'andamio', 'backups')

export const defaultFile = (key: string, time: string): string =>
  join(defaultFolder(), `${key}-${time.replace(/[-:]|\.\d+/g, '')}.tar.age`)

/** Earlier releases kept no history. A file older than the lab's CA belongs to a previous lab with this name. */
async function findUnrecorded(
  { stateFolder }: Lab,
  history: readonly Entry[],
): Promise<Omit<Entry, 'hasVolumes'> | undefined> {
  const { mtimeMs: caCreatedAt } = await stat(join(stateFolder, 'pki/ca.crt'))
  return (await readdir(defaultFolder()))
    .sort()
    .map(name => ({
      file: join(defaultFolder(), name),
      time: name.replace(/.*-(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\d)Z.*/, '$1-$2-$3:$4:$5.000Z'),
    }))
    .filter(({ file }) => !history.some(recorded => recorded.file === file))
    .findLast(({ file, time }) => file === defaultFile(basename(stateFolder), time) && Date.parse(time) > caCreatedAt)
}

const noBackup: NewestBackup = { summary: 'none known' }

/** Undefined if the backup can be opened, as far as its size and its first chunk show. */
async function whyUnreadable({
  file,
  bytes,
  key = defaultKeyFile(),
}: Omit<Entry, 'hasVolumes'>): Promise<string | undefined> {
  const found = await readKey(key).catch(() => undefined)
  if (!found) return `its key ${key} is missing`
  const size = (await stat(file).catch(() => undefined))?.size
  if (bytes !== undefined && size !== bytes) return 'its size has changed'
  return (await canDecrypt(file, found)) ? undefined : `it is damaged, or its key is not ${key}`
}

async function findNewestReadable(backups: readonly Entry[]): Promise<Entry | undefined> {
  for (const backup of backups.toReversed()) if ((await whyUnreadable(backup)) === undefined) return backup
  return undefined
}

interface BackupQuery {
  /** Hosts whose data is at stake. */
  readonly hosts?: readonly string[] | undefined
  readonly now?: number
}

/** Describes the newest backup that can be decrypted. Never throws. */
export async function newestBackup(
  lab: Lab,
  { hosts = [], now = Date.now() }: BackupQuery = {},
): Promise<NewestBackup> {
  const history = await readHistory(lab)
  const existing = history.filter(({ file, isEmpty }) => !isEmpty && existsSync(file))
  const backups = existing.filter(({ isAbandoned }) => !isAbandoned)
  const age = ({ time }: Pick<Entry, 'time'>): string => describeAge(now - Date.parse(time))
  const newest = await findNewestReadable(backups)
  if (!newest) {
    const found = backups.at(-1) ?? (await findUnrecorded(lab, history).catch(() => undefined))
    const abandoned = existing.at(-1)
    if (!found)
      return abandoned
        ? { summary: `none of this state (the lab has gone back since the one from ${age(abandoned)})` }
        : noBackup
    const obstacle = await whyUnreadable(found)
    if (obstacle) return { summary: `none that can be opened (one is from ${age(found)}, but ${obstacle})` }
    return { file: found.file, time: found.time, summary: `${age(found)}, contents not checked` }
  }
  function describe({
    file,
    time,
    key,
    hasVolumes,
    hosts: read,
    omitted = [],
    inconsistent = [],
  }: Entry): NewestBackup {
    const lacking = [...[...new Set(hosts)].filter(host => hasVolumes && read && !read.includes(host)), ...omitted]
    const summary = [
      age({ time }),
      ...(lacking.length > 0 ? [`without ${truncateList(lacking, 3).join(', ')}`] : []),
      ...(inconsistent.length > 0 ? [`perhaps inconsistent in ${inconsistent.join(', ')}`] : []),
      ...(isWithin(file, lab.stateFolder) ? ['in the state folder, which down deletes'] : []),
    ].join(', ')
    return { summary, time, file, ...(key && key !== defaultKeyFile() && { key }) }
  }
  if (newest.hasVolumes) return describe(newest)
  const full = await findNewestReadable(backups.filter(({ hasVolumes }) => hasVolumes))
  const withVolumes = full ? describe(full) : noBackup
  return {
    ...describe(newest),
    summary: `${age(newest)}, without volumes${full ? ` (with them: ${withVolumes.summary})` : ''}`,
    withVolumes,
  }
}

export function describeAge(milliseconds: number): string {
  const minutes = Math.floor(milliseconds / 60_000)
  const hours = Math.floor(minutes / 60)
  if (hours >= 48) return `${counted(Math.floor(hours / 24), 'day')} ago`
  if (hours >= 1) return `${counted(hours, 'hour')} ago`
  return minutes >= 1 ? `${counted(minutes, 'minute')} ago` : 'just now'
}
