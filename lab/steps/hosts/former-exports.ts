/** After the lab's export has moved to another folder or host, the old one ends. Its files stay. */
import { play } from '../../../engine/play/plays/play.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { defineRole } from '../../../engine/play/roles/role.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { isWithin } from '../../../engine/resources/prerequisites.ts'
import {
  mainExportWithdrawn,
  parseRecordedExports,
  recordedExportsScript,
} from '../../../roles/nfs-server/export-record.ts'
import { nfsServer } from '../../../roles/nfs-server/role.ts'
import { hasChangedLab } from '../cluster/network-repair.ts'
import { nfsPathOf, usesLabExport } from '../storage/export-move.ts'
import { isOnHost, listVolumes, tryReadOn } from '../storage/host-data.ts'

const title = 'Withdraw former exports'

/** Follows the manifests, which move the volumes. A run that has changed nothing is spared the round trip. */
export const withdrawFormerExports = (): Step =>
  defineStep({
    title,
    async perform(run: Run): Promise<void> {
      if (run.hosts.isPartial || !hasChangedLab(run)) return
      const hosts = run.hosts.inGroup('all')
      const unused = await Promise.all(hosts.map(host => listUnusedExports(run, host)))
      for (const [index, host] of hosts.entries()) {
        const paths = unused[index] ?? []
        const role = defineRole({ name: nfsServer.name, resources: () => paths.flatMap(mainExportWithdrawn) })
        if (paths.length > 0) await play(title, { on: host, roles: [role] }).perform(run)
      }
    },
  })

/** The former main exports of a host that no volume names and no node has mounted. */
async function listUnusedExports(run: Run, host: string): Promise<readonly string[]> {
  const view = run.view(host)
  const { path: main, exports } = view.varsOf(nfsServer)
  const declared = view.groups.includes('storage') ? [main, ...exports.map(({ path }) => path)] : []
  const former = parseRecordedExports((await tryReadOn(run, host, recordedExportsScript)) ?? '')
    .map(({ path }) => path)
    .filter(path => !declared.includes(path))
  if (former.length === 0) return []
  const used = (await listUsedPaths(run, host))?.filter(path => !declared.some(folder => isWithin(path, folder)))
  return used ? former.filter(folder => !used.some(path => isWithin(path, folder))) : []
}

/** Undefined if the API or a node does not answer. A plan leaves out what its run would move. */
async function listUsedPaths(run: Run, host: string): Promise<readonly string[] | undefined> {
  const { check } = run.options
  const nodes = check ? [] : run.hosts.inGroup('cluster')
  const [volumes, ...tables] = await Promise.all([
    listVolumes(run),
    ...nodes.map(node => tryReadOn(run, node, 'cat /proc/mounts')),
  ])
  if (!volumes || tables.includes(undefined)) return undefined
  const address = run.view(host).lab.addressOf(host).value
  const mounts = tables.join('\n').matchAll(/^\S+:(\/\S*) \S+ nfs4? \S*\baddr=([\d.]+)/gm)
  return [
    ...volumes.filter(one => isOnHost(run, one, host) && !(check && usesLabExport(run, one))).map(nfsPathOf),
    ...mounts.flatMap(([, path = '', server]) => (server === address ? [path] : [])),
  ]
}
