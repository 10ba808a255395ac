// What a restore finds out before it changes anything.

import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { sharedTarget } from '../../../engine/play/hosts.ts'
import type { Run } from '../../../engine/play/run.ts'
import { hasHosts } from '../../../engine/play/run-parts.ts'
import { counted, shortened } from '../../../engine/report/text.ts'
import { raw, sh } from '../../../engine/shell/sh.ts'
import { cluster, controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { type Backup, readBackup } from '../../../kube/backup/archive.ts'
import { defaultKeyFile, readKey } from '../../../kube/backup/key.ts'
import { editedSince } from '../../../kube/backup/objects.ts'
import { controlPlaneSection, intactScript, timerFolder } from '../../../kube/backup/snapshot.ts'
import { etcdHostsOf } from '../../../kube/control-plane/etcd.ts'
import { nodePaths } from '../../../kube/kubeadm/config.ts'
import { refuseForeign } from '../../../kube/kubeadm/wipe.ts'
import { expectPresent, readerOf } from '../../../kube/nodes/target.ts'
import { desiredVersion } from '../../../kube/source.ts'
import { readInstalled } from '../../../kube/upgrade/packages.ts'
import { refuseUnpinned } from '../../../kube/upgrade/plan.ts'
import { minorOf } from '../../../kube/versions.ts'
import { restoreMarker } from '../../steps/restore-marker.ts'
import { refuseForeignEtcd } from '../../steps/survey.ts'
import { measure, needSpace, sectionOf, volumeFolders } from './parts.ts'

export interface RestoreOptions {
  readonly file: string
  readonly key?: string | undefined
  /** Whether the backup's volumes replace those of the hosts. Default true, unless `snapshot` is given. */
  readonly volumes?: boolean
  /** Name of one of the timer's snapshots, which replaces the backup's own. */
  readonly snapshot?: string | undefined
}

/** What is going to be restored. */
export interface Restore {
  readonly backup: Backup
  /** The moment to which the cluster returns. */
  readonly time: Date
  readonly volumes: Backup['volumes']
  /** A snapshot of the timer. */
  readonly snapshot?: { readonly host: string; readonly name: string; readonly path: string }
}

const pinVersionOf = ({ kubernetesVersion }: Backup): string =>
  `Set vars: { kubernetes: { version: ${kubernetesVersion} } } in the inventory.`

/** Verifies the backup, and that it fits the inventory. Throws `backup-mismatch` and the errors of `readBackup`. */
export async function openRestore(run: Run, options: RestoreOptions): Promise<Restore> {
  const backup = await readBackup(resolve(options.file), await readKey(resolve(options.key ?? defaultKeyFile())))
  const volumes = options.volumes === false || options.snapshot !== undefined ? [] : backup.volumes
  const { name, file } = run.lab
  const refuse = (cause: string, next: string): never => {
    throw usageError({ code: 'backup-mismatch', message: `${backup.file} does not fit ${file}`, cause, next })
  }
  if (backup.lab !== name)
    refuse(`it is a backup of the lab ${backup.lab}, not of ${name}`, "Give that lab's --inventory.")
  if (run.hostsIn(controlPlaneGroup).length === 0)
    refuse(`no host is in the group ${controlPlaneGroup}`, 'Give the inventory of the cluster.')
  const version = desiredVersion(run.view(sharedTarget))
  if (minorOf(backup.kubernetesVersion) !== minorOf(version))
    refuse(`it is of Kubernetes ${backup.kubernetesVersion}, and the lab would run ${version}`, pinVersionOf(backup))
  const places = volumeFolders(run).map(sectionOf)
  const homeless = volumes.filter(volume => !places.includes(sectionOf(volume)))
  if (homeless.length > 0)
    refuse(
      `the lab has no ${homeless.map(({ host, path }) => `${path} on ${host}`).join(', no ')}`,
      'Put these hosts and systems back into the inventory, or give --no-volumes.',
    )
  if (options.snapshot === undefined) return { backup, volumes, time: new Date(backup.time) }
  return { backup, volumes, ...(await findSnapshot(run, backup, options.snapshot)) }
}

/** A snapshot belongs to the backup's cluster if it contains that CA, as every namespace does. */
async function findSnapshot(run: Run, backup: Backup, name: string): Promise<Pick<Restore, 'snapshot' | 'time'>> {
  const [host = ''] = run.hostsIn('storage')
  const path = `${timerFolder}/${name}`
  const time = new Date(name.replace(/^etcd-(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\dZ)\.db$/, '$1-$2-$3:$4:$5'))
  const script = sh`${raw(intactScript)}
if ! ls ${timerFolder} 2>/dev/null | grep -qxF -e ${name}; then echo there are only: $(ls ${timerFolder} 2>/dev/null || echo none)
elif ! intact ${path}; then echo its checksum is wrong
elif ! grep -qF -e ${backup.ca.trim().split('\n').at(-3) ?? ''} ${path}; then echo it is of another cluster than the backup; fi`
  const answer = await run.reach().readOn(host, script, 600)
  const problem = answer.is === 'absent' ? 'the lab has no storage host' : expectPresent(answer, `The state of ${path}`)
  if (problem === '' && !Number.isNaN(time.getTime())) return { snapshot: { host, name, path }, time }
  throw new AndamioError({
    code: 'backup-mismatch',
    message: `The snapshot ${name} cannot be restored`,
    place: timerFolder,
    cause: problem || 'the timer has not given it this name',
    next: 'Name another one, or leave --snapshot out.',
  })
}

const isRunning = (run: Run, host: string): boolean => run.found.get(host)?.is === 'running'

/** Of the hosts that run: throws `foreign-cluster`, `version-not-pinned` or `disk-full`. */
export async function checkHosts(run: Run, { backup, volumes }: Restore): Promise<void> {
  const running = (group: string) => run.hostsIn(group).filter(host => isRunning(run, host))
  for (const host of running('cluster').filter(host => !run.options.takeOver?.includes(host)))
    await refuseForeign(run.reach(), host, `Choose another host, or reset it by force with --take-over ${host}.`)
  await refuseForeignEtcd(run)
  // Only a pin lets the roles replace the packages of an upgraded lab.
  for (const host of running(controlPlaneGroup)) {
    const found = await readInstalled(readerOf(run.reach()), host)
    const failure = found.is === 'present' && refuseUnpinned(run.view(sharedTarget), found.state.kubeadm)
    if (failure) throw usageError({ ...failure, next: pinVersionOf(backup) })
  }
  // The snapshot, the database that is made of it, and etcd's log.
  const etcdBytes = 2 * (backup.sections[controlPlaneSection]?.bytes ?? 0) + 128e6
  for (const host of etcdHostsOf(run.reach()).filter(host => isRunning(run, host))) {
    const { freeBytes } = await measure(run, { host, path: `${nodePaths().ours}/restore` })
    needSpace(host, "etcd's data", etcdBytes, freeBytes)
  }
  for (const volume of volumes.filter(({ host }) => isRunning(run, host))) {
    const { freeBytes, diskBytes = 0 } = await measure(run, volume)
    needSpace(volume.host, volume.path, volume.diskBytes, freeBytes + diskBytes)
  }
}

/** Lines that say what the restore destroys. Empty if the lab has no hosts. */
export async function describeLoss(run: Run, { time, volumes }: Restore): Promise<readonly string[]> {
  if (!hasHosts(run)) return []
  const files = volumes.map(async volume => {
    const place = `${volume.path} on ${volume.host}`
    if (!isRunning(run, volume.host)) return `  all newer files in ${place}`
    return `  ${counted((await measure(run, volume, time)).newerFiles, 'newer file')} in ${place}`
  })
  return [
    `All pods are restarted, and every change since ${time.toISOString()} is lost:`,
    ...(await describeObjects(run, time)).map(line => `  ${line}`),
    ...(await Promise.all(files)),
    'What was deleted since then comes back, and is not listed.',
  ]
}

async function describeObjects(run: Run, time: Date): Promise<readonly string[]> {
  // An interrupted restore may have left an API server without a quorum, for which every request would wait.
  if (existsSync(restoreMarker(run))) return ['all new or edited objects']
  try {
    const api = await run.api(cluster)
    if (api.is === 'absent') return []
    const edited = await editedSince(expectPresent(api, 'The cluster').reader, time)
    return [`${counted(edited.length, 'new or edited object')}`, ...shortened(edited, 20).map(name => `  ${name}`)]
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    return [`all new or edited objects, which cannot be listed: ${error.message}`]
  }
}
