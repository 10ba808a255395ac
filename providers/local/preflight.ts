import { access, constants, mkdir, open, readFile, stat } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { AndamioError } from '../../engine/errors.ts'
import { isRoot } from '../../engine/process/identity.ts'
import { type DebianRelease, debianReleases } from '../../engine/provider/apt-sources.ts'
import type { Emit, Failure } from '../../engine/report/events.ts'
import { sh } from '../../engine/shell/sh.ts'
import { freeBytesAt } from '../../engine/state/free-space.ts'
import { formatGiB, type HostLayout, sizeToBytes } from '../../engine/state/layout.ts'
import { runLocalScript } from './command.ts'
import { isHostRunning, recordedProcess } from './host-process.ts'

interface PreflightSpec {
  readonly stateFolder: string
  readonly emit: Emit
}

/** Programs that local hosts need, with their Debian packages. */
const programs: Readonly<Record<string, string>> = {
  ip: 'iproute2',
  nft: 'nftables',
  ethtool: 'ethtool',
  sysctl: 'procps',
  flock: 'util-linux',
}

const rootlessPrograms = {
  rootlesskit: 'rootlesskit',
  slirp4netns: 'slirp4netns',
  newuidmap: 'uidmap',
  ssh: 'openssh-client',
}

/** Checks that this machine can run local hosts. As root, installs the few missing packages, and reports it. */
export async function preflight({ stateFolder, emit }: PreflightSpec): Promise<void> {
  const why = whyUnsupported()
  if (why) throw new AndamioError(unsupportedMachine(why))
  await mkdir(stateFolder, { recursive: true, mode: 0o700 })
  if (isRoot()) await installLocalPackages(await missingPackages(), emit)
}

/** Explains why this machine cannot run local hosts at all; undefined if it can. */
export function whyUnsupported({ platform, arch }: { platform: string; arch: string } = process): string | undefined {
  if (platform !== 'linux') return `they need Linux, and this is ${platform}`
  if (arch !== 'x64') return `they need an x86-64 CPU, and this one is ${arch}`
  return undefined
}

export async function missingPackages(): Promise<string[]> {
  const folders = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin', '/sbin', '/usr/bin', '/bin']
  const isExecutable = (path: string) =>
    access(path, constants.X_OK)
      .then(() => true)
      .catch(() => false)
  const missing = Object.entries({ ...programs, ...(!isRoot() && rootlessPrograms) }).map(async ([program, name]) => {
    const found = await Promise.all(folders.map(folder => isExecutable(join(folder, program))))
    return found.includes(true) ? [] : [name]
  })
  return (await Promise.all(missing)).flat()
}

export const unsupportedMachine = (cause: string): Failure => ({
  code: 'local-hosts-impossible',
  message: 'Local hosts cannot run on this machine',
  place: 'this machine',
  cause,
  next: 'Or use existing hosts: write their addresses into --inventory static.',
})

const lockLimitSeconds = 300

/** Installs Debian packages on this machine, and reports it. Does nothing for an empty list. Needs root. */
export async function installLocalPackages(packages: readonly string[], emit: Emit): Promise<void> {
  if (packages.length === 0) return
  const startedAt = performance.now()
  const task = `Installing on this machine: ${packages.join(', ')}`
  const progress = (ended?: 'ok' | 'failed') =>
    emit({ type: 'progress', task, seconds: (performance.now() - startedAt) / 1000, ...(ended ? { ended } : {}) })
  progress()
  try {
    const script = sh`export DEBIAN_FRONTEND=noninteractive
install() { apt-get install -y -qq --no-install-recommends --no-remove -o DPkg::Lock::Timeout=${lockLimitSeconds} ${packages}; }
install || { apt-get update -qq || :; install; }`
    await runLocalScript(task, script, { timeoutSeconds: 3 * lockLimitSeconds })
    progress('ok')
  } catch (error) {
    progress('failed')
    throw error
  }
}

/** Free bytes of the resources that hosts use. */
interface Capacity {
  readonly memory: number
  readonly disk: number
}

interface Shortage {
  readonly what: string
  readonly has: number
  readonly needs: number
}

/** Share of its memory that a host really uses: about half in a cluster. */
const usedShare = 0.55
/** Amount that a new cluster node writes to its disk. */
const diskPerHost = 2.5e9
/** Reserve for a host that has its disk already: logs, and etcd's next file. */
const diskPerStart = 1e8

/** Free space that hosts of these sizes need, all in bytes. */
export const requiredCapacity = (hosts: readonly number[]): { readonly memory: number; readonly disk: number } => ({
  memory: hosts.reduce((sum, bytes) => sum + bytes, 0) * usedShare,
  disk: hosts.length * diskPerHost,
})

/** Lists the resources that are too low. `hosts` are memory sizes in bytes; `withDisk` of them have a disk already. */
export function listShortages(hosts: readonly number[], { memory, disk }: Capacity, withDisk = 0): Shortage[] {
  const needed = { ...requiredCapacity(hosts), disk: (hosts.length - withDisk) * diskPerHost + withDisk * diskPerStart }
  const requirements: Shortage[] = [
    { what: 'memory', has: memory, needs: needed.memory },
    { what: 'disk', has: disk, needs: needed.disk },
  ]
  return requirements.filter(({ has, needs }) => has < needs)
}

