import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { access, chmod, constants, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { unlessAborted } from '../../engine/connection/failures.ts'
import { AndamioError, exitCode } from '../../engine/errors.ts'
import { isRoot } from '../../engine/process/identity.ts'
import type { Failure } from '../../engine/report/events.ts'
import { type Answer, absent, onOperator, present, type Resource, unknown } from '../../engine/resource/resource.ts'
import { sizeToBytes } from '../../engine/state/layout.ts'
import type { NetworkSpec } from './names.ts'

/** Shared state of all labs on this machine. Empty after a reboot, like the settings that it remembers. */
export const sharedFolder = '/run/andamio'

/** Changing routes and rules takes a second, but much longer on a busy machine. */
const lockLimitSeconds = 300

export interface LockSpec {
  readonly folder?: string
  readonly limitSeconds?: number
  /** Aborts the wait for the lock, but not the work done under it. */
  readonly signal?: AbortSignal | undefined
  /** Called if the lock is not free at once. */
  readonly waiting?: ((what: string, limitSeconds: number) => void) | undefined
}

/**
 * Runs `work` under a lock on what all labs share: routes, forwarding. The kernel holds the lock for a child process
 * that ends with this one, so a killed run leaves no lock. Throws `machine-locked`, exit 75.
 */
export async function withMachineLock<T>(
  work: () => Promise<T>,
  { folder = sharedFolder, limitSeconds = lockLimitSeconds, signal, waiting }: LockSpec = {},
): Promise<T> {
  const lock = ['-w', String(limitSeconds), await prepareLock(folder), 'sh', '-c', 'echo held; cat']
  // In its own session: an interrupt from the terminal must not release the lock before the work is finished.
  const holder = spawn('flock', lock, { detached: true, stdio: ['pipe', 'pipe', 'ignore'] })
  const ended = once(holder, 'close').then(() => undefined)
  const report = setTimeout(() => waiting?.('another lab to change the network of this machine', limitSeconds), 1000)
  try {
    const held = await unlessAborted(signal, Promise.race([once(holder.stdout, 'data'), ended]), () => undefined)
    if (!held) throw lockTimeout(folder, limitSeconds)
    clearTimeout(report)
    return await work()
  } catch (error) {
    // A waiting flock ignores a closed stdin, so kill it. If it has the lock by now, its shell exits when stdin closes.
    holder.kill()
    throw error
  } finally {
    clearTimeout(report)
    holder.stdin.end()
    await ended
  }
}

/** The folder is world-readable, so that a check without root has no unknowns. Only its owner may open the lock. */
async function prepareLock(folder: string): Promise<string> {
  const file = join(folder, 'lock')
  await mkdir(folder, { recursive: true, mode: 0o700 })
  await writeFile(file, '', { flag: 'a' })
  await chmod(file, 0o600)
  await chmod(folder, 0o755)
  return file
}

const lockTimeout = (folder: string, limitSeconds: number): AndamioError =>
  new AndamioError(
    {
      code: 'machine-locked',
      message: 'Timed out waiting for another lab to change the network of this machine',
      place: join(folder, 'lock'),
      cause: `the lock was not free within ${limitSeconds} s`,
      next: `See who holds it with: fuser -v ${join(folder, 'lock')}`,
    },
    exitCode.locked,
  )

/** A kernel setting of this machine that all labs share: raised while any lab exists, then restored. */
export interface SharedSysctl {
  /** Name for sysctl(8). */
  readonly name: string
  /** The setting's file. */
  readonly file: string
  /** Folder with a file for each lab that needs the setting, and its original value. */
  readonly usersFolder: string
}

/** Forwards packets between the labs and other networks. */
export const ipForward: SharedSysctl = {
  name: 'net.ipv4.ip_forward',
  file: '/proc/sys/net/ipv4/ip_forward',
  usersFolder: join(sharedFolder, 'forwarding'),
}

/**
 * Limit of memory mappings per process. A host is one process here, with a mapping for each page that is not next to
 * its neighbour. At the limit it hangs: a control plane reaches Linux's default of 65,530 with a few hundred objects.
 */
export const maxMapCount: SharedSysctl = {
  name: 'vm.max_map_count',
  file: '/proc/sys/vm/max_map_count',
  usersFolder: join(sharedFolder, 'max-map-count'),
}

const pageBytes = 4096
const minMappings = 2 ** 20

/** One mapping for each page of the largest host: the maximum that a program can need. */
export const requiredMapCount = (hosts: readonly { readonly memory: string }[]): number =>
  Math.max(minMappings, ...hosts.map(({ memory }) => Math.ceil(sizeToBytes(memory) / pageBytes)))

/** Holds the original value; not a valid lab name. */
const before = '.before'

export const currentValue = async ({ file }: SharedSysctl): Promise<number> => Number(await readFile(file, 'utf8'))

/** The value from before the first lab. */
export const originalValue = (setting: SharedSysctl): Promise<number> =>
  readFile(join(setting.usersFolder, before), 'utf8').then(Number, () => currentValue(setting))

/** Raises the setting if it is too low, and records the lab as a user. The caller holds the machine's lock. */
export async function raiseSysctl(lab: string, desired: number, setting: SharedSysctl): Promise<void> {
  const { file, usersFolder } = setting
  await mkdir(usersFolder, { recursive: true })
  const old = await currentValue(setting)
  // The first lab saves the original value. `wx`: a run that was killed here has saved it already.
  await writeFile(join(usersFolder, before), String(old), { flag: 'wx' }).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EEXIST') throw error
  })
  await writeFile(join(usersFolder, lab), '')
  if (old < desired) await writeFile(file, String(desired))
}

