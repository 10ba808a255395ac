import { existsSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { AndamioError } from '../../../engine/errors.ts'
import { adviseRestore, commandFor } from '../../../engine/inventory/command-for.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { defineFact } from '../../../engine/play/roles/fact.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { withRetiredHosts } from '../../../engine/play/steps/hosts.ts'
import { isWithin } from '../../../engine/resources/prerequisites.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { writeFileAtomically } from '../../../engine/state/atomic.ts'
import { labLayout } from '../../../engine/state/layout.ts'
import { cluster, controlPlaneGroup } from '../../../kube/api/cluster.ts'
import type { PersistentVolume } from '../../../kube/api/objects.ts'
import { surveyOf } from '../../../kube/control-plane/survey.ts'
import { isProvisionedOnNfs } from '../../../kube/manifest/claim-classes.ts'
import { ownerLabelOf, ownerOf } from '../../../kube/manifest/ownership.ts'
import { storageAnnotation } from '../../../kube/manifest/replacements.ts'
import { showVolume } from '../../../kube/nodes/data.ts'
import { manifests } from '../../../roles/manifests/role.ts'
import { nfsServer } from '../../../roles/nfs-server/role.ts'
import { systemsIn } from '../../inventory/lab-systems.ts'
import { isOnHost, listVolumes, tryReadOn } from './host-data.ts'

/** Name of the fact that a restore publishes: whether it fills the export. */
export const fillsExportFact = defineFact<boolean>('restore fills the export')

/** Undefined outside a restore. */
const fillsExport = (run: Run): boolean | undefined => run.view(cluster.name).lab.fact(fillsExportFact).value

export const isRestore = (run: Run): boolean => fillsExport(run) !== undefined

/** Fails before the storage host is changed. If the API does not respond yet, `retire` repeats the check. */
export const needExportedData = (): Step =>
  defineStep({
    title: 'Compare the export with the volumes on it',
    async perform(run: Run): Promise<void> {
      if (!surveyOf(run.view(cluster.name)).isNew) await refuseEmptyExport(run)
    },
  })

/** Throws `export-moved` if the lab's volumes have their files elsewhere, and the inventory's export has none. */
export async function refuseEmptyExport(run: Run): Promise<void> {
  const [host] = run.lab.groups.get('storage') ?? []
  if (host === undefined || !run.hosts.takesPart(host) || fillsExport(run)) return
  const { path } = run.view(host).varsOf(nfsServer)
  const { storagePath } = run.view(cluster.name).varsOf(manifests)
  const folders = storagePath === nfsServer.vars.path ? [path] : [path, storagePath]
  const isServed = (volume: PersistentVolume): boolean =>
    isOnHost(run, volume, host) && folders.some(folder => isWithin(nfsPathOf(volume), folder))
  const stranded = ((await listVolumes(run)) ?? []).filter(
    volume => volume.spec.nfs && !isServed(volume) && usesLabExport(run, volume),
  )
  if (stranded.length === 0 || (await hasFiles(run, host, path))) return

  const left: string[] = []
  await withRetiredHosts(run, async () => {
    for (const old of run.hosts.found.keys())
      for (const volume of stranded.filter(volume => mayStoreVolume(run, old, volume)))
        if ((await hasFiles(run, old, nfsPathOf(volume))) !== false)
          left.push(`${showVolume(volume)} has its files in ${old}:${nfsPathOf(volume)}`)
  })
  if (left.length === 0) return
  const touch = commandFor(run.lab, 'exec', host, '--', sh`mkdir -p ${path} && touch ${`${path}/.keep`}`)
  throw new AndamioError({
    code: 'export-moved',
    message: `The export ${host}:${path} would start empty`,
    place: run.lab.file,
    cause: left.join('\n'),
    next: [
      "To keep using these files, put the storage host and nfs-server's path back in the inventory.",
      run.hosts.found.get(host)?.is === 'running'
        ? `To move, first copy them to ${host}:${path} (docs/troubleshooting.md#move-the-nfs-export). To start without them: ${touch}`
        : `To move the files, restore those settings too, keep ${host} in the inventory, and run up to start it. ` +
          'Then copy them (docs/troubleshooting.md#move-the-nfs-export).',
    ].join('\n'),
  })
}

/** Some providers do not know the address of a stopped host. */
function mayStoreVolume(run: Run, host: string, volume: PersistentVolume): boolean {
  const found = run.hosts.found.get(host)
  if (isOnHost(run, volume, host)) return found?.is !== 'absent'
  const hasNoAddress = found?.is === 'unknown' || (found?.is === 'stopped' && found.address === undefined)
  return hasNoAddress && ![...run.hosts.found.keys()].some(other => isOnHost(run, volume, other))
}

export const nfsPathOf = ({ spec }: PersistentVolume): string => spec.nfs?.path ?? ''

/** Volumes of the provisioner, of systems with shared storage, and of apps that map their server to `storage`. */
export const usesLabExport = (run: Run, volume: PersistentVolume): boolean =>
  isProvisionedOnNfs(volume) ||
  storageAnnotation in (volume.metadata.annotations ?? {}) ||
  systemsIn(run)
    .flatMap(({ use: { storage, manifests = [] } }) => (storage && 'shared' in storage ? manifests : []))
    .some(folder => ownerOf(run.lab.name, folder) === ownerLabelOf(volume))

/** Undefined if the host does not answer. */
export async function hasFiles(run: Run, host: string, path: string): Promise<boolean | undefined> {
  const first = await tryReadOn(run, host, sh`[ ! -d ${path} ] || find -H ${path} ! -type d -print -quit`)
  return first === undefined ? undefined : first !== ''
}

/** Distinguishes a lost storage host from one that was never set up, even while the cluster is stopped. */
const exportMarker = (run: Run, host: string): string => join(labLayout(run.stateFolder).host(host).folder, 'export')

/** Whether an `up` has completed a cluster, according to the export markers on this machine. */
export const hadCluster = (run: Run): boolean =>
  (run.lab.groups.get('storage') ?? []).some(host => existsSync(exportMarker(run, host)))

/** Skips static hosts: they have no state folder, and their provider never reports them missing. */
export function writeExportMarkers(run: Run): void {
  for (const marker of (run.lab.groups.get('storage') ?? []).map(host => exportMarker(run, host)))
    if (!run.options.check && existsSync(dirname(marker)) && !existsSync(marker)) writeFileAtomically(marker, '')
}

/** Called once the user has confirmed the removal of these hosts, so that `up` works after an interrupted `down`. */
export function removeExportMarkers(run: Run, hosts: readonly string[]): void {
  if (!run.options.check) for (const host of hosts) rmSync(exportMarker(run, host), { force: true })
}

/** Throws `export-lost` if the storage host has vanished from a cluster that still exists, or is being restored. */
export async function refuseLostExport(run: Run): Promise<void> {
  const {
    lab,
    hosts: { found },
  } = run
  const isAbsent = (host: string): boolean => found.get(host)?.is === 'absent'
  const host = lab.groups.get('storage')?.find(host => isAbsent(host) && existsSync(exportMarker(run, host)))
  const hasCluster = isRestore(run) || lab.groups.get(controlPlaneGroup)?.some(host => !isAbsent(host))
  if (host === undefined || !hasCluster || !run.hosts.takesPart(host) || fillsExport(run)) return
  throw new AndamioError({
    code: 'export-lost',
    message: `The storage host ${host} is gone, so its export would start empty`,
    place: host,
    cause: 'It was not removed by down, and the pods of the cluster expect their files on it.',
    next: [
      'Put its disk back if you have moved it.',
      adviseRestore({ ...lab, backup: await run.gate.newestBackup() }, 'volumes'),
      `Or discard its files with this command, then run up again: ${commandFor(lab, 'down', '--limit', host)}`,
    ].join('\n'),
  })
}