/** Returns `no-room` if this machine has too little space for hosts of these sizes. Reads only. */
export async function findCapacityBlocker(
  hosts: readonly { readonly memory: string; readonly hasDisk?: boolean }[],
  stateFolder: string,
): Promise<Failure | undefined> {
  // Systems other than Linux cannot run local hosts. Another check reports that.
  if (hosts.length === 0 || process.platform !== 'linux') return undefined
  const lacking = listShortages(
    hosts.map(({ memory }) => sizeToBytes(memory)),
    {
      memory: await availableMemory(),
      disk: await freeBytesAt(stateFolder),
    },
    hosts.filter(({ hasDisk }) => hasDisk).length,
  )
  return lacking.length > 0 ? capacityFailure(lacking, stateFolder) : undefined
}

async function availableMemory(): Promise<number> {
  const text = await readFile('/proc/meminfo', 'utf8')
  return Number(text.match(/^MemAvailable:\s+(\d+) kB$/m)?.[1] ?? 0) * 1024
}

const capacityFailure = (lacking: readonly Shortage[], stateFolder: string): Failure => ({
  code: 'no-room',
  message: "This machine has no room for the lab's hosts",
  place: 'this machine',
  cause: lacking
    .map(({ what, has, needs }) => `${what}: ${formatGiB(has)} free, ${formatGiB(needs)} needed`)
    .join('; '),
  next: [
    lacking.some(({ what }) => what === 'disk') && `Free some space on the disk of ${stateFolder}.`,
    lacking.some(({ what }) => what !== 'disk') && 'Give the hosts less memory in the inventory, or free some.',
  ]
    .filter(Boolean)
    .join('\n'),
})

interface SizeSpec {
  readonly name: string
  readonly memory: string
  readonly cpus: number
  readonly disk?: string | undefined
  readonly release: DebianRelease
  /** Commands that restart and recreate the host, for messages. */
  readonly restart: string
  readonly recreate: string
}

/**
 * Describes how a host's size differs from the inventory, and how to change it: one sentence each. Memory and CPUs are
 * those of the running kernel; a stopped host gets the new ones at its next start, and a larger disk too.
 */
export async function describeSizeDifferences(spec: SizeSpec, layout: HostLayout): Promise<readonly string[]> {
  return [...(await describeRuntimeDrift(spec, layout)), ...(await describeDiskDrift(spec, layout))]
}

async function describeRuntimeDrift(
  { name, memory, cpus, restart }: SizeSpec,
  layout: HostLayout,
): Promise<readonly string[]> {
  const recorded = await recordedProcess(layout)
  if (recorded === undefined || !(await isHostRunning(layout))) return []
  const args = (await readFile(`/proc/${recorded.pid}/cmdline`, 'utf8').catch(() => '')).split('\0')
  const given = (key: string) => args.find(arg => arg.startsWith(`${key}=`))?.slice(key.length + 1)
  const [actualMemory, actualCpus] = [given('mem'), given('ncpus')]
  if (actualMemory === undefined || actualCpus === undefined) return []
  if (sizeToBytes(actualMemory) === sizeToBytes(memory) && Number(actualCpus) === cpus) return []
  const actualSize = `memory: ${actualMemory}, cpus: ${actualCpus}`
  return [
    `${name} was started with ${actualSize}; the inventory's memory: ${memory}, cpus: ${cpus} apply from its next start. ` +
      `To apply them now: ${restart}`,
  ]
}

async function describeDiskDrift(spec: SizeSpec, layout: HostLayout): Promise<readonly string[]> {
  const { name, disk, release, restart, recreate } = spec
  const stats = await stat(layout.disk).catch(() => undefined)
  if (stats === undefined) return []
  const actualRelease = await releaseOf(layout.disk)
  const [size, growth] = [formatGiB(stats.size), disk === undefined ? 0 : sizeToBytes(disk) - stats.size]
  const needingRecreation = [
    ...(growth < 0 ? [`has a disk of ${size}, which cannot shrink; the inventory sets ${disk}`] : []),
    ...(actualRelease === release
      ? []
      : [`runs Debian ${debianReleases[actualRelease]}; the inventory sets ${debianReleases[release]}`]),
  ]
  return [
    ...(growth > 0 && (await isHostRunning(layout))
      ? [`${name} has a disk of ${size}, which grows to ${disk} at its next start and keeps its files: ${restart}`]
      : []),
    ...needingRecreation.map(what => `${name} ${what}. To recreate the host, without its data: ${recreate}`),
  ]
}

const labelOffset = 1024 + 120
const labelBytes = 16

/**
 * Reads the label of its ext4 file system, which is set in the image (superblock at byte 1024, `s_volume_name` at 120).
 */
async function releaseOf(disk: string): Promise<DebianRelease> {
  const file = await open(disk)
  try {
    const { buffer } = await file.read(Buffer.alloc(labelBytes), 0, labelBytes, labelOffset)
    const label = buffer.toString('latin1').replace(/\0.*$/s, '')
    return label in debianReleases ? (label as DebianRelease) : 'bookworm'
  } finally {
    await file.close()
  }
}
