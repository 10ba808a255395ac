import { AndamioError } from '../../../engine/errors.ts'
import { defineStep, type Step, withPlay } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { cluster, controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { type Pod, refOf, showRef } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { countReady, isReady } from '../../../kube/api/readiness.ts'
import { isOwnedBy } from '../../../kube/manifest/diagnosis.ts'
import { commandOf } from './control-plane-health.ts'

const title = 'Wait for the controller manager'
const limitSeconds = 120
const workloadKinds = ['Deployment', 'ReplicaSet', 'StatefulSet', 'DaemonSet']

/**
 * After a boot, the controller manager may be back later than the kubelets. Until then, the status of each workload
 * counts the pods that were ready before the boot, and later plays would not wait for it. Changes nothing.
 */
export const awaitWorkloadStatus = (): Step =>
  defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      if (run.options.check || run.options.onlyRoles) return
      if (!run.hosts.inGroup(controlPlaneGroup).some(host => run.results.counts.get(host)?.changed)) return
      await withPlay(run, title, [cluster.name], async () => {
        const api = await run.hosts.apiWriter(cluster, cluster.name)
        const isCurrent = async (): Promise<true | string> => (await findStaleStatus(api)) ?? true
        await api.until('the status of the workloads to be current', limitSeconds, isCurrent).catch(error => {
          // A workload whose controller fails, e.g. on a ResourceQuota, must not keep `up` from applying its repair.
          if (!(error instanceof AndamioError) || error.failure.code !== 'wait-timeout') throw error
          run.ending.remind(
            `The workloads may not be ready: ${error.failure.cause}. For the cause: ${commandOf(run, 'status')}`,
          )
        })
      })
    },
  })

/** Describes a workload whose status reports more ready pods than it has; undefined if there is none. */
async function findStaleStatus(reader: ClusterReader): Promise<string | undefined> {
  const [pods, ...lists] = await Promise.all([
    reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }),
    ...workloadKinds.map(kind => reader.list({ apiVersion: 'apps/v1', kind })),
  ])
  const readyPods = pods.filter(isReady)
  const workloads = lists.flat().filter(({ metadata }) => metadata.deletionTimestamp === undefined)
  for (const workload of workloads) {
    const owners = [workload, ...workloads.filter(other => isOwnedBy(other, workload))]
    const ready = readyPods.filter(pod => owners.some(owner => isOwnedBy(pod, owner))).length
    if (countReady(workload) > ready)
      return `${showRef(refOf(workload))} counts ${countReady(workload)} ready, and has ${ready}`
  }
  return undefined
}
