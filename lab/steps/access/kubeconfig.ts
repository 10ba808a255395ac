import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isDueForRenewal, parseCertificate } from '../../../engine/pki/renewal.ts'
import { failureOf } from '../../../engine/play/ending/stop.ts'
import { playResources } from '../../../engine/play/plays/play.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { loopback } from '../../../engine/play/run/ports.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { type AnyResource, onOperator, present, type Resource } from '../../../engine/resource/resource.ts'
import { apiPort, fetchAdminConf } from '../../../kube/api/cluster.ts'
import { surveyOf } from '../../../kube/control-plane/survey.ts'
import { readCertificate, readServer, serverOf, writeKubeconfig } from '../../../kube/kubeconfig.ts'
import { assertEditable, MergedContext } from '../../../kube/kubeconfig-merge.ts'
import { KubectlSettings } from '../../../kube/kubectl-settings.ts'
import { adviseOnCluster } from '../cluster/manual-cluster.ts'
import { withApiAt } from './login.ts'
import { updateTerminals } from './terminals.ts'

const title = 'Update the kubeconfig'
/** The port of `andamio forward`, which does not change. */
const forwardedServer = 'https://127.0.0.1:6443'

/** Whether a kubeconfig was fetched in a network where only SSH reaches the API. */
export const needsForward = async ({ stateFolder, lab }: Run): Promise<boolean> =>
  new KubectlSettings(lab.name, stateFolder).isSharedAt(forwardedServer) ||
  (await readServer(join(stateFolder, 'kubeconfig'), lab.name)) === forwardedServer

/**
 * Points the lab's kubeconfig at a running control plane, whose public address or published port changes on restart.
 * Also renews its certificate, and copies both to a merged context. Does nothing if no kubeconfig was fetched.
 */
export const updateKubeconfig = (): Step =>
  defineStep({
    title,
    async perform(run: Run): Promise<void> {
      // After an upgrade, `andamio kubectl` needs another version of the program.
      if (!run.options.check)
        await rm(new KubectlSettings(run.lab.name, run.stateFolder).connectionFile, { force: true })
      await updateTerminals().perform(run)
      const path = join(run.stateFolder, 'kubeconfig')
      const server = await readServer(path, run.lab.name)
      if (run.hosts.isPartial || server === undefined) return
      const file = kubeconfig(run, path)
      const contexts = mergedContexts(run, file)
      if (server === forwardedServer && contexts.length === 0 && (await expiryOf(path)) === null) return
      const wanted = [file, ...contexts].map(resource => ({ role: 'clients', resource }))
      await playResources(run, title, sharedTarget, wanted)
    },
  })

/** The day on which the file's certificate expires, if it is due for renewal. */
async function expiryOf(path: string): Promise<string | null> {
  const certificate = await readCertificate(path)
  return certificate && isDueForRenewal(certificate) ? new Date(certificate.validTo).toISOString().slice(0, 10) : null
}

type State = {
  readonly before: string | null
  readonly after: string
  readonly expiry: string | null
  readonly isOtherCluster: boolean
}

const kubeconfig = (run: Run, path: string): Resource<State, undefined> => ({
  kind: 'kubeconfig',
  id: path,
  probe: onOperator(async () => {
    const current = await fetchAdminConf(run.reach())
    if (current.is !== 'present') return current
    const before = (await readServer(path, run.lab.name)) ?? null
    // If manual changes are kept, admin.conf is not renewed either.
    const expiry = surveyOf(run.view(sharedTarget)).managesSettings ? await expiryOf(path) : null
    const [certificate, ca] = [await readCertificate(path), parseCertificate(current.state.conf.ca)]
    const isOtherCluster = Boolean(certificate && ca && !certificate.verify(ca.publicKey))
    return present({
      isOtherCluster,
      before,
      after: before === forwardedServer ? before : serverOf(current.state),
      expiry,
    })
  }),
  diff(current) {
    if (current.is === 'absent') return []
    const { before, after, expiry, isOtherCluster } = current.state
    return [
      ...(isOtherCluster
        ? [{ attribute: 'CA', before: 'that of an earlier cluster', after: 'that of admin.conf' }]
        : []),
      ...(before === after ? [] : [{ attribute: 'server', before, after }]),
      ...(expiry === null ? [] : [{ attribute: 'certificate expiry', before: expiry, after: 'that of admin.conf' }]),
    ]
  },
  apply(_, current) {
    const isForwarded = current.is === 'present' && current.state.before === forwardedServer
    const reach = isForwarded ? withApiAt(run.reach(), { host: loopback, port: apiPort }) : run.reach()
    return writeKubeconfig(reach, path, adviseOnCluster(run, 'Build it'))
  },
})

/**
 * Updates the contexts of `kubeconfig --merge` from `source`, or removes them if `source` is undefined. A context that
 * the user deleted is not recreated. A broken or locked file only warns: it must stop neither `up` nor `down`.
 */
export function mergedContexts(run: Run, source?: AnyResource): readonly Resource<string, undefined>[] {
  const context = new MergedContext(run.lab.name, run.stateFolder)
  const after = source ? 'current' : 'absent'
  const hasContext = (file: string): boolean => {
    try {
      if (context.stateIn(file) === 'absent') return false
      assertEditable(file)
      return true
    } catch (error) {
      const { message, cause } = failureOf(error)
      const next = source ? 'run up again' : `delete the entries named andamio-${run.lab.name}`
      run.ending.remind(`${message}: ${cause}. Repair it, and ${next}.`)
      return false
    }
  }
  return context.files.filter(hasContext).map(file => ({
    kind: 'kubeconfig-context',
    id: file,
    after: source ? [source] : [],
    probe: onOperator(async () => present<string>(context.stateIn(file))),
    diff(current, will) {
      const differs = (current.is === 'present' && current.state !== after) || (source && will.change(source))
      return differs ? [{ attribute: 'context', before: source ? 'outdated' : 'present', after }] : []
    },
    apply: () => (source ? context.update(file) : context.remove(file)),
  }))
}
