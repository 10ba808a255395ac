// Volumes name the storage host by its address, which DHCP or a new subnet may change while the files stay.
import { commandFor } from '../../engine/inventory/command-for.ts'
import { retiredHosts } from '../../engine/play/hosts.ts'
import { playList } from '../../engine/play/play-roles.ts'
import type { Run } from '../../engine/play/run.ts'
import { stopIfFailed } from '../../engine/play/stop.ts'
import type { Change } from '../../engine/report/events.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { task } from '../../engine/resource/task.ts'
import { isWithin } from '../../engine/resources/prerequisites.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cluster } from '../../kube/api/cluster.ts'
import {
  type ConfigMap,
  type ObjectRef,
  type PersistentVolume,
  type Pod,
  refOf,
  showRef,
} from '../../kube/api/objects.ts'
import type { ClusterReader } from '../../kube/api/reader.ts'
import type { ClusterWriter } from '../../kube/api/writer.ts'
import { followerKind, moveNfsVolume } from '../../kube/backup/nfs-volumes.ts'
import { clusterOf } from '../../kube/checks/cluster-reader.ts'
import { labelOf, ownerOf } from '../../kube/manifest/ownership.ts'
import { podsDeleted } from '../../kube/manifest/pods-deleted.ts'
import { stringsAt } from '../../kube/manifest/references.ts'
import { controllerOf, showWorkload, volumeKind } from '../../kube/nodes/data.ts'
import { manifestObjects } from '../../roles/manifests/role.ts'
import { nfsServer } from '../../roles/nfs-server/role.ts'
import { folderOf, followsExport, hasFiles } from './export-move.ts'
import { tryRead } from './host-data.ts'
import { listMountingPods } from './stale-mounts.ts'

export interface AddressChange {
  readonly host: string
  readonly from: string
  readonly to: string
  /** With those that an interrupted run has deleted or moved. */
  readonly volumes: readonly PersistentVolume[]
}

/** Has the volumes from before the first is deleted until their pods are replaced. In etcd, so that a backup has it too. */
const journal = { apiVersion: 'v1', kind: 'ConfigMap', namespace: 'kube-system', name: 'andamio-storage-address' }

const serverOf = (volume: unknown): string => stringsAt(volume, 'spec.nfs.server').join()

/** Reads only. Undefined unless it is certain that the volumes' files are on the storage host. */
export async function findAddressChange(run: Run, reader: ClusterReader): Promise<AddressChange | undefined> {
  const [host] = run.lab.groups.get('storage') ?? []
  if (host === undefined || run.found.get(host)?.is !== 'running') return undefined
  const [live, unfinished] = await Promise.all([
    reader.list<PersistentVolume>(volumeKind),
    reader.get<ConfigMap>(journal),
  ])
  const to = run.view(host).lab.addressOf(host).now()
  if (unfinished?.data?.change) {
    const change: AddressChange = JSON.parse(unfinished.data.change)
    const volumes = change.volumes.map(old => live.find(({ metadata }) => metadata.name === old.metadata.name) ?? old)
    return { ...change, to, volumes }
  }
  const { path } = run.view(host).varsOf(nfsServer)
  const others = live.filter(volume => volume.spec.nfs && serverOf(volume) !== to && isWithin(folderOf(volume), path))
  // Only an address that andamio has written was the storage host's. A user's volume may name any server.
  const ours = others.filter(volume => followsExport(run, volume) || labelOf(volume) === ownerOf(run.lab.name, 'probe'))
  const from = serverOf(ours[0])
  const isStale = (volume: unknown): boolean => serverOf(volume) === from
  if (!from || !(await isOnlyHolder(run, host, path, ours.filter(isStale).map(folderOf)))) return undefined
  const pinned = manifestObjects(run.view(cluster.name))
    .filter(isStale)
    .map(({ metadata }) => metadata.name)
  for (const name of pinned)
    run.warnOnce(`The manifest of PersistentVolume ${name} names ${from}, but ${host} has the address ${to} now.`)
  const volumes = others.filter(volume => isStale(volume) && !pinned.includes(volume.metadata.name))
  return volumes.length > 0 ? { host, from, to, volumes } : undefined
}

