import { createHash, randomUUID } from 'node:crypto'
import { link, mkdir, rm, rmdir, stat, writeFile } from 'node:fs/promises'
import { hostname } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { AndamioError, exitCode } from '../../errors.ts'
import { isAlive, ownIdentity, type ProcessIdentity, userName } from '../../process/identity.ts'
import { readJson } from '../../state/atomic.ts'
import { labsFolder } from '../../state/folders.ts'
import { removeUnusedIdentityFile } from '../../state/layout.ts'

export interface LabLock {
  /** Identifies the state folder among all machines and containers, until the machine reboots. */
  readonly stateFolderId: string
  release(): Promise<void>
}

/**
 * Locks a lab for one run on this machine. The lock file appears atomically (`link` fails if it exists) and names its
 * holder by process id, start time and boot, so the lock of a killed run is known to be stale at once, without a
 * timeout. Throws `lab-locked`, exit 75, naming the running holder.
 */
export async function lockLab(stateFolder: string, playbook: string): Promise<LabLock> {
  const path = join(stateFolder, 'lock')
  const ownFile = `${path}.${randomUUID()}`
  const holder: Holder = {
    process: await ownIdentity(),
    playbook,
    who: `${userName()}@${hostname()}`,
    since: new Date().toISOString(),
  }
  try {
    await writeInto(stateFolder, ownFile, JSON.stringify(holder))
    while (!(await tryLink(ownFile, path))) await removeIfStale(path, ownFile)
  } finally {
    // Ignore a cleanup error, so that it does not hide the error from creating the file.
    await rm(ownFile, { force: true }).catch(() => undefined)
  }
  const { dev, ino } = await stat(stateFolder)
  return {
    stateFolderId: createHash('sha256').update([holder.process.bootId, hostname(), dev, ino].join()).digest('hex'),
    async release() {
      removeUnusedIdentityFile(stateFolder)
      await rm(path, { force: true })
      // Remove the folder of a removed lab; an existing lab has keys in it, so it stays.
      await rmdir(stateFolder).catch(ignoreNotEmpty)
      // Remove the parent folder when the last lab is removed.
      if (dirname(stateFolder) === labsFolder()) await rmdir(labsFolder()).catch(ignoreNotEmpty)
    },
  }
}

/** Returns the run that holds the lab's lock, for read-only callers; undefined if none does or none is visible. */
export async function findLockHolder(stateFolder: string): Promise<Holder | undefined> {
  const content = await readLock(join(stateFolder, 'lock')).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'EACCES') return undefined
    throw error
  })
  return findRunning(content)
}

/** Throws `lab-locked` as `lockLab` would, without taking the lock. */
export async function throwIfLocked(stateFolder: string): Promise<void> {
  const holder = await findLockHolder(stateFolder)
  if (holder) throw locked(join(stateFolder, 'lock'), holder)
}

/** `up by root@here, process 4711, since 2026-01-01T12:00:00.000Z`. */
export const describeHolder = ({ process, playbook, who, since }: Holder): string =>
  `${playbook} by ${who}, process ${process.pid}, since ${since}`

/** Creates the folder too, and retries if an exiting run has just removed it. */
async function writeInto(folder: string, path: string, text: string): Promise<void> {
  for (;;) {
    await mkdir(folder, { recursive: true, mode: 0o700 })
    try {
      return await writeFile(path, text, { mode: 0o600, flag: 'wx' })
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
  }
}

function ignoreNotEmpty(error: NodeJS.ErrnoException): void {
  if (error.code !== 'ENOTEMPTY' && error.code !== 'ENOENT') throw error
}

/** Removes the lock of a dead run; throws if its holder is alive. */
async function removeIfStale(path: string, ownFile: string): Promise<void> {
  const content = await readLock(path)
  if (!content) return
  const holder = await findRunning(content)
  if (holder) throw locked(path, holder)
  await removeStaleLock(path, content, ownFile)
}

function locked(path: string, holder: Holder): AndamioError {
  return new AndamioError(
    {
      code: 'lab-locked',
      message: `Another run holds this lab: ${describeHolder(holder)}`,
      place: path,
      cause: "Concurrent runs could undo each other's changes.",
      next: `Wait for it to end, or end process ${holder.process.pid}; that releases the lock.`,
    },
    exitCode.locked,
  )
}

/** A run that holds a lab. */
export interface Holder {
  readonly process: ProcessIdentity
  readonly playbook: string
  readonly who: string
  /** ISO 8601. */
  readonly since: string
}

/** A running process only ever links a complete file. So a damaged one is from before a power loss, and is stale. */
type LockContent = Holder | 'damaged'

/** Returns undefined if there is no such file. */
async function readLock(path: string): Promise<LockContent | undefined> {
  try {
    const holder = readJson<Holder | null>(path)
    return holder === undefined || holder?.process?.pid ? holder : 'damaged'
  } catch (error) {
    if (error instanceof AndamioError) return 'damaged'
    throw error
  }
}

const findRunning = async (content: LockContent | undefined): Promise<Holder | undefined> =>
  typeof content === 'object' && (await isAlive(content.process)) ? content : undefined

/** Hard-links a finished file to a second name; false if that name exists. */
async function tryLink(from: string, to: string): Promise<boolean> {
  try {
    await link(from, to)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false
    throw error
  }
}

/**
 * Path of the removal lock for the lock of a dead run. With several dead runs, each later run died while holding the
 * removal lock of the one before.
 */
export const removalLockPath = (path: string, ...dead: readonly LockContent[]): string =>
  `${path}.${createHash('sha256').update(JSON.stringify(dead)).digest('hex').slice(0, 32)}`

/**
 * Removes the lock of a dead run; `ownFile` is the caller's own lock file, ready to be linked. A slow process must not
 * remove the lock of the dead run's successor, so each dead lock has its own removal lock, held by one process at a
 * time. If that process dies too, the next one takes a removal lock for the removal lock. None is removed while the
 * dead lock exists, because another process could take it between check and removal. If another process is removing the
 * lock, returns so that the caller can retry.
 */
export async function removeStaleLock(path: string, dead: LockContent, ownFile: string): Promise<void> {
  const deadHolders = [dead]
  const removalLocks = [removalLockPath(path, dead)]
  for (let lock = removalLocks[0] as string; !(await tryLink(ownFile, lock)); lock = removalLocks.at(-1) as string) {
    const other = await readLock(lock)
    if (!other) return
    if (await findRunning(other)) return setTimeout(20)
    deadHolders.push(other)
    removalLocks.push(removalLockPath(path, ...deadHolders))
  }
  let exists = true
  try {
    // The previous holder of the removal lock may have removed the dead lock already.
    const current = JSON.stringify(await readLock(path))
    if (current === JSON.stringify(dead)) await rm(path, { force: true })
    exists = false
  } finally {
    for (const lock of exists ? removalLocks.slice(-1) : removalLocks) await rm(lock, { force: true })
  }
}
