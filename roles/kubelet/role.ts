import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import type { Json } from '../../engine/report/events.ts'
import { type AnyResource, absent, type Ref } from '../../engine/resource/resource.ts'
import { apiPort, apiServerOf, controlPlaneGroup } from '../../kube/api/cluster.ts'
import { kubeletSettings } from '../../kube/control-plane/kubelet.ts'
import { surveyOf } from '../../kube/control-plane/survey.ts'
import type { DesiredSettings } from '../../kube/kubeadm/config.ts'
import { controlPlaneTaint, nodeLabelsAndTaints, parseLabelsAndTaints } from '../../kube/nodes/labels.ts'
import { podNetworkOf } from '../../kube/nodes/pod-network.ts'
import { serviceSubnetOf } from '../../kube/nodes/service-subnet.ts'
import { pinnedVersion, versionOf } from '../../kube/source.ts'
import { installedVersion } from '../../kube/upgrade/plan.ts'

export const kubelet = defineRole({
  name: 'kubelet',
  summary: "Keeps a node's kubelet configured as the inventory says, with valid certificates.",
  vars: {
    /** Fields of the KubeletConfiguration: `maxPods: 50`. */
    config: {} as { readonly [field: string]: Json },
    labels: {} as { readonly [key: string]: Json },
    /** As for `kubectl taint`: `gpu=yes:NoSchedule`. */
    taints: [] as readonly string[],
  },
  resources: ({ labels, taints }, view): readonly AnyResource[] => {
    // Reports a mistake before any host is created.
    parseLabelsAndTaints(labels, taints)
    // The role control-plane configures the kubelet of its hosts, even if they are workers too.
    return view.groups.includes(controlPlaneGroup) ? [] : kubeletResources(view)
  },
})

/** `version` is that of the kubelet's package. */
export function kubeletResources(
  view: RoleView,
  version = installedVersion(view, view.host, 'kubelet'),
): readonly AnyResource[] {
  const { host, groups, lab } = view
  const { members, ca, managesSettings } = surveyOf(view)
  if (!managesSettings) return []
  const isControlPlane = groups.includes(controlPlaneGroup)
  return [
    kubeletSettings({
      settings: nodeSettingsOf(view, version),
      server: isControlPlane ? lab.addressOf(host).map(address => `${address}:${apiPort}`) : apiServerOf(lab),
      ca: isControlPlane && !members.includes(host) ? absent : ca,
      signer: isControlPlane ? host : members[0],
      isControlPlane,
    }),
  ]
}

/** An existing cluster keeps its version, even if upstream has a newer patch release. */
export const nodeSettingsOf = (view: RoleView, version: string | undefined): DesiredSettings => ({
  lab: view.lab.name,
  host: view.host,
  address: view.lab.addressOf(view.host),
  podSubnet: podNetworkOf(view).subnet,
  serviceSubnet: serviceSubnetOf(view),
  kubernetesVersion: version ?? pinnedVersion(view) ?? surveyOf(view).version ?? versionOf(view, 'kubernetes'),
  kubelet: view.varsOf(kubelet).config,
})

/** Applied after kubeadm init or join. A control plane that is also a worker loses kubeadm's taint. */
export function labelsAndTaintsOf(view: RoleView, join: Ref): AnyResource {
  const { labels, taints } = view.varsOf(kubelet)
  const takesPods = view.groups.includes(controlPlaneGroup) && view.groups.includes('workers')
  return nodeLabelsAndTaints(
    view.host,
    { ...(takesPods && { [controlPlaneTaint]: null }), ...parseLabelsAndTaints(labels, taints) },
    join,
  )
}