/** Tells a new address from a new storage host, whose predecessor still has the files. */
async function isOnlyHolder(run: Run, host: string, path: string, folders: readonly string[]): Promise<boolean> {
  if (retiredHosts(run).length > 0) return false
  const others = run.lab.hosts.filter(({ name }) => name !== host && run.found.get(name)?.is !== 'absent')
  const [missing, ...exports] = await Promise.all([
    tryRead(run, host, sh`for folder in ${folders}; do [ -d "$folder" ] || echo "$folder"; done`),
    ...others.map(({ name }) => tryRead(run, name, '[ ! -e /var/lib/nfs/etab ] || cut -f 1 /var/lib/nfs/etab')),
  ])
  if (missing !== '' || exports.some(list => list === undefined || list.split('\n').includes(path))) return false
  // Among existing hosts, another address may be another machine.
  return !run.provider.hostsStay || (await hasFiles(run, host, path)) === true
}

/** Gives the volumes the new address, and replaces their pods: a kubelet never reads a pod's volume again. */
export async function followAddress(run: Run, play: string, change: AddressChange): Promise<void> {
  const { host, from, to, volumes } = change
  const { apiVersion, kind, ...metadata } = journal
  const list = async () => [
    taskFor(host, { attribute: 'address', before: from, after: to }, api =>
      api.create({ apiVersion, kind, metadata, data: { change: JSON.stringify(change) } }),
    ),
    ...volumes
      .filter(volume => serverOf(volume) !== to)
      .map(volume =>
        taskFor(showRef(refOf(volume)), { attribute: 'server', before: serverOf(volume), after: to }, api =>
          moveNfsVolume(api, volume, to),
        ),
      ),
    ...volumes.flatMap(claimOf).map(claimRebound),
    ...(await podsReplaced(run, volumes)),
    taskFor(showRef(journal), { attribute: 'copy of the volumes', before: 'kept', after: null }, api =>
      api.delete(journal),
    ),
  ]
  await playList(run, play, cluster.name, false, async () =>
    (await list()).map(resource => ({ resource, role: nfsServer.name })),
  )
  stopIfFailed(run)
}

const taskFor = (id: string, change: Change, perform: (api: ClusterWriter) => Promise<void>): AnyResource =>
  task({ kind: followerKind, id }, cluster, [change], perform)

const claimOf = ({ spec: { claimRef } }: PersistentVolume): readonly ObjectRef[] =>
  claimRef?.name && claimRef.namespace
    ? [{ apiVersion: 'v1', kind: 'PersistentVolumeClaim', namespace: claimRef.namespace, name: claimRef.name }]
    : []

/** A claim is Lost from the deletion of its volume until the controller's next pass. */
const claimRebound = (claim: ObjectRef): AnyResource =>
  taskFor(showRef(claim), { attribute: 'volume', before: null, after: 'bound again' }, api =>
    api.until(
      `${showRef(claim)} to be bound`,
      180,
      async () => !stringsAt(await api.get(claim), 'status.phase').includes('Lost') || 'its phase is Lost',
    ),
  )

/** One resource for each workload. A pod without a controller would not come back, so it is only named. */
async function podsReplaced(run: Run, volumes: readonly PersistentVolume[]): Promise<readonly AnyResource[]> {
  const pods = await listMountingPods(await clusterOf(run), volumes)
  for (const pod of pods.filter(pod => !controllerOf(pod))) run.remind(describeBarePod(run, pod))
  return [...new Set(pods.filter(controllerOf).map(showWorkload))].map(workload => ({
    ...podsDeleted(workload, async reader =>
      (await listMountingPods(reader, volumes)).filter(pod => showWorkload(pod) === workload),
    ),
    kind: followerKind,
    asksEarly: true,
  }))
}

const describeBarePod = ({ lab }: Run, { metadata: { namespace = 'default', name } }: Pod): string =>
  `Pod ${namespace}/${name} has no controller, and keeps the storage host's old address. ` +
  `Delete it, and create it again: ${commandFor(lab, 'kubectl', '-n', namespace, 'delete', 'pod', name)}`
