/** The pod CIDR. kubeadm gives each node a part of it, and Flannel must use the same CIDR. */
export const podSubnet = '10.244.0.0/16'
/** Each node gets a /24, the default of kube-controller-manager (`--node-cidr-mask-size-ipv4`). */
export const maxNodes = 256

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
