import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import { type AnyResource, absent, type WillChange } from '../../engine/resource/resource.ts'
import { apiServerOf, controlPlaneGroup } from '../../kube/api/cluster.ts'
import { type KubeadmJoin, kubeadmJoin } from '../../kube/kubeadm/join.ts'
import { nodeReported } from '../../kube/nodes/node-reported.ts'
import { flannelPods } from '../../kube/nodes/pod-network.ts'
import { podsReady } from '../../kube/nodes/pods-ready.ts'
import { ownAddressesOf } from '../../kube/source.ts'
import { kubelet, labelsAndTaintsOf } from '../kubelet/role.ts'

export const worker = defineRole({
  name: 'worker',
  summary: 'Runs kubeadm join, and waits until the node is ready.',
  needs: [controlPlaneGroup],
  vars: {},
  resources: (_, view) =>
    view.groups.includes(controlPlaneGroup) ? [] : joinResources(view, kubeadmJoin(joinOptionsOf(view))),
})

export const joinOptionsOf = (view: RoleView): KubeadmJoin => ({
  lab: view.lab.name,
  host: view.host,
  address: view.lab.addressOf(view.host),
  own: ownAddressesOf(view),
  apiServer: apiServerOf(view.lab),
  takeOver: view.asked.takeOver,
  kubelet: view.varsOf(kubelet).config,
})

/** The kubeadm join, followed by the readiness checks, labels and taints of the node. */
export function joinResources(
  view: RoleView,
  join: AnyResource,
  others: readonly AnyResource[] = [],
): readonly AnyResource[] {
  const { host } = view
  const pods = podsReady({ what: `flannel on ${host}`, ...flannelPods, node: host })
  // Until a control plane's node is replaced, the API shows the pods of the previous machine.
  const isReplaced = (will: WillChange): boolean => view.groups.includes(controlPlaneGroup) && will.change(join)
  const connected: typeof pods = {
    ...pods,
    diff: (current, will) => pods.diff(isReplaced(will) ? absent : current, will),
  }
  const alters = [...others, nodeReported(host), connected, labelsAndTaintsOf(view, join)]
  return [{ ...join, alters }, ...alters]
}
