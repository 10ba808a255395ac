import { mkdir, readFile, stat } from 'node:fs/promises'
import { release as kernelRelease } from 'node:os'
import { AndamioError } from '../../engine/errors.ts'
import { retryWhileLocked } from '../../engine/process/apt-lock.ts'
import { findOnPath } from '../../engine/process/find-program.ts'
import { isRoot } from '../../engine/process/identity.ts'
import { withSbin } from '../../engine/process/run.ts'
import { type DebianRelease, debianReleases } from '../../engine/provider/apt-sources.ts'
import type { Emit, Failure } from '../../engine/report/events.ts'
import { sh } from '../../engine/shell/sh.ts'
import { freeBytesAt } from '../../engine/state/free-space.ts'
import { foldersIn, formatGiB, type HostLayout, labLayout, sizeToBytes } from '../../engine/state/layout.ts'
import { runLocalScript } from './command.ts'
import { readFileSystem } from './file-system.ts'
import { type HypervisorName, isHostRunning, recordedProcess } from './host-process.ts'
import { hypervisorTitles, recordedHypervisor } from './hypervisor.ts'
import { aptInstallCommand, lockLimitSeconds } from './setup.ts'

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
  debugfs: 'e2fsprogs',
}

const rootlessPrograms = {
  rootlesskit: 'rootlesskit',
  slirp4netns: 'slirp4netns',
  newuidmap: 'uidmap',
  ssh: 'openssh-client',
}

/** A lab works without these. pivot_root confines builds; util-linux had it before 2.41.2. */
export const optionalPrograms = { pivot_root: 'util-linux-extra' }

/** Checks that this machine can run local hosts. As root, installs the few missing packages, and reports it. */
export async function preflight({ stateFolder, emit }: PreflightSpec): Promise<void> {
  const why = whyUnsupported()
  if (why) throw new AndamioError(unsupportedMachine(why))
  await mkdir(stateFolder, { recursive: true, mode: 0o700 })
  if (!isRoot()) return
  await installLocalPackages(await missingPackages(), emit)
  // Only for a new lab: an existing one starts offline, without a wait for apt.
  if (foldersIn(labLayout(stateFolder).hosts).length === 0)
    await installOptionalPackages(await missingPackages(optionalPrograms), emit)
}

/** Explains why this machine cannot run local hosts at all; undefined if it can. */
export function whyUnsupported({ platform, arch }: { platform: string; arch: string } = process): string | undefined {
  if (platform !== 'linux') return `they need Linux, and this is ${platform}`
  if (arch !== 'x64') return `they need an x86-64 CPU, and this one is ${arch}`
  return undefined
}

export async function missingPackages(
  wanted: Readonly<Record<string, string>> = { ...programs, ...(!isRoot() && rootlessPrograms) },
): Promise<string[]> {
  const path = `${withSbin()}:/usr/bin:/bin`
  return Object.entries(wanted).flatMap(([program, name]) => (findOnPath(program, path).length > 0 ? [] : name))
}

