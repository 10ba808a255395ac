/** Finds data that exists only in pods, for the commands that may delete them. */
import { unlessAborted, withTimeout } from '../../../engine/connection/failures.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { promptForLabName } from '../../../engine/play/steps/confirm.ts'
import type { HostLoss } from '../../../engine/report/events.ts'
import { cluster, controlPlaneGroup } from '../../../kube/api/cluster.ts'
import type { AnyObject, KubeObject, Pod } from '../../../kube/api/objects.ts'
import { listWorkloads } from '../../../kube/api/reader.ts'
import { findDrainLosses, isEvictable } from '../../../kube/kubeadm/node-lifecycle.ts'
import { findTerminatingClaimLosses, podDataLosses } from '../../../kube/manifest/losses.ts'
import { ownerLabelOf, ownerOf } from '../../../kube/manifest/ownership.ts'
import { controllerOf } from '../../../kube/nodes/data.ts'
import { expectPresent } from '../../../kube/nodes/target.ts'
import { findPowerCutLosses, unsyncedWrites } from './power-cut.ts'

/** Lists the data at risk if pods are replaced: all pods, or only those of these manifest folders. */
export async function findPodData(run: Run, folders?: readonly string[]): Promise<readonly HostLoss[]> {
  const { reader } = expectPresent(await run.hosts.api(cluster), 'The cluster')
  const [workloads, pods] = await Promise.all([
    listWorkloads(reader),
    reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }),
  ])
  const barePods = pods.filter(pod => !controllerOf(pod) && isEvictable(pod)) as readonly KubeObject[] as AnyObject[]
  const users = [...workloads, ...barePods].filter(
    user => folders?.some(folder => ownerOf(run.lab.name, folder) === ownerLabelOf(user)) ?? true,
  )
  return [...users.flatMap(user => podDataLosses(user)), ...(await findTerminatingClaimLosses(reader, users))].map(
    loss => ({ ...loss, detail: 'if its pod is replaced', risk: 'possible' }),
  )
}

/** Ends a question that is asked before the lab is read, so that its answer also covers what `findPodData` finds. */
export const podDataWarning = 'Pods that are replaced lose the files in their emptyDir volumes.'

/** Throws unless the user accepts these disruptions. */
export async function confirmDisruptions(run: Run, warnings: readonly string[]): Promise<void> {
  await promptForLabName(run, [...warnings, podDataWarning].join('\n'), 'nothing was disturbed')
  run.gate.isConfirmed = true
}

/** A short timeout, so that a broken lab still stops quickly. */
const lookupLimitSeconds = 15

/** Asks once, for evictions and for a power cut. A protected lab refuses only the latter. */
export const askToStopNodes = ({ cutsPower = false }: { readonly cutsPower?: boolean } = {}): Step =>
  defineStep({
    title: 'Ask before pods with data are evicted',
    async perform(run: Run): Promise<void> {
      if (!(cutsPower ? run.provider.cutPower : run.provider.stop)) return
      const running = (group: string): readonly string[] =>
        (run.lab.groups.get(group) ?? []).filter(host => run.hosts.found.get(host)?.is === 'running')
      const stopping = (group: string): readonly string[] => running(group).filter(host => run.hosts.takesPart(host))
      // A control plane that keeps running evicts the pods of a stopped node.
      const evicted = running(controlPlaneGroup).some(host => !run.hosts.takesPart(host)) ? stopping('cluster') : []
      const cut = cutsPower ? stopping('all') : []
      if (evicted.length + cut.length === 0) return

      const nodes = evicted.join(', ')
      const [evictions, writes] = await Promise.all([
        lookUp(run, evicted, findLossesOfNodes, () => {
          run.ending.remind(`The cluster did not answer. If it runs, it evicts the pods of ${nodes} in a few minutes.`)
          return []
        }),
        lookUp(run, cut, findPowerCutLosses, () => cut.map(unsyncedWrites)),
      ])
      await run.gate.consent([...writes, ...evictions.map(loss => ({ ...loss, risk: 'possible' as const }))], {
        ...(evictions.length > 0 && { reason: `After a few minutes, the cluster evicts the pods of ${nodes}.` }),
        next: `To keep them, stop ${evictions.length > 0 ? 'the whole lab' : 'the hosts'}${cutsPower ? ' without --cut-power' : ''}.`,
        ignoresProtection: writes.length === 0,
      })
      // The prompt may have run a backup, which takes the lease. Release it before the hosts stop.
      await run.lease?.release()
    },
  })

async function lookUp(
  run: Run,
  hosts: readonly string[],
  findLosses: (run: Run, hosts: readonly string[]) => Promise<readonly HostLoss[]>,
  withoutAnswer: () => readonly HostLoss[],
): Promise<readonly HostLoss[]> {
  if (hosts.length === 0) return []
  const limit = withTimeout(run.signal, lookupLimitSeconds * 1000)
  return unlessAborted(limit, findLosses(run, hosts), () => undefined).catch(() => {
    run.signal.throwIfAborted()
    return withoutAnswer()
  })
}

async function findLossesOfNodes(run: Run, nodes: readonly string[]): Promise<readonly HostLoss[]> {
  const api = await run.hosts.api(cluster)
  return api.is === 'absent' ? [] : findDrainLosses(expectPresent(api, 'The cluster').reader, nodes)
}
