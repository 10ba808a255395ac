import { commandFor } from '../../../engine/inventory/command-for.ts'
import { sharedTarget } from '../../../engine/play/hosts.ts'
import { loopback } from '../../../engine/play/ports.ts'
import type { Run } from '../../../engine/play/run.ts'
import { defineStep, type Step } from '../../../engine/play/step.ts'
import { pickControlPlane } from '../../../kube/api/cluster.ts'
import type { Service } from '../../../kube/api/objects.ts'
import { findWebAccess, forwardCommand, isForwardingAll } from '../../daemons/background-forward.ts'
import { clientPorts, listServices, usageHints } from '../../inventory/client-ports.ts'
import { systemsIn } from '../../inventory/lab-systems.ts'
import { hasCluster } from '../../inventory/own-roles.ts'

/** Prints, after a run that has changed something, the commands to start using the lab. */
export const whatNow = (): Step =>
  defineStep({
    title: 'Print the next commands',
    async perform(run: Run): Promise<void> {
      if (hasCluster(run.lab)) for (const { use } of systemsIn(run)) if (use.warning) run.remind(use.warning)
      const changed = [...run.counts].some(([target, count]) => target !== sharedTarget && count.changed > 0)
      if (run.options.check || !changed || !hasCluster(run.lab)) return
      if (run.isPartial) {
        const text = `Next: ${commandFor(run.lab, 'up')} without --limit, --only and --skip, for what was left out, such as the NFS export.`
        run.emit({ type: 'notice', level: 'info', text, closing: true })
        return
      }
      const lines = [
        'Next:',
        ...(run.lab.manualCluster
          ? [hint(commandFor(run.lab, 'ssh', pickControlPlane(run)), 'for kubeadm, which you run')]
          : []),
        hint(commandFor(run.lab, 'status'), 'for what is there'),
        ...(run.lab.manualCluster ? [] : await clusterHints(run)),
        ...(run.lab.provider === 'local' ? [hint(commandFor(run.lab, 'stop'), 'before you log out or shut down')] : []),
      ]
      run.emit({ type: 'notice', level: 'info', text: lines.join('\n'), closing: true })
    },
  })

/** The quotes show where the command ends, as in the systems' hints. */
const hint = (command: string, purpose: string): string => `\`${command}\` ${purpose}`

const clusterHints = async (run: Run): Promise<readonly string[]> => [
  hint(commandFor(run.lab, 'kubectl', 'get', 'pods'), 'for kubectl'),
  hint(commandFor(run.lab, 'kubeconfig', '--merge'), 'for your own kubectl and Helm'),
  ...(await reachableHints(run)),
]

/** With `externalTrafficPolicy: Local`, a node without a pod of the Service drops requests, like a firewall. */
const answersOnEveryNode = ({ spec }: Service): boolean => spec.externalTrafficPolicy !== 'Local'

/** The systems' hints, with an address that works from this machine. */
async function reachableHints(run: Run): Promise<readonly string[]> {
  const address = run.ports.addressOf(pickControlPlane(run))
  if (address === undefined) return []
  // The lab is complete by now: a hint must not fail the run.
  const services = await listServices(run).catch(() => [])
  const ports = clientPorts(run, services.filter(answersOnEveryNode))
  const direct = await Promise.all(ports.map(({ target, port }) => run.ports.isDirect(target, port)))
  const [isDirect, web] = [direct.every(Boolean), await findWebAccess(run)]
  const hints = usageHints(run, isDirect ? address : loopback, web)
  if ((isDirect && !web) || (await isForwardingAll(run))) return hints
  return [hint(forwardCommand(run), 'first, for the addresses on this machine'), ...hints]
}