export const unsupportedMachine = (cause: string): Failure => ({
  code: 'local-hosts-impossible',
  message: 'Local hosts cannot run on this machine',
  place: 'this machine',
  cause,
  next: 'Or use existing hosts: write their addresses into --inventory static.',
})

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
install() { ${aptInstallCommand} -qq ${packages}; }
install || { apt-get update -qq || :; install; }`
    await retryWhileLocked(() => runLocalScript(task, script, { timeoutSeconds: 3 * lockLimitSeconds }))
    progress('ok')
  } catch (error) {
    progress('failed')
    throw error
  }
}

const installOptionalPackages = (packages: readonly string[], emit: Emit): Promise<void> =>
  installLocalPackages(packages, emit).catch(() =>
    emit({
      type: 'notice',
      level: 'warning',
      text: `Continuing without ${packages.join(', ')}, which apt did not install.`,
    }),
  )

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
  const couldBeSmaller = hosts.length > 1 && !hosts.some(({ hasDisk }) => hasDisk)
  return lacking.length > 0 ? capacityFailure(lacking, stateFolder, couldBeSmaller) : undefined
}

/** The factor is that of an idle node with an emulated CPU: bench/node-memory.ts. */
const usedShareOnQemu = usedShare * 1.43

/** A warning if hosts of these sizes are admitted, but may need more memory on QEMU than is free. */
export function describeTightMemory(hosts: readonly string[], free: number): string | undefined {
  const total = hosts.reduce((sum, memory) => sum + sizeToBytes(memory), 0)
  if (free < total * usedShare || free >= total * usedShareOnQemu) return undefined
  return `On QEMU the hosts may need ${formatGiB(total * usedShareOnQemu)} of memory, and ${formatGiB(free)} is free. ${adviseOnMemory()}`
}

export async function availableMemory(): Promise<number> {
  const text = await readFile('/proc/meminfo', 'utf8')
  return Number(text.match(/^MemAvailable:\s+(\d+) kB$/m)?.[1] ?? 0) * 1024
}

export function adviseOnMemory(kernel: string = kernelRelease()): string {
  const advice = 'Close other programs, or give the hosts less memory in the inventory.'
  if (!/microsoft/i.test(kernel)) return advice
  return `${advice}\nWSL2 gets half of the computer's memory. For more, set memory under [wsl2] in %UserProfile%\\.wslconfig, and run wsl --shutdown.`
}

const capacityFailure = (lacking: readonly Shortage[], stateFolder: string, couldBeSmaller: boolean): Failure => ({
  code: 'no-room',
  message: "This machine has no room for the lab's hosts",
  place: 'this machine',
  cause: lacking
    .map(({ what, has, needs }) => `${what}: ${formatGiB(has)} free, ${formatGiB(needs)} needed`)
    .join('; '),
  next: [
    lacking.some(({ what }) => what === 'disk') && `Free some space on the disk of ${stateFolder}.`,
    lacking.some(({ what }) => what !== 'disk') && adviseOnMemory(),
    couldBeSmaller && 'A lab of one host needs less: --inventory single',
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
  readonly hypervisor?: HypervisorName
  /** Commands that restart and recreate the host, for messages. */
  readonly restart: string
  readonly recreate: string
}

/**
 * Describes how a host's size differs from the inventory, and how to change it: one sentence each. Memory and CPUs are
 * those of the running kernel; a stopped host gets the new ones at its next start, and a larger disk too.
 */
export async function describeSizeDifferences(spec: SizeSpec, layout: HostLayout): Promise<readonly string[]> {
  return [
    ...(await describeHypervisorDrift(spec, layout)),
    ...(await describeRuntimeDrift(spec, layout)),
    ...(await describeDiskDrift(spec, layout)),
  ]
}

async function describeHypervisorDrift(
  { name, hypervisor, restart }: SizeSpec,
  layout: HostLayout,
): Promise<readonly string[]> {
  const actual = recordedHypervisor(layout)
  if (!actual || !hypervisor || actual === hypervisor || !(await isHostRunning(layout))) return []
  return [
    `${name} runs on ${hypervisorTitles[actual]}, and changes to ${hypervisorTitles[hypervisor]} at its next start, with its files: ${restart}`,
  ]
}

async function describeRuntimeDrift(
  { name, memory, cpus, restart }: SizeSpec,
  layout: HostLayout,
): Promise<readonly string[]> {
  const recorded = await recordedProcess(layout)
  if (recorded === undefined || !(await isHostRunning(layout))) return []
  const args = (await readFile(`/proc/${recorded.pid}/cmdline`, 'utf8').catch(() => '')).split('\0')
  const given = (umlKey: string, qemuOption: string) =>
    args.find(arg => arg.startsWith(umlKey))?.slice(umlKey.length) ??
    args.find((_, index) => args[index - 1] === qemuOption)
  const [actualMemory, actualCpus] = [given('mem=', '-m'), given('ncpus=', '-smp')]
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

/** The image has its release as the label of its file system. */
async function releaseOf(disk: string): Promise<DebianRelease> {
  const label = (await readFileSystem(disk))?.label ?? ''
  return label in debianReleases ? (label as DebianRelease) : 'bookworm'
}
