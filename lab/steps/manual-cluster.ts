// A lab with `manualCluster: true`: `up` prepares the hosts, and the cluster on them is the user's work.
import { commandFor } from '../../engine/inventory/command-for.ts'
import { askToSpend } from '../../engine/play/confirm.ts'
import { hosts, removeRetired, retiredHosts } from '../../engine/play/hosts.ts'
import { play } from '../../engine/play/play.ts'
import type { Run } from '../../engine/play/run.ts'
import { byUp } from '../../engine/play/run-parts.ts'
import { defineStep, type Step } from '../../engine/play/step.ts'
import { pickControlPlane } from '../../kube/api/cluster.ts'
import { base } from '../../roles/base/role.ts'
import { containerd } from '../../roles/containerd/role.ts'
import { kubernetes } from '../../roles/kubernetes/role.ts'
import { nodeImages } from '../../roles/node-images/role.ts'
import { nodeTools } from '../../roles/node-tools/role.ts'
import { serviceNetwork } from '../../roles/service-network/role.ts'
import type { OwnRoles } from '../inventory/own-roles.ts'
import { mirror } from './mirror.ts'
import { storeProtection } from './protect.ts'
import { supply } from './supply.ts'
import { needUpstream } from './upstream.ts'

/** None of these steps asks the API, which may be down on purpose. */
export const prepareForKubeadm = (ownRoles: OwnRoles): readonly Step[] => [
  storeProtection(),
  askToSpend(),
  needUpstream(),
  mirror(),
  hosts(),
  play('Prepare every host', { on: 'all', roles: [base] }),
  supply(),
  ...ownRoles.plays('Apply your roles before the cluster', 'before-cluster'),
  play('Prepare the cluster nodes', {
    on: 'cluster',
    roles: [containerd, kubernetes, serviceNetwork, nodeImages, nodeTools],
  }),
  ...ownRoles.plays('Apply your roles', 'after-cluster'),
  removeUnlistedHosts(),
]

function removeUnlistedHosts(): Step {
  const title = 'Remove hosts that have left the inventory'
  return defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      if (!run.isPartial && retiredHosts(run).length > 0) await removeRetired(run, title)
    },
  })
}

/** Whether `up` has nothing more to give to the cluster. */
export const isUsersTurn = ({ lab, found, heldBy }: Run): boolean =>
  lab.manualCluster === true && !heldBy && lab.hosts.every(({ name }) => found.get(name)?.is === 'running')

/** The next step if the cluster is missing or does not work. `words` are those of `byUp`. */
export const adviseOnCluster = (run: Run, words: string): string =>
  isUsersTurn(run)
    ? `This lab leaves kubeadm and the cluster to you: ${commandFor(run.lab, 'ssh', pickControlPlane(run))}`
    : byUp(run, words)
