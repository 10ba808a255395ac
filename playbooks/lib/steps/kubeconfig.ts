import { join } from 'node:path'
import { sharedTarget } from '../../../engine/play/hosts.ts'
import { playList } from '../../../engine/play/play-roles.ts'
import type { Run } from '../../../engine/play/run.ts'
import { byUp } from '../../../engine/play/run-parts.ts'
import type { Step } from '../../../engine/play/step.ts'
import { stopIfFailed } from '../../../engine/play/stop.ts'
import { onOperator, present, type Resource } from '../../../engine/resource/resource.ts'
import { adminConf } from '../../../kube/api/cluster.ts'
import { readServer, serverOf, writeKubeconfig } from '../../../kube/kubeconfig.ts'

const title = 'Update the kubeconfig'
/** The port of `andamio forward`, which does not change. */
const forwardedServer = 'https://127.0.0.1:6443'

/**
 * Points the kubeconfig in the lab's folder at the control plane, whose public address or published port changes when it
 * is started again. Does nothing if none was fetched.
 */
export const updateKubeconfig = (): Step => ({
  title,
  roles: [],
  groups: [],
  async perform(run: Run): Promise<void> {
    const path = join(run.stateFolder, 'kubeconfig')
    const server = await readServer(path, run.lab.name)
    if (run.limited || server === undefined || server === forwardedServer) return
    const began = performance.now()
    run.emit({ type: 'play.start', play: title, hosts: [sharedTarget] })
    await playList(run, title, sharedTarget, false, async () => [{ role: 'clients', resource: kubeconfig(run, path) }])
    run.emit({ type: 'play.end', play: title, seconds: (performance.now() - began) / 1000 })
    stopIfFailed(run)
  },
})

const kubeconfig = (run: Run, path: string): Resource<{ before: string | null; after: string }, undefined> => ({
  kind: 'kubeconfig',
  id: path,
  probe: onOperator(async () => {
    const current = await adminConf(run.reach())
    if (current.is !== 'present') return current
    return present({ before: (await readServer(path, run.lab.name)) ?? null, after: serverOf(current.state) })
  }),
  diff: is => (is.is === 'present' && is.state.before !== is.state.after ? [{ attribute: 'server', ...is.state }] : []),
  apply: () => writeKubeconfig(run.reach(), path, byUp(run, 'Build it')),
})
