// How the changes of providers, the cluster and the lab read as actions. The engine words those of its catalogue.
import {
  always,
  any,
  appears,
  becomes,
  disappears,
  each,
  firstOf,
  named,
  runnable,
  thing,
  type Wordings,
  when,
} from '../../engine/report/actions.ts'

const host = runnable('the host')
const network = thing("the lab's network", 'subnet')

export const wordings: Wordings = {
  // Providers.
  'docker-host': host,
  'docker-image': thing('Docker image %s', 'image'),
  'docker-network': network,
  'ec2-image': always('set', "the hosts' image"),
  'ec2-instance': thing('the instance', 'instance'),
  'ec2-internet-gateway': thing('internet gateway %s', 'id'),
  'ec2-key-pair': thing('key pair %s', 'fingerprint'),
  'ec2-lab-id': thing("the lab's id", 'id'),
  'ec2-route': thing('route %s', 'gateway'),
  'ec2-rules': firstOf(
    each('open', appears, 'on %s:'),
    each('close', disappears, 'on %s:'),
    always('update', 'the ports of %s'),
  ),
  'ec2-running': runnable('the instance'),
  'ec2-security-group': thing('security group %s', 'id'),
  'ec2-shutdown-behavior': always('update', 'the instance'),
  'ec2-subnet': thing('subnet %s', 'id'),
  'ec2-vpc': thing('VPC %s', 'id'),
  'ec2-vpc-range': always('add', 'address range %s', any),
  'host-disk': firstOf(
    changes =>
      changes.some(({ after }) => typeof after === 'number') ? always('grow', 'the disk')(changes) : undefined,
    thing('the disk', 'content', 'bytes'),
  ),
  'host-key': thing('the SSH host key', 'fingerprint', 'known'),
  'lab-network': network,
  // Its disk is a resource of its own, and a revert ends only the process.
  'local-host': firstOf(when({ 'power off': becomes('running', null) }, 'the host'), host),
  'login-key': thing("the lab's SSH key", 'fingerprint'),
  'machine-setting': always('set', '%s of this machine'),
  'multipass-instance': host,
  'own-host-key': always('set', 'a new SSH host key', any),
  'vagrant-box': always('build', 'box %s'),
  'vagrant-file': thing('Vagrant file %s', 'content'),
  'vagrant-machine': host,
  'vagrant-network': network,

  // Existing hosts.
  originals: changes =>
    always(
      changes.some(({ after }) => after === 'restored') ? 'restore' : 'save',
      "the host's own files of %s",
    )(changes),

  // The cluster.
  'addon-objects': always('restore', '%s'),
  'addons-upgrade': always('upgrade', '%s'),
  'cluster-settings': always('update', "the cluster's settings"),
  'control-plane-upgrade': always('upgrade', 'the control plane'),
  'dns-spread': always('configure', '%s to run on several nodes', any),
  'etcd-member': firstOf(when({ add: named('member') }, 'etcd member %s'), always('update', 'etcd member %s')),
  'etcd-members': each('remove', disappears, 'etcd member'),
  'etcd-upgrade': always('upgrade', 'etcd'),
  'etcd-writable': always('repair', 'etcd'),
  image: always('push', 'image %s'),
  'images-pulled': each('pull', any),
  'kubeadm-addon': changes =>
    always(changes.every(named('ready')) ? 'wait for' : 'restore', '%s', named('ready'))(changes),
  'kubeadm-init': firstOf(when({ run: named('control plane') }, 'kubeadm init'), always('repair', 'the control plane')),
  'kubeadm-join': firstOf(
    when({ run: change => named('node')(change) && appears(change) }, 'kubeadm join'),
    always('repair', 'node %s'),
  ),
  'kubeadm-reset': always('run', 'kubeadm reset'),
  'kubelet-settings': always('configure', 'the kubelet'),
  'built-names': always('update', 'the names of built images %s'),
  'loaded-images': always('update', 'the loaded images %s'),
  'manifests-pruned': always('prune', 'the objects that have left the manifests'),
  manifest: firstOf(
    when({ create: change => named('object')(change) && appears(change) }, '%s'),
    always('update', '%s'),
  ),
  'manifest-ready': each('wait for', any),
  'node-labels': always('update', 'the labels and taints of %s'),
  'node-network': always('repair', 'the pod network'),
  'node-reported': always('wait for', 'the status of node %s', any),
  'node-upgrade': always('upgrade', 'node %s'),
  'nodes-ready': each('wait for', any, 'node'),
  'only-nodes': each('remove', disappears, 'node'),
  'pods-deleted': each('delete', any, 'pod'),
  'pods-ready': always('wait for', '%s', any),
  'secrets-encryption': always('update', 'the encryption of Secrets'),
  'published-image': always('push', 'image %s'),
  'servers-ended': each('stop', any),
  'standalone-kubelet': always('configure', 'the kubelet'),
  'static-pods': always('update', 'the static pods'),
  'storage-address': always('update', '%s'),
  'synced-files': always('restore', "the image's files in the containers of %s"),
  'volume-replaced': always('update', '%s'),
  webhooks: always('update', 'webhooks'),

  // The lab on this machine.
  backup: always('save', '%s'),
  checkpoint: changes =>
    always(
      changes.every(disappears) ? 'delete' : changes.every(appears) ? 'save' : 'revert to',
      'checkpoint %s',
    )(changes),
  credentials: always('issue', 'credentials'),
  kubeconfig: always('update', 'the kubeconfig'),
  'kubeconfig-context': firstOf(
    when({ remove: ({ after }) => after === null || after === 'absent' }, 'kubectl context %s'),
    always('update', 'kubectl context %s', any),
  ),
  mirror: changes => always('prepare', 'the %s', () => changes.length > 3)(changes),
  'mirror-server': when(
    { start: ({ after }) => after === 'running', stop: ({ after }) => after === 'stopped' },
    'the server of %s',
  ),
  protection: when({ enable: becomes('protect', true), disable: becomes('protect', false) }, "the lab's protection"),
  restore: always('restore', '%s'),
}
