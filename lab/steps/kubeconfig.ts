import { join } from 'node:path'
import { isDue } from '../../engine/pki/standing.ts'
import { sharedTarget } from '../../engine/play/hosts.ts'
import { playList } from '../../engine/play/play-roles.ts'
import { loopback } from '../../engine/play/ports.ts'
import type { Run } from '../../engine/play/run.ts'
import { byUp } from '../../engine/play/run-parts.ts'
import type { Step } from '../../engine/play/step.ts'
import { stopIfFailed } from '../../engine/play/stop.ts'
import { onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { adminConf, apiPort } from '../../kube/api/cluster.ts'
import { surveyOf } from '../../kube/control-plane/survey.ts'
import { readCertificate, readServer, serverOf, writeKubeconfig } from '../../kube/kubeconfig.ts'
import { withApiAt } from './login.ts'

const title = 'Update the kubeconfig'
/** The port of `andamio forward`, which does not change. */
const forwardedServer = 'https://127.0.0.1:6443'

/**
 * Points the kubeconfig in the lab's folder at a control plane that runs, whose public address or published port changes
 * when it is started again, and renews its certificate. Does nothing if none was fetched.
 */
export const updateKubeconfig = (): Step => ({
  title,
  roles: [],
  groups: [],
  async perform(run: Run): Promise<void> {
    const path = join(run.stateFolder, 'kubeconfig')
    const server = await readServer(path, run.lab.name)
    if (run.limited || server === undefined) return
    if (server === forwardedServer && (await expiryOf(path)) === null) return
    const began = performance.now()
    run.emit({ type: 'play.start', play: title, hosts: [sharedTarget] })
    await playList(run, title, sharedTarget, false, async () => [{ role: 'clients', resource: kubeconfig(run, path) }])
    run.emit({ type: 'play.end', play: title, seconds: (performance.now() - began) / 1000 })
    stopIfFailed(run)
  },
})

/** The day on which the file's certificate expires, if it is due for renewal. */
async function expiryOf(path: string): Promise<string | null> {
  const certificate = await readCertificate(path)
  return certificate && isDue(certificate) ? new Date(certificate.validTo).toISOString().slice(0, 10) : null
}

type State = { readonly before: string | null; readonly after: string; readonly expiry: string | null }

const kubeconfig = (run: Run, path: string): Resource<State, undefined> => ({
  kind: 'kubeconfig',
  id: path,
  probe: onOperator(async () => {
    const current = await adminConf(run.reach())
    if (current.is !== 'present') return current
    const before = (await readServer(path, run.lab.name)) ?? null
    // With manual changes that are kept, admin.conf is not renewed either.
    const expiry = surveyOf(run.view(sharedTarget)).managesSettings ? await expiryOf(path) : null
    return present({ before, after: before === forwardedServer ? before : serverOf(current.state), expiry })
  }),
  diff(is) {
    if (is.is === 'absent') return []
    const { before, after, expiry } = is.state
    return [
      ...(before === after ? [] : [{ attribute: 'server', before, after }]),
      ...(expiry === null ? [] : [{ attribute: 'certificate expiry', before: expiry, after: 'that of admin.conf' }]),
    ]
  },
  apply(_, is) {
    const isForwarded = is.is === 'present' && is.state.before === forwardedServer
    const reach = isForwarded ? withApiAt(run.reach(), { host: loopback, port: apiPort }) : run.reach()
    return writeKubeconfig(reach, path, byUp(run, 'Build it'))
  },
})
