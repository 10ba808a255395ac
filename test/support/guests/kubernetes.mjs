// The part of `up` that installs Kubernetes, crictl and containerd, without a cluster.
import { containerdPackages } from '../../../kube/upstream-containerd.ts'
import { versions } from '../../../kube/versions.ts'
import { supply } from '../../../lab/steps/sources/supply.ts'
import { needUpstream } from '../../../lab/steps/sources/upstream.ts'
import { playbook } from '../../../playbooks/lib/playbook.mjs'
import { orReleased } from '../../../roles/kubernetes/role.ts'

await playbook(
  'kubernetes',
  { summary: 'Installs kubeadm, kubelet, kubectl, crictl and containerd.' },
  ({ defineRole, hosts, play, resources, roles }) => {
    // The rest of the roles node-tools and containerd needs a running containerd.
    const packages = defineRole({
      name: 'packages',
      summary: 'Installs crictl and containerd.',
      vars: {},
      resources: (_, view) => [
        orReleased(view, resources.aptPackages(['cri-tools']), () => versions.crictl.version),
        containerdPackages(view),
      ],
    })
    return [
      needUpstream(),
      hosts(),
      supply(),
      play('Prepare the cluster nodes', { on: 'cluster', roles: [roles.kubernetes, packages] }),
    ]
  },
)
