import { usageError } from '../../../engine/errors.ts'
import { inOrder, play } from '../../../engine/play/plays/play.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { promptForLabName } from '../../../engine/play/steps/confirm.ts'
import type { HostLoss } from '../../../engine/report/events.ts'
import { formatNameRanges } from '../../../engine/report/text.ts'
import { etcdGroup, hasExternalEtcd } from '../../../kube/control-plane/etcd.ts'
import { assertNotForeignNode } from '../../../kube/kubeadm/wipe.ts'
import { nodeAbsent, softwareAbsent } from '../../../roles/uninstall/role.ts'
import { listUserFileLosses } from '../../state/losses.ts'
import { refuseForeignEtcd } from '../cluster/survey.ts'
import { findEtcdLosses, tryReadOn } from '../storage/host-data.ts'

/** Asks for confirmation, then removes what `up` has installed from hosts that existed before the lab. */
export function uninstall(): Step {
  const remove = inOrder(
    // All nodes unmount the export before its server is removed.
    play('Remove the cluster', { on: 'cluster', roles: [nodeAbsent] }),
    play('Uninstall', { on: 'all', roles: [softwareAbsent] }),
  )
  return defineStep({
    title: 'Uninstall the lab',
    // This step declares no groups, so that `down` accepts any inventory's groups.
    plays: remove.plays ?? [],
    async perform(run: Run): Promise<void> {
      if (!run.provider.hostsStay)
        throw usageError({
          message: `--uninstall is for existing hosts, and those of the provider ${run.provider.name} belong to the lab`,
          next: 'Omit --uninstall: down removes these hosts.',
        })
      const adviseOn = (host: string): string =>
        run.lab.manualCluster
          ? `To give up your cluster, run kubeadm reset on ${host} first. On a control plane, that deletes etcd with every object.`
          : `Exclude this host: --limit 'all,!${host}'.`
      const checkNode = (host: string) => assertNotForeignNode(run.reach(), host, adviseOn(host))
      await Promise.all(run.hosts.inGroup('cluster').map(checkNode))
      await refuseForeignEtcd(run)
      const reason = `This removes Kubernetes with all its objects from ${run.hosts.inGroup('all').join(', ')}. Exported data and volumes stay.`
      const losses = await findLosses(run)
      if (losses.length > 0) await run.gate.consent(losses, { reason, byName: true })
      else await promptForLabName(run, reason, 'nothing was removed')
      if (hasExternalEtcd(run.reach())) await play('Remove etcd', { on: etcdGroup, roles: [nodeAbsent] }).perform(run)
      await remove.perform(run)
      const hosts = formatNameRanges(run.hosts.inGroup('all'))
      const hasChanged = [...run.results.counts.values()].some(({ changed, unknown }) => changed + unknown > 0)
      run.ending.conclude(
        hasChanged
          ? `Kubernetes ${run.options.check ? 'would be' : 'is'} removed from ${hosts}; exported data and volumes stay`
          : `Kubernetes is not installed on ${hosts}`,
      )
    },
  })
}

const remainsScript = 'find /etc/kubernetes /var/lib/etcd /var/lib/containerd -type f -print -quit 2>/dev/null || :'

/** A host that does not answer counts as installed. */
async function findLosses(run: Run): Promise<readonly HostLoss[]> {
  const hosts = [...new Set([...run.hosts.inGroup('cluster'), ...run.hosts.inGroup(etcdGroup)])]
  const remains = await Promise.all(hosts.map(host => tryReadOn(run, host, remainsScript)))
  const installed = hosts.filter((_, index) => remains[index] !== '')
  return [
    ...installed.map((host): HostLoss => ({ host, what: 'its containers, images and cluster keys', consent: 'yes' })),
    ...(await findEtcdLosses(run, installed)),
    ...(run.hosts.isPartial ? [] : listUserFileLosses(run)),
  ]
}
