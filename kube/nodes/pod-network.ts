import type { Resolved, RoleView } from '../../engine/play/roles/role.ts'
import type { Cidr } from '../../engine/state/subnet.ts'
import { controlPlaneGroup } from '../api/cluster.ts'

export const defaultPodSubnet: Cidr = '10.244.0.0/16'

/** Name and variables of the role that connects the pods. */
export const flannelVars = {
  name: 'flannel',
  vars: {
    /** The pod CIDR. kubeadm gives each node a part of it, so it cannot change later. */
    subnet: defaultPodSubnet,
    /** `vxlan`, or `host-gw` if all nodes are on one layer 2 network. */
    backend: 'vxlan',
    /** MTU of new pods; 0 lets Flannel derive it from the node's interface. */
    mtu: 0,
  },
}

/** The inventory's settings, which all nodes share. */
export function podNetworkOf({ lab }: Pick<RoleView, 'lab'>): Resolved<typeof flannelVars.vars> {
  const [host] = [...lab.hostsOf(controlPlaneGroup), ...lab.hostsOf('all')]
  return host === undefined ? flannelVars.vars : lab.varsOf(host, flannelVars)
}

/** Each node gets a /24, the default of kube-controller-manager (`--node-cidr-mask-size-ipv4`). */
export const maxNodesIn = (subnet: Cidr): number => 2 ** (24 - Number(subnet.split('/')[1]))

/** For `grep -E`: the lines that name the pod CIDR in kubeadm's configuration and in the controller manager's manifest. */
export const podSubnetLine = '^ *(podSubnet: |- --cluster-cidr=)'

export const parsePodSubnet = (text: string): Cidr | undefined =>
  new RegExp(`${podSubnetLine}([\\d.]+/\\d+)`, 'm').exec(text)?.[2]

/**
 * Shell commands that remove what Flannel and the plugins leave on a former node, because `kubeadm reset` does not. A
 * node that joins again gets another pod CIDR, and no pod would start with the bridge of the old one.
 */
export const removePodNetworkScript = `for link in cni0 flannel.1; do
  if [ -e "/sys/class/net/$link" ]; then ip link delete "$link"; fi
done
rm -rf /run/flannel /var/lib/cni /etc/cni/net.d/10-flannel.conflist`

/**
 * Rules for systemd-tmpfiles. CNI plugins do not fsync, so a power failure leaves the state files of new pods empty.
 * Flannel then fails to remove the pod's old network, for ever, and the pod neither starts nor ends.
 */
export const cniCleanupRules = `# No pod's network survives a boot, so its records are removed.
r! /var/lib/cni/flannel/*
r! /var/lib/cni/results/flannel-*
r! /var/lib/cni/networks/flannel/[0-9]*
`

/** Namespace and label in Flannel's own manifests. */
export const flannelPods = { namespace: 'kube-flannel', selector: 'app=flannel' } as const
