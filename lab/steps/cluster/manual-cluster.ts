// A lab with `manualCluster: true`: `up` prepares the hosts, and the cluster on them is the user's work.

import { AndamioError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { adviseUp } from '../../../engine/play/context.ts'
import type { play } from '../../../engine/play/plays/play.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { askToSpend, offerSetup } from '../../../engine/play/steps/confirm.ts'
import { hosts, removeRetired, retiredHosts } from '../../../engine/play/steps/hosts.ts'
import { controlPlaneGroup, pickControlPlane } from '../../../kube/api/cluster.ts'
import { nodeTools } from '../../../roles/node-tools/role.ts'
import { resumeForward } from '../../daemons/background-forward.ts'
import type { OwnRoles } from '../../inventory/own-roles.ts'
import type * as roles from '../../inventory/roles.ts'
import { updateTerminals } from '../access/terminals.ts'
import { storeProtection } from '../hosts/protect.ts'
import { confirmRetirement } from '../hosts/retire.ts'
import { needNoRestore } from '../hosts/state-folder.ts'
import { installTools } from '../hosts/tools.ts'
import { mirror } from '../sources/mirror.ts'
import { supply } from '../sources/supply.ts'
import { needUpstream } from '../sources/upstream.ts'
import { adviseServiceSubnet } from './service-subnet.ts'

interface Words {
  readonly play: typeof play
  readonly roles: typeof roles
}

/** None of these steps needs the API, which may be down on purpose. */
export const prepareForKubeadm = (ownRoles: OwnRoles, { play, roles }: Words): readonly Step[] => [
  storeProtection(),
  needNoRestore(),
  askToRemoveHosts(),
  askToSpend(),
  offerSetup(),
  needUpstream(),
  mirror(),
  hosts(),
  play('Prepare every host', { on: 'all', roles: [roles.base] }),
  adviseServiceSubnet(),
  supply(),
  ...ownRoles.plays('Apply your roles before the cluster', 'before-cluster'),
  play('Prepare the cluster nodes', {
    on: 'cluster',
    roles: [roles.containerd, roles.kubernetes, roles.serviceNetwork, roles.nodeImages, nodeTools],
  }),
  ...ownRoles.plays('Apply your roles', 'after-cluster'),
  installTools(),
  removeUnlistedHosts(),
  resumeForward(),
  updateTerminals(),
]

const askToRemoveHosts = (): Step =>
  defineStep({
    title: 'Ask before what has left the inventory is removed',
    async perform(run: Run): Promise<void> {
      const leaving = retiredHosts(run)
      if (run.hosts.isPartial || leaving.length === 0) return
      const controlPlanes = run.reach().hostsOf(controlPlaneGroup)
      if (controlPlanes.every(host => run.hosts.found.get(host)?.is === 'absent'))
        throw new AndamioError({
          code: 'control-plane-left',
          message: `No host of the group control-plane exists, so your cluster may be on ${leaving.join(' or ')}`,
          cause: 'Removing that host would delete etcd.',
          next: `List it in the inventory again. To start without it: ${commandFor(run.lab, 'down')}`,
        })
      await confirmRetirement(run, leaving)
    },
  })

function removeUnlistedHosts(): Step {
  const title = 'Remove hosts that have left the inventory'
  return defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      if (!run.hosts.isPartial && retiredHosts(run).length > 0) await removeRetired(run, title)
    },
  })
}

/** Whether `up` has prepared all hosts of a manual cluster, so the rest is the user's job. */
export const isReadyForManualSetup = ({ lab, heldBy, hosts: { found } }: Run): boolean =>
  lab.manualCluster === true && !heldBy && lab.hosts.every(({ name }) => found.get(name)?.is === 'running')

/** The next step if the cluster is missing or does not work. `action` is passed to `adviseUp`. */
export const adviseOnCluster = (run: Run, action: string): string =>
  isReadyForManualSetup(run)
    ? `This lab leaves kubeadm and the cluster to you: ${commandFor(run.lab, 'ssh', pickControlPlane(run))}`
    : adviseUp(run, action)
