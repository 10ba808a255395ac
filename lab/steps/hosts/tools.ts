import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { play } from '../../../engine/play/plays/play.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { defineRole, type RoleView } from '../../../engine/play/roles/role.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { formatNameRanges } from '../../../engine/report/text.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { externalEtcdHostsOf } from '../../../kube/control-plane/etcd.ts'
import { clusterImages } from '../../../kube/source.ts'
import { buildMirror } from '../../../mirror/build-mirror.ts'
import { crictlProgram } from '../../../mirror/go-modules.ts'
import { partFolder } from '../../../mirror/lab-parts.ts'
import { base } from '../../../roles/base/role.ts'
import { nfsServer } from '../../../roles/nfs-server/role.ts'
import {
  crictl,
  editors,
  etcdTools,
  exportGroup,
  kubeconfigs,
  networkTools,
  nodeSettings,
  shortKubectl,
  showmount,
  skippedFile,
  type Tool,
  toolsInstalled,
} from '../../../roles/node-tools/tools.ts'
import { partsOfRun } from '../sources/parts.ts'

const title = 'Install tools'
const notInMirror = 'the mirror does not have it'

interface Skipped {
  readonly host: string
  readonly tool: string
  readonly why: string
}

/** Comes after the inventory's own roles, so that their programs and dotfiles win. */
export const installTools = (): Step =>
  defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      if (run.hosts.inGroup('all').every(host => chooseTools(run, run.view(host)).length === 0)) return
      const skipped: Skipped[] = []
      // The last part of the role `base`: a new name could be that of a user's role.
      const role = defineRole({
        name: base.name,
        summary: 'Installs tools for work by hand.',
        resources(_, view) {
          const tools = chooseTools(run, view)
          return [
            tools.length > 0 && toolsInstalled(tools, (tool, why) => skipped.push({ host: view.host, tool, why })),
          ]
        },
      })
      await play(title, { on: 'all', roles: [role] }).perform(run)
      if (skipped.length > 0) run.ending.note(describeSkipped(run, skipped))
    },
  })

export function chooseTools(run: Run, view: RoleView): readonly Tool[] {
  const { provider, source, manualCluster } = run.lab
  const { tools: mode } = view.varsOf(base)
  if (mode === 'never' || (mode === 'auto' && provider === 'static')) return []
  const found = run.hosts.found.get(view.host)
  const account = found?.is === 'running' ? found.endpoint.user : 'root'
  const { uid } = view.varsOf(nfsServer)
  const joinsExport = view.groups.includes('storage') && provider !== 'static' && uid !== 0
  const common = [editors, showmount, ...(joinsExport ? [exportGroup(account, uid)] : [])]
  const isEtcd = externalEtcdHostsOf(view.lab).includes(view.host)
  if (!isEtcd && !view.groups.includes('cluster')) return common
  const ofNodes = [...common, networkTools, shortKubectl, nodeSettings]
  // The role node-tools has installed the programs, and the kubeconfig is part of the exercise.
  if (manualCluster) return ofNodes
  const isControlPlane = view.groups.includes(controlPlaneGroup)
  return [
    ...ofNodes,
    source === 'mirror' ? crictl(() => provideCrictl(run)) : crictl(),
    ...(isControlPlane || isEtcd ? [etcdTools(clusterImages(view).etcd)] : []),
    ...(isControlPlane ? [kubeconfigs([...new Set(['root', account])])] : []),
  ]
}

/** All nodes wait for one build. */
const crictlBuilds = new WeakMap<Run, Promise<unknown>>()

/** A first `up` builds crictl together with the packages. If they were there before, only `--update` builds it. */
async function provideCrictl(run: Run): Promise<string> {
  const path = join(await partFolder(cacheFolder(), run.stateFolder, crictlProgram), 'crictl')
  if (!existsSync(path) && partsOfRun(run).isUpdate) {
    const options = { cacheFolder: cacheFolder(), emit: run.emit, signal: run.signal }
    if (!crictlBuilds.has(run)) crictlBuilds.set(run, buildMirror(options, [crictlProgram]))
    await crictlBuilds.get(run)
  }
  if (existsSync(path)) return path
  throw new Error(notInMirror)
}

export function describeSkipped({ lab }: Run, skipped: readonly Skipped[]): string {
  const lines = [...new Map(skipped.map(({ tool, why }) => [tool, why]))].map(([tool, why]) => {
    const hosts = skipped.filter(one => one.tool === tool).map(({ host }) => host)
    return `Not installed on ${formatNameRanges(hosts.sort())}: ${tool} (${why})`
  })
  const up = commandFor(lab, 'up', ...(skipped.some(({ why }) => why === notInMirror) ? ['--update'] : []))
  const retry = `${commandFor(lab, 'exec', 'all')} -- rm -f ${skippedFile} && ${up}`
  return [...lines, `The lab works without these tools. To try again: ${retry}`].join('\n')
}
