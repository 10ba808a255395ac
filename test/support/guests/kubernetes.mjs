// The part of `up` that installs Kubernetes and crictl, without a cluster.
import { supply } from '../../../lab/steps/sources/supply.ts'
import { needUpstream } from '../../../lab/steps/sources/upstream.ts'
import { playbook } from '../../../playbooks/lib/playbook.mjs'
import { orReleased } from '../../../roles/kubernetes/role.ts'

await playbook(
  'kubernetes',
  { summary: 'Installs kubeadm, kubelet, kubectl and crictl.' },
  ({ defineRole, hosts, play, resources, roles }) => {
    // The rest of the role node-tools needs containerd.
    const crictl = defineRole({
      name: 'crictl',
      summary: 'Installs crictl.',
      vars: {},
      resources: (_, view) => [orReleased(view, resources.aptPackages(['cri-tools']), () => '1.36.0')],
    })
    return [
      needUpstream(),
      hosts(),
      supply(),
      play('Prepare the cluster nodes', { on: 'cluster', roles: [roles.kubernetes, crictl] }),
    ]
  },
)
