// Compares what the cluster's workloads need with what a backup saves.
import { AndamioError, type Problem } from '../../../engine/errors.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { retiredHosts } from '../../../engine/play/steps/hosts.ts'
import { isWithin } from '../../../engine/resources/prerequisites.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { choosePaths, describePathsScript } from '../../../kube/backup/app-folders.ts'
import { type DataUse, listDataUses } from '../../../kube/backup/objects.ts'
import { expectPresent } from '../../../kube/nodes/target.ts'
import { addressOf, contains, nfsExportOf, type Volume } from './common.ts'

/** Something that a restore needs, and that a backup lacks or may have in a damaged state. Its message says why. */
export interface Gap extends Problem {
  readonly what: string
}

interface Coverage {
  /** Further folders to save. */
  readonly folders: readonly Volume[]
  readonly gaps: readonly Gap[]
  /** Volumes on NFS servers outside the lab, which neither a restore nor `down` changes. */
  readonly external: readonly string[]
}

/** Finds the data of workloads outside the folders that are `saved` in any case. */
export async function findCoverage(run: Run, saved: readonly Volume[]): Promise<Coverage> {
  let uses: readonly DataUse[]
  try {
    const api = await run.hosts.api(cluster)
    uses = api.is === 'absent' ? [] : await listDataUses(expectPresent(api, 'The cluster').reader)
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    const message = 'the API does not answer, so they could not be listed'
    const gap = { what: 'any hostPath folders', message, next: 'Repair the cluster, and back up again.' }
    return { folders: [], gaps: [gap], external: [] }
  }
  const running = [...run.hosts.found].flatMap(([host, { is }]) => (is === 'running' ? host : []))
  const nodes = [...run.reach().hostsOf('cluster'), ...retiredHosts(run)]
  const isServer = (host: string, server: string): boolean =>
    server === host || server === addressOf(run, { host, path: '/' })
  const isOn = (host: string, use: DataUse): boolean =>
    use.type === 'nfs' ? isServer(host, use.server) : use.type === 'hostPath' && nodes.includes(host)
  const ofHosts = await Promise.all(
    running.map(host => {
      const unsaved = uses.filter(use => isOn(host, use) && !saved.some(one => contains(one, { host, path: use.path })))
      return inspectHost(run, host, unsaved)
    }),
  )
  const external = uses.flatMap(use =>
    use.type === 'nfs' && !running.some(host => isOn(host, use)) && !isInExport(run, use.path)
      ? `${use.server}:${use.path} of ${use.user}`
      : [],
  )
  const ofDrivers = uses.flatMap(({ type, path, user }) =>
    type === 'csi'
      ? { what: user, message: `only ${path} can read it`, next: "Save it with that driver's own tools." }
      : [],
  )
  return {
    folders: ofHosts.flatMap(({ folders }) => folders),
    gaps: [...ofHosts.flatMap(({ gaps }) => gaps), ...ofDrivers],
    external: [...new Set([...external, ...ofHosts.flatMap(({ external }) => external)])],
  }
}

/** A volume may know the lab's NFS server by any name. */
function isInExport(run: Run, path: string): boolean {
  const exported = nfsExportOf(run)
  return exported !== undefined && isWithin(path, exported.path)
}

async function inspectHost(run: Run, host: string, uses: readonly DataUse[]): Promise<Coverage> {
  if (uses.length === 0) return { folders: [], gaps: [], external: [] }
  const answer = await run.reach().readOn(host, describePathsScript([...new Set(uses.map(({ path }) => path))]), 60)
  const exported = nfsExportOf(run)
  const output = expectPresent(answer, `The hostPath folders on ${host}`)
  const persistent = uses.flatMap(({ path, user }) => (user.startsWith('PersistentVolume ') ? path : []))
  const choices = choosePaths(output, persistent, exported?.host === host ? exported.path : undefined)
  const userOf = (path: string) => uses.findLast(use => use.path === path)?.user
  return {
    folders: choices.flatMap(choice => (choice.is === 'saved' ? { host, path: choice.folder } : [])),
    gaps: choices.flatMap(({ path, ...choice }) => {
      const readOnly = persistent.includes(path) ? '' : ', or mount the path with readOnly: true'
      const next = `Give the workload a folder of its own, such as /srv/data${readOnly}.`
      return 'why' in choice ? { what: `${host}:${path} of ${userOf(path)}`, message: choice.why, next } : []
    }),
    external: choices.flatMap(choice =>
      choice.is === 'on NFS' && !isInExport(run, choice.share.replace(/.*?:(?=\/)/, ''))
        ? `${choice.share} of ${userOf(choice.path)}`
        : [],
    ),
  }
}
