import { existsSync } from 'node:fs'
import { mkdir, readFile, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { LockedOutError } from '../../../engine/connection/failures.ts'
import { AndamioError, fileUnwritable } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { labKey } from '../../../engine/inventory/lab.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { hasVanished, sharedTarget, withRetiredHosts } from '../../../engine/play/steps/hosts.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { megabytes, truncateList } from '../../../engine/report/text.ts'
import { unknown } from '../../../engine/resource/resource.ts'
import { isWithin } from '../../../engine/resources/prerequisites.ts'
import { quote } from '../../../engine/shell/quote.ts'
import { freeBytesAt } from '../../../engine/state/free-space.ts'
import { cluster, controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { type Contents, controlPlaneSection, type State, writeBackup } from '../../../kube/backup/archive.ts'
import { createKey, defaultKeyFile, readKey } from '../../../kube/backup/key.ts'
import { imagesSection, packImages } from '../../../kube/backup/loaded-images.ts'
import { indexObjects, type ObjectIndex } from '../../../kube/backup/object-index.ts'
import { alarmsScript, identityScript, packControlPlane, parseIdentity } from '../../../kube/backup/snapshot.ts'
import { externalEtcdHostsOf } from '../../../kube/control-plane/etcd.ts'
import { etcdDataScript, parseEtcdData } from '../../../kube/control-plane/etcd-data.ts'
import { nodePaths } from '../../../kube/kubeadm/config.ts'
import { expectPresent, parseFiles } from '../../../kube/nodes/target.ts'
import { findUsedBuilds, pinBuilds, readBuildLog } from '../../../kube/registry/builds.ts'
import { systemsIn } from '../../inventory/lab-systems.ts'
import { listBackedUp } from '../../state/entries.ts'
import { throwIfBlocked } from '../../state/unfinished.ts'
import { registryFolderOn } from '../../steps/sources/loaded-images.ts'
import { tryReadOn } from '../../steps/storage/host-data.ts'
import {
  addressOf,
  archiveSectionOf,
  nfsExportOf,
  pathsOf,
  playTasks,
  readDiskUsage,
  requireFreeSpace,
  showFolder,
  type Volume,
  volumeFolders,
} from './common.ts'
import { findCoverage, type Gap } from './coverage.ts'
import { defaultFile, recordBackup } from './history.ts'
import { findLoadedImages, registryHostOf } from './images.ts'
import { findRetiredFolders, packVolume } from './volumes.ts'

export interface BackupOptions {
  /** Default: a new file in `$XDG_DATA_HOME/andamio/backups`. */
  readonly out?: string | undefined
  /** File of an age key. Default: the key that the first backup creates. */
  readonly key?: string | undefined
  /** Whether the NFS export, the nodes' volumes and the loaded images are included. Default true. */
  readonly volumes?: boolean
  /** Also skips hosts that have disappeared; for a backup before hosts are changed. */
  readonly skipsAbsentHosts?: boolean
  /** Printed instead of the file's name and size, which a plan cannot predict. */
  readonly occasion?: string
  /** The backup is the purpose of the run, whose output ends with it. */
  readonly concludes?: boolean
  /** Gets what the backup lacks, instead of the run ending with `backup-incomplete`. */
  readonly onIncomplete?: (failure: Failure) => void
}

const title = 'Back up the lab'

/** Writes etcd, the cluster's keys, the lab's state and the volumes into one encrypted file on this machine. */
export const backup = (options: BackupOptions = {}): Step =>
  defineStep({ title, plays: [title], perform: run => withRetiredHosts(run, () => backUp(run, options)) })

async function backUp(run: Run, options: BackupOptions): Promise<void> {
  if (run.lab.manualCluster)
    throw backupImpossible(
      'The cluster is built by hand',
      'restore could not rebuild it',
      'Take a snapshot with etcdctl.',
    )
  throwIfBlocked(run, 'backup')
  const time = new Date().toISOString()
  const file = resolve(options.out ?? defaultFile(labKey(run.lab), time))
  const keyFile = resolve(options.key ?? defaultKeyFile())
  const isNewKey = options.key === undefined && !existsSync(keyFile)
  if (!isNewKey) await readKey(keyFile)
  if (existsSync(file)) throw fileUnwritable(file, new Error('it exists, and a backup never replaces a file'))
  const doomed = [file, keyFile].find(path => isWithin(path, run.stateFolder))
  if (doomed)
    throw backupImpossible(`${doomed} is in the lab's state folder`, 'down deletes that folder', 'Keep it elsewhere.')

  const { sources, etcdBytes, isCorrupt, ...identity } = await findSources(run)
  const isEmpty = await hasStartedEmpty(run, sources.member)
  if (isEmpty) run.ending.remind(`${startedEmpty} Find the cause: ${commandFor(run.lab, 'status')}`)
  const hasVolumes = options.volumes !== false
  const { folders, exports, images, missing } = hasVolumes ? await findData(run) : noData
  const found = await findVolumes(run, folders, options)
  const exported = found.findLast(volume => exports.includes(showFolder(volume)))
  const volumes = exported ? [...found.filter(volume => volume !== exported), exported] : found
  const storageAddress = addressOf(run, exported ?? nfsExportOf(run))
  const sizes = new Map([[controlPlaneSection, etcdBytes]])
  for (const volume of volumes) sizes.set(archiveSectionOf(volume), volume.diskBytes)
  if (images.length > 0)
    sizes.set(
      imagesSection,
      images.reduce((sum, { bytes }) => sum + bytes, 0),
    )
  const bytes = [...sizes.values()].reduce((sum, size) => sum + size)
  requireFreeSpace('this machine', file, bytes, await freeBytesAt(file))
  const gaps = [...missing]
  if (hasVolumes && (isEmpty || isCorrupt)) {
    const message = isEmpty ? 'etcd has started empty' : 'etcd has the alarm CORRUPT'
    gaps.push({ what: "the cluster's objects", message, next: 'Keep your earlier backups.' })
  }

  // Filled while the sections are packed, before the archive's index is written.
  const inconsistent: Volume[] = []
  async function perform(): Promise<void> {
    if (isNewKey) await createDefaultKey(run)
    const hosts = [...run.hosts.found].flatMap(([host, { is }]) => (is === 'running' ? [host] : []))
    // The index precedes the snapshot, so an object that is written in between counts as lost rather than as saved.
    const [secondsBehind, builds, objects] = await Promise.all([
      readClockLags(run, hosts),
      listUsedBuilds(run),
      isEmpty ? undefined : tryIndexObjects(run),
    ])
    function pack(volume: Contents['volumes'][number]) {
      const bytesLeft = volumes.slice(volumes.indexOf(volume)).reduce((sum, { diskBytes }) => sum + diskBytes, 0)
      return packVolume(run, volume, bytesLeft, gap => {
        inconsistent.push({ host: volume.host, path: volume.path })
        gaps.push(gap)
      })
    }
    const about = {
      lab: run.lab.name,
      time,
      ...identity,
      storageAddress,
      volumes,
      secondsBehind,
      inconsistent,
      objects,
      loadedImages: images.length > 0 ? images : undefined,
    }
    const sections = await sectionsOf(run, sources, about, pack)
    const contents = { ...about, state: await readState(run), sections }
    await mkdir(dirname(file), { recursive: true, mode: 0o700 })
    await writeBackup(file, await readKey(keyFile), contents)
    const flaws = { isEmpty, omitted: missing.map(({ what }) => what), inconsistent: pathsOf(inconsistent) }
    await pinBuilds(run.stateFolder, time, builds)
    await recordBackup(run, { file, time, hasVolumes, ...flaws, hosts, key: keyFile, bytes: (await stat(file)).size })
  }
  const { occasion } = options
  const changes = [...sizes].map(([attribute, size]) => ({
    attribute,
    before: null,
    after: occasion ? 'saved' : megabytes(size),
  }))
  await playTasks(run, title, [{ target: sharedTarget, kind: 'backup', id: occasion ?? file, changes, perform }])
  const saved = `the lab "${run.lab.name}"${hasVolumes ? '' : ', without its volumes,'}`
  const failure = gaps.length > 0 ? describeGaps(gaps, run.options.check ? undefined : file) : undefined
  if (options.concludes && !failure) run.ending.conclude(`${saved} ${run.options.check ? 'would be' : 'is'} backed up`)
  if (run.options.check) {
    if (failure) throw new AndamioError(failure)
    return
  }
  const restore = commandFor(run.lab, 'restore', file, ...(options.key ? ['--key', keyFile] : []))
  const advice = isEmpty || options.concludes ? '' : ` To restore it:\n${restore}`
  const text = `Wrote and verified ${quote(file)} (${megabytes((await stat(file)).size)}).${advice}`
  run.emit({ type: 'notice', level: 'info', text, path: file, data: { inconsistent: inconsistent.map(showFolder) } })
  if (failure && !options.onIncomplete) throw new AndamioError(failure)
  if (failure) options.onIncomplete?.(failure)
  else if (options.concludes && !isEmpty) run.ending.suggest(restore, 'to go back to it')
}

const noData: Awaited<ReturnType<typeof findData>> = { folders: [], exports: [], images: [], missing: [] }

/** The folders and images to save, and what is known beforehand to be missing. */
async function findData(run: Run) {
  const retired = await findRetiredFolders(run)
  const known = volumeFolders(run, retired.folders)
  // A retired storage host has an export too. A node's hostPath with the same path is none.
  const exports = known.filter(({ path }) => path === nfsExportOf(run)?.path).map(showFolder)
  const coverage = await findCoverage(run, known)
  if (coverage.external.length > 0)
    run.ending.remind(`Not in the backup, because they are outside the lab: ${coverage.external.join(', ')}.`)
  const { images, gaps } = await findLoadedImages(run)
  const folders = volumeFolders(run, [...retired.folders, ...coverage.folders])
  return { folders, exports, images, missing: [...retired.gaps, ...coverage.gaps, ...gaps] }
}

/** The file is kept, because it may be all that can be had. */
function describeGaps(gaps: readonly Gap[], file: string | undefined): Failure {
  const lacks = truncateList([...new Set(gaps.map(({ what }) => what))], 3).join(', ')
  return {
    code: 'backup-incomplete',
    message: `The backup ${file ? 'lacks' : 'would lack'} ${lacks}`,
    cause: gaps.map(({ what, message }) => `${what}: ${message}`).join('\n'),
    next: [...new Set(gaps.map(({ next }) => next)), ...(file ? [`All else is in ${quote(file)}.`] : [])].join('\n'),
  }
}

/** Tags of the builds that the registry must keep for this backup: all, if the API does not answer. */
export async function listUsedBuilds(run: Run): Promise<string[]> {
  const { builds } = await readBuildLog(run.stateFolder)
  if (builds.length === 0) return []
  const used = run.hosts.api(cluster).then(api => findUsedBuilds(expectPresent(api, 'The cluster').reader, builds))
  return (await used.catch(() => builds)).map(({ tag }) => tag)
}

/** A cluster whose API is broken can still be backed up. */
async function tryIndexObjects(run: Run): Promise<ObjectIndex | undefined> {
  try {
    return await indexObjects(expectPresent(await run.hosts.api(cluster), 'The cluster').reader)
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    run.ending.remind(
      `The objects could not be indexed, so a restore cannot name all that it destroys: ${error.message}`,
    )
    return undefined
  }
}

async function createDefaultKey(run: Run): Promise<void> {
  await createKey(defaultKeyFile())
  run.ending.remind(`Created the key ${defaultKeyFile()}. Keep a copy elsewhere: no backup can be restored without it.`)
}

interface Sources {
  /** The host that has the cluster's keys. */
  readonly controlPlane: string
  /** The host of an etcd member that has a quorum. */
  readonly member: string
}

/** Throws `backup-impossible`. */
async function findSources(run: Run) {
  const controlPlanes = run.reach().hostsOf(controlPlaneGroup)
  const external = externalEtcdHostsOf(run.reach())
  const { member, isCorrupt } = await findMember(run, [...external, ...controlPlanes])
  const candidates = external.includes(member) ? controlPlanes : [member]
  const { host: controlPlane, output } = await readOnFirst(run, candidates, identityScript, 'has a control plane')
  const path = `${nodePaths().etcdMember}/snap`
  const { diskBytes = 0, freeBytes } = await readDiskUsage(run, { host: member, path })
  requireFreeSpace(member, 'a snapshot of etcd', 2 * diskBytes, freeBytes)
  return { sources: { controlPlane, member }, etcdBytes: diskBytes, isCorrupt, ...parseIdentity(output) }
}

const startedEmpty =
  "etcd has started empty, so this backup lacks the cluster's objects and does not count as the newest. " +
  'Keep earlier backups.'

async function hasStartedEmpty(run: Run, member: string): Promise<boolean> {
  const output = expectPresent(await run.reach().readOn(member, etcdDataScript(nodePaths()), 60), "etcd's data")
  const { isEmpty, otherFolder } = parseEtcdData(parseFiles(output), nodePaths())
  return isEmpty && otherFolder === undefined
}

/** A member that etcd has found corrupt is the last choice. */
async function findMember(run: Run, hosts: readonly string[]): Promise<{ member: string; isCorrupt: boolean }> {
  const { host, output } = await readOnFirst(run, hosts, alarmsScript, 'has an etcd with a quorum')
  if (!output.includes('CORRUPT')) return { member: host, isCorrupt: false }
  return findMember(run, hosts.slice(hosts.indexOf(host) + 1)).catch(() => {
    run.ending.remind(`etcd on ${host} has the alarm CORRUPT, so this backup may be incomplete. Keep earlier backups.`)
    return { member: host, isCorrupt: true }
  })
}

async function readOnFirst(run: Run, hosts: readonly string[], script: string, what: string) {
  const reasons: string[] = []
  for (const host of hosts) {
    const reading = run.reach().readOn(host, script, 60)
    const answer = await reading.catch((error: Error) => {
      if (error instanceof LockedOutError) throw error
      return unknown(error.message)
    })
    if (answer.is === 'present') return { host, output: answer.state }
    reasons.push(answer.is === 'unknown' ? answer.why : `${host} does not exist`)
  }
  throw backupImpossible(`No host ${what}`, reasons.join('; '), `Find the cause: ${commandFor(run.lab, 'status')}`)
}

/** The volume folders that exist. Throws `backup-impossible` if a host that may have volumes is not running. */
async function findVolumes(
  run: Run,
  all: readonly Volume[],
  { skipsAbsentHosts }: BackupOptions,
): Promise<Contents['volumes']> {
  // A host that was just added to the inventory, perhaps by a rename, has no data yet.
  const isSkipped = (host: string) =>
    run.hosts.found.get(host)?.is === 'absent' && (skipsAbsentHosts || !hasVanished(run, host))
  const folders = all.filter(({ host }) => !isSkipped(host))
  const down = folders.find(({ host }) => run.hosts.found.get(host)?.is !== 'running')
  if (down)
    throw backupImpossible(`${down.host} is not running`, 'it may have volumes', 'Start it, or give --no-volumes.')
  const measured = folders.map(async volume => {
    const { diskBytes } = await readDiskUsage(run, volume)
    return diskBytes === undefined ? [] : [{ ...volume, diskBytes }]
  })
  return (await Promise.all(measured)).flat()
}

const backupImpossible = (message: string, cause: string, next: string): AndamioError =>
  new AndamioError({ code: 'backup-impossible', message: `${message}, so no backup was made`, cause, next })

/** A smaller difference between two clocks may be only the latency of the request. */
const minClockLagSeconds = 5

/** Host clocks stop while a laptop sleeps. Without an index, a restore needs their lag to find newer objects. */
async function readClockLags(run: Run, hosts: readonly string[]): Promise<Record<string, number>> {
  const lags = hosts.map(async host => {
    const requestedAt = Math.floor(Date.now() / 1000)
    const behind = requestedAt - Number(await tryReadOn(run, host, 'date +%s'))
    return behind >= minClockLagSeconds ? [[host, behind + 1] as const] : []
  })
  return Object.fromEntries((await Promise.all(lags)).flat())
}

/** The lab's CA, certificates and tokens. Without SSH keys and the provider's records, which belong to the hosts. */
async function readState(run: Run): Promise<State> {
  const systems = systemsIn(run).flatMap(({ system, use }) => (use.credentials ? system.name : []))
  const files = listBackedUp(run.stateFolder, systems).map(
    async path => [path, await readFile(join(run.stateFolder, path))] as const,
  )
  return new Map(await Promise.all(files))
}

async function sectionsOf(
  run: Run,
  sources: Sources,
  { volumes, loadedImages }: Pick<Contents, 'volumes' | 'loadedImages'>,
  pack: (volume: Contents['volumes'][number]) => AsyncIterable<Uint8Array>,
): Promise<Contents['sections']> {
  const [controlPlane, member] = await Promise.all([
    run.hosts.writer(sources.controlPlane),
    run.hosts.writer(sources.member),
  ])
  const sections = new Map([[controlPlaneSection, () => packControlPlane(controlPlane, member)]])
  for (const volume of volumes) sections.set(archiveSectionOf(volume), () => pack(volume))
  const host = loadedImages && registryHostOf(run)
  if (host) {
    const on = await run.hosts.writer(host)
    sections.set(imagesSection, () => packImages(on, registryFolderOn(run, host)))
  }
  return sections
}
