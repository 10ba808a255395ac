/** Lists the data that is lost with a host. If a lookup fails, the loss is still reported, with less detail. */

import type { Run } from '../../../engine/play/run/run.ts'
import { diskLoss, withRetiredHosts } from '../../../engine/play/steps/hosts.ts'
import type { HostLoss } from '../../../engine/report/events.ts'
import { isWithin } from '../../../engine/resources/prerequisites.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import type { PersistentVolume } from '../../../kube/api/objects.ts'
import {
  type EtcdMember,
  etcdHostsOf,
  findEtcdHosts,
  hasQuorum,
  readMembers,
} from '../../../kube/control-plane/etcd.ts'
import { listLoadedNames, shortenName } from '../../../kube/images/loaded.ts'
import { mountsOf } from '../../../kube/manifest/mounts.ts'
import { isDataFolder, locateVolume, showVolume, volumeKind } from '../../../kube/nodes/data.ts'
import { readerOf } from '../../../kube/nodes/target.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import { systemsFact } from '../../../kube/systems/system.ts'
import { localStorage } from '../../../roles/local-storage/role.ts'
import { systemsIn } from '../../inventory/lab-systems.ts'
import { hasCluster } from '../../inventory/own-roles.ts'

/** The folders in which a node may keep volumes, even if the node has left the inventory. */
export function nodeFolders(run: Run, host: string): readonly { readonly host: string; readonly path: string }[] {
  const view = run.view(host)
  const known = view.lab.fact(systemsFact).value ?? []
  const paths = [
    ...known.flatMap(({ dataFolders = [] }) => dataFolders),
    ...systemsIn(run).flatMap(({ use: { storage } }) =>
      storage && !('shared' in storage) ? Object.values(storage) : [],
    ),
    ...view.varsOf(localStorage).backup.filter(isDataFolder),
  ]
  return [...new Set(paths)].map(path => ({ host, path }))
}

/** Undefined if the API does not answer. */
export async function listVolumes(run: Run): Promise<readonly PersistentVolume[] | undefined> {
  try {
    const api = await run.hosts.api(cluster)
    if (api.is === 'unknown') return undefined
    return api.is === 'present' ? await api.state.reader.list<PersistentVolume>(volumeKind) : []
  } catch {
    await run.hosts.closeApi(cluster)
    return undefined
  }
}

export function isOnHost(run: Run, volume: PersistentVolume, host: string): boolean {
  const found = run.hosts.found.get(host)
  const address = found?.is === 'unknown' ? undefined : found?.address
  return locateVolume(volume).hosts.some(name => name === host || name === address)
}

/** Output of a read-only script; undefined if the host does not exist or does not answer. */
export async function tryReadOn(run: Run, host: string, script: string): Promise<string | undefined> {
  const answer = await run
    .reach()
    .readOn(host, script)
    .catch(() => undefined)
  return answer?.is === 'present' ? answer.state : undefined
}

/** Prints `MEGABYTES<tab>PATH` for these folders and the NFS exports, skipping missing ones. */
const sizesScript = (paths: readonly string[]): string => sh`
for path in ${paths} $(cut -f 1 /var/lib/nfs/etab 2>/dev/null | sort -u); do
  [ -d "$path" ] || continue
  if [ -n "$(ls -A -- "$path")" ]; then du -sxD -B 1000000 -- "$path"; else printf '0\t%s\n' "$path"; fi
done 2>/dev/null || :`

interface DataFolder {
  readonly path: string | undefined
  /** `the volume of claim shop/db (412 MB)`, `/srv/volumes/db (size unknown)`. */
  readonly description: string
}

export async function findDataFolders(
  run: Run,
  host: string,
  volumes: readonly PersistentVolume[] = [],
  otherPaths: readonly string[] = [],
): Promise<readonly DataFolder[]> {
  // A hostPath volume without an affinity has files wherever its pod has run.
  const candidates = volumes.filter(volume => isOnHost(run, volume, host) || locateVolume(volume).hosts.length === 0)
  const paths = candidates.flatMap(volume => locateVolume(volume).path ?? [])
  const folders = nodeFolders(run, host).map(({ path }) => path)
  const rows =
    (await tryReadOn(run, host, sizesScript([...new Set([...paths, ...folders, ...otherPaths])])))?.matchAll(
      /^(\d+)\t(.+)$/gm,
    ) ?? []
  const sizes = new Map([...rows].map(([, megabytes, path = '']) => [path, `${megabytes} MB`]))
  const named = candidates.flatMap(volume => {
    const { path } = locateVolume(volume)
    return isOnHost(run, volume, host) || sizes.has(path ?? '') ? [{ path, name: showVolume(volume) }] : []
  })
  const unnamed = [...sizes.keys()].filter(
    path => sizes.get(path) !== '0 MB' && !paths.some(outer => isWithin(path, outer)),
  )
  return [...named, ...unnamed.map(path => ({ path, name: path }))].map(({ path, name }) => ({
    path,
    description: `${name} (${sizes.get(path ?? '') ?? 'size unknown'})`,
  }))
}

/** The disks of these hosts, each with the volumes and loaded images on it. */
export async function findDiskLosses(run: Run, hosts: readonly string[]): Promise<readonly HostLoss[]> {
  if (hosts.length === 0 || !hasCluster(run.lab)) return hosts.map(diskLoss)
  const volumes = await listVolumes(run)
  const hostPaths = systemsIn(run)
    .flatMap(({ use }) => use.documents ?? [])
    .flatMap(({ object }) => mountsOf(object))
    .flatMap(({ store, isReadOnly }) => (store.type === 'hostPath' && !isReadOnly ? store.name : []))
  async function describe(host: string): Promise<HostLoss> {
    const parts = (await findDataFolders(run, host, volumes, hostPaths)).map(({ description }) => description)
    if (host === run.lab.groups.get(labRegistry.group)?.[0])
      parts.push(...listLoadedNames(run.stateFolder).map(name => `the image ${shortenName(name)}`))
    if (!volumes) parts.push('any volumes on it (the cluster does not answer)')
    return { ...diskLoss(host), ...(parts.length > 0 && { detail: `with ${parts.join(', ')}` }) }
  }
  return withRetiredHosts(run, () => Promise.all(hosts.map(describe)))
}

/** What etcd loses if these hosts are deleted while they are still members. */
export async function findEtcdLosses(run: Run, removed: readonly string[]): Promise<readonly HostLoss[]> {
  const hosts = run.hosts.isPartial ? await findEtcdHosts(run.reach()) : etcdHostsOf(run.reach())
  if (!hosts.some(host => removed.includes(host))) return []
  const loss = (what: string, detail: string): HostLoss => ({ host: cluster.name, what, detail, consent: 'yes' })
  const staying = hosts.filter(host => !removed.includes(host) && run.hosts.found.get(host)?.is !== 'absent')
  if (staying.length === 0) return [loss('etcd', 'with every object and Secret of the cluster')]

  // Without an answer, every host that exists counts as healthy: the lab may be stopped.
  const assume = (name: string): EtcdMember => ({ id: '', name, address: '', isLearner: false, isHealthy: true })
  const answer = await readMembers(readerOf(run.reach()), hosts)
  const members = answer.is === 'present' ? answer.state : hosts.map(assume)
  const after = members.map(member => ({ ...member, isHealthy: member.isHealthy && staying.includes(member.name) }))
  const healthy = after.filter(({ isHealthy }) => isHealthy).length
  if (hasQuorum(after)) return []
  return [loss('the quorum of etcd', `which stops the cluster: ${healthy} of ${after.length} members would be healthy`)]
}