/** Restores the setting when the last lab is removed. The caller holds the machine's lock. */
export async function releaseSysctl(lab: string, { file, usersFolder }: SharedSysctl): Promise<void> {
  await rm(join(usersFolder, lab), { force: true })
  const remaining = await readdir(usersFolder).catch(() => [])
  if (remaining.length !== 1 || remaining[0] !== before) return
  const old = (await readFile(join(usersFolder, before), 'utf8')).trim()
  if (/^\d+$/.test(old)) await writeFile(file, old)
  await rm(usersFolder, { recursive: true })
}

/**
 * Explains why local hosts cannot run here: a setting is too low and, as in many containers, cannot be changed. Reads
 * only.
 */
export async function findSysctlBlocker(desired: number, setting: SharedSysctl): Promise<Failure | undefined> {
  // For other users, an administrator sets it (setup.ts).
  if (process.platform !== 'linux' || !isRoot()) return undefined
  const value = await currentValue(setting)
  if (value >= desired) return undefined
  const isWritable = await access(setting.file, constants.W_OK).then(
    () => true,
    () => false,
  )
  if (isWritable) return undefined
  return {
    code: 'local-hosts-impossible',
    message: 'Local hosts cannot run on this machine',
    place: setting.file,
    cause: `${setting.name} is ${value}, hosts need ${desired}, and this machine does not permit changing it`,
    next: `In a container, set it on the machine that runs the container: sysctl -w ${setting.name}=${desired}`,
  }
}

type SettingState = { readonly value: number; readonly labs: readonly string[]; readonly before: number | null }
type Spec = Pick<NetworkSpec, 'lab' | 'signal' | 'waiting'>

/** The setting, raised for as long as the lab exists. */
export function sharedSysctl(spec: Spec, desired: number, setting: SharedSysctl): Resource<SettingState, undefined> {
  return {
    kind: 'machine-setting',
    id: setting.name,
    probe: onOperator(() => readState(setting)),
    diff(current) {
      if (current.is === 'absent') return [{ attribute: 'value', before: null, after: desired }]
      const { value, labs, before } = current.state
      if (value < desired) return [{ attribute: 'value', before: value, after: desired }]
      // If the value was high enough before any lab, nothing has to be recorded.
      if (before === null || before >= desired || labs.includes(spec.lab)) return []
      return [{ attribute: `kept for ${spec.lab}`, before: false, after: true }]
    },
    apply: () => withMachineLock(() => raiseSysctl(spec.lab, desired, setting), spec),
  }
}

/** Releases the setting. Its original value is restored if no other lab needs it. */
export function noSharedSysctl(spec: Spec, setting: SharedSysctl): Resource<SettingState, undefined> {
  return {
    kind: 'machine-setting',
    id: setting.name,
    probe: onOperator(() => readState(setting)),
    diff(current) {
      if (current.is === 'absent' || !current.state.labs.includes(spec.lab)) return []
      const { value, labs, before } = current.state
      if (labs.length > 1) return [{ attribute: `kept for ${spec.lab}`, before: true, after: null }]
      return [{ attribute: 'value', before: value, after: before }]
    },
    apply: () => withMachineLock(() => releaseSysctl(spec.lab, setting), spec),
  }
}

async function readState(setting: SharedSysctl): Promise<Answer<SettingState>> {
  // Only Linux has these settings; `findBlockers` refuses other systems.
  if (process.platform !== 'linux') return absent
  const value = await currentValue(setting)
  try {
    const labs = (await readdir(setting.usersFolder)).filter(name => name !== before)
    return present({ value, labs, before: Number(await readFile(join(setting.usersFolder, before), 'utf8')) })
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT') return present({ value, labs: [], before: null })
    if (code === 'EACCES') return unknown(`only root may read which labs need ${setting.name}`)
    throw error
  }
}
