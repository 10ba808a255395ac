import { defineRole } from '../../engine/play/role.ts'
import { aptHold, aptPackages } from '../../engine/resources/apt-packages.ts'
import { aptRepository } from '../../engine/resources/apt-repository.ts'
import { file } from '../../engine/resources/file.ts'
import { systemdUnit } from '../../engine/resources/unit.ts'
import { podNetworkAtBoot } from '../../kube/nodes/pod-network.ts'
import { packageOf, sourceOf } from '../../kube/source.ts'
import { minorOf, versions } from '../../kube/versions.ts'

const version = versions.kubernetes.version
const programs = ['kubeadm', 'kubelet', 'kubectl']

export const kubernetes = defineRole({
  name: 'kubernetes',
  summary: `Installs kubeadm, kubelet and kubectl ${minorOf(version)} and keeps upgrades from touching them.`,
  vars: {},
  sources: (_, view) => {
    const origin = sourceOf(view).map(source => source.kubernetes)
    return [
      aptRepository({
        name: 'kubernetes',
        // Each minor version has its own repository, so packages cannot leave their minor version by an upgrade.
        uri: origin.map(({ url }) => `${url}/core:/stable:/v${minorOf(version)}/deb/`),
        suite: '/',
        key: { content: origin.map(({ key }) => key), fingerprint: origin.map(({ fingerprint }) => fingerprint) },
      }),
    ]
  },
  resources: (_, view) => [
    aptPackages([
      ...programs.map(name => packageOf(view, 'kubernetes', name)),
      packageOf(view, 'cniPlugins', 'kubernetes-cni'),
    ]),
    aptHold([...programs, 'kubernetes-cni']),
    file({ path: '/etc/tmpfiles.d/pod-network.conf', content: podNetworkAtBoot }),
    // Enabled only: kubeadm starts it, and without kubeadm's configuration it would restart in a loop.
    systemdUnit({ name: 'kubelet', enabled: true }),
  ],
})
