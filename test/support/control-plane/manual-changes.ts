/** A change by hand to something that kubeadm wrote, and the attribute by which `drift` must name it. */
export interface ManualChange {
  readonly host: string
  readonly script: string
  readonly named: string
}

const manifests = '/etc/kubernetes/manifests'
const kubectl = 'kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace kube-system'
const change = (host: string, named: string, script: string): ManualChange => ({ host, script, named })
const edit = (object: string, expression: string): string =>
  `${kubectl} get ${object} --output yaml | sed '${expression}' | ${kubectl} replace --filename -`

/** The API keeps working after these. */
export const ofObjectsAndWorkers: readonly ManualChange[] = [
  change('cp', 'kubeadm-config networking.podSubnet', edit('configmap kubeadm-config', 's,10.244.0.0/16,10.9.0.0/16,')),
  change('cp', 'kubelet-config rotateCertificates', edit('configmap kubelet-config', '/rotateCertificates/d')),
  change(
    'cp',
    'kube-proxy config.conf iptables.masqueradeAll',
    edit('configmap kube-proxy', 's/masqueradeAll: false/masqueradeAll: true/'),
  ),
  change('cp', 'coredns Corefile', edit('configmap coredns', 's/ttl 30/ttl 5/')),
  change(
    'cp',
    'cluster-info server',
    edit('--namespace kube-public configmap cluster-info', 's/:6443/:6445/').replace(
      /--namespace kube-system replace/,
      'replace',
    ),
  ),
  change(
    'cp',
    'DaemonSet kube-proxy --v',
    // Otherwise the rollout may end between `--check` and `up`.
    `${edit('daemonset kube-proxy', 's/^\\( *\\)- --hostname-override.*/&\\n\\1- --v=4/')}
${kubectl} rollout status daemonset/kube-proxy --timeout 100s`,
  ),
  change(
    'worker1',
    'config.yaml authentication.anonymous.enabled',
    "sed -i '/anonymous:/{n;s/false/true/}' /var/lib/kubelet/config.yaml",
  ),
  change(
    'worker1',
    'kubeadm-flags.env --max-pods',
    `sed -i 's/--node-ip/--max-pods=3 &/' /var/lib/kubelet/kubeadm-flags.env`,
  ),
  change('worker1', 'kubelet.conf server', "sed -i 's/:6443/:6445/' /etc/kubernetes/kubelet.conf"),
  change('worker1', 'pki/kubelet-client-current.pem', 'rm /var/lib/kubelet/pki/kubelet-client-current.pem'),
]

/** These take the control plane down. */
export const ofControlPlane: readonly ManualChange[] = [
  change('cp', 'kube-scheduler', `rm ${manifests}/kube-scheduler.yaml`),
  change('cp', 'manifests/old.yaml', `cp ${manifests}/kube-controller-manager.yaml ${manifests}/old.yaml`),
  change(
    'cp',
    'kube-controller-manager spec.containers[kube-controller-manager].image',
    `sed -i 's/\\(image: .*\\)/\\1-typo/' ${manifests}/kube-controller-manager.yaml`,
  ),
  change(
    'cp',
    'kube-apiserver --authorization-mode',
    `sed -i 's/Node,RBAC/AlwaysAllow/' ${manifests}/kube-apiserver.yaml`,
  ),
  change(
    'cp',
    'kube-apiserver --etcd-server',
    `sed -i 's/--etcd-servers/--etcd-server/' ${manifests}/kube-apiserver.yaml`,
  ),
  change('cp', 'etcd', `echo '  - [' >>${manifests}/etcd.yaml`),
  change('cp', 'pki/apiserver-kubelet-client.key', 'rm /etc/kubernetes/pki/apiserver-kubelet-client.key'),
  change('cp', 'pki/front-proxy-client.crt issuer', 'cd /etc/kubernetes/pki; cp apiserver.crt front-proxy-client.crt'),
  change('cp', 'scheduler.conf', 'rm /etc/kubernetes/scheduler.conf'),
  change('cp', 'controller-manager.conf server', "sed -i 's/:6443/:6445/' /etc/kubernetes/controller-manager.conf"),
  change('cp', 'pki/ca.key mode', 'chmod 644 /etc/kubernetes/pki/ca.key'),
  change(
    'cp',
    'config.yaml readOnlyPort',
    "sed -i '/readOnlyPort/d; $a readOnlyPort: 10255' /var/lib/kubelet/config.yaml",
  ),
]
