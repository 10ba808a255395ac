/** Only the cluster shows whether its user has installed Gateway API by hand. The apps are then applied as written. */
import { unlessAborted } from '../../../engine/connection/failures.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { cluster, controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { hasForeignCrds } from '../../../kube/manifest/gateway/status.ts'
import { type AnySystem, systemsFact } from '../../../kube/systems/system.ts'

const timeoutMs = 10_000

/** A run performs this step first, and again before manifests are applied, because the lab may have been stopped. */
export function keepOwnGatewayApi(isReadOnly: boolean, readAsWritten: () => Promise<readonly AnySystem[]>): Step {
  let isKept = false
  return defineStep({
    title: 'Look for a Gateway API that was installed by hand',
    async perform(run) {
      if (isKept) return
      const lookup = unlessAborted(AbortSignal.timeout(timeoutMs), isInstalledByHand(run), () => undefined)
      // Later steps report a cluster that does not answer, and refuse CRDs that are not ours.
      if (!(await lookup.catch(() => false))) return
      isKept = true
      run.facts.set(systemsFact, await readAsWritten())
      const text =
        'The cluster has its own Gateway API CRDs, so Gateways stay as written, ' +
        "and the lab's Traefik does not serve them."
      if (!isReadOnly) run.ending.note(text)
    },
  })
}

/** Opens a separate API session, because the run may later replace the control plane. */
async function isInstalledByHand(run: Run): Promise<boolean> {
  if (!run.hosts.inGroup(controlPlaneGroup).some(host => run.hosts.found.get(host)?.is === 'running')) return false
  const session = await cluster.open(run.reach())
  return session.is === 'present' && hasForeignCrds(session.state.reader).finally(() => session.state.close())
}
