import type { TestLab } from './lab.ts'

/**
 * Reverts single phases of a lab, so that they can be repeated without building it again. Uses an operator's programs,
 * and no code of the project.
 */

const kubectl = 'kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=100s'

/**
 * Reverts kubeadm on a node: packages, images and settings stay. `kubeadm reset` reports that it leaves the network's
 * files and links. Logs are removed, too, because the kubelet counts restarts by them.
 */
export const leaveCluster = `kubeadm reset --force >/dev/null 2>&1
rm -rf /etc/cni/net.d /var/lib/cni /run/flannel /var/lib/andamio /var/log/pods/* /var/log/containers/*
for link in cni0 flannel.1; do ip link delete "$link" 2>/dev/null || :; done
[ ! -e /etc/kubernetes/kubelet.conf ]`

/** A new control plane is another cluster, in which no worker may be a node of the old one: all of them leave. */
export async function newClusterWanted(lab: TestLab): Promise<void> {
  await lab.on('worker1', leaveCluster)
  await lab.on('cp', leaveCluster)
}

export async function notJoined(lab: TestLab, worker: string): Promise<void> {
  await lab.on(worker, leaveCluster)
  await lab.on('cp', `${kubectl} delete node ${worker}`)
}

/** Removes pushed images and their parts from the registry; images on nodes stay. */
export async function nothingPushed(lab: TestLab): Promise<void> {
  await lab.on('nfs', 'rm -rf /var/lib/docker-registry/docker')
}

/** Deletes the probe's objects. Its pods may take long to stop, so this waits in short requests. */
export async function nothingApplied(lab: TestLab): Promise<void> {
  const objects = 'namespace/probe persistentvolume/probe-volume'
  await lab.on('cp', `${kubectl} delete --wait=false --ignore-not-found ${objects}`)
  for (let look = 1; look <= 8; look++) {
    const left = await lab.on('cp', `${kubectl} wait --for=delete --timeout=60s ${objects} || echo left`)
    if (!left.includes('left')) return
  }
  throw new Error(`${objects} were not deleted within 8 minutes`)
}
