import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import { type Eventual, known } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { aptHold, aptPackages } from '../../engine/resources/apt-packages.ts'
import { aptRepository } from '../../engine/resources/apt-repository.ts'
import { file } from '../../engine/resources/file.ts'
import { systemdUnit } from '../../engine/resources/unit.ts'
import { softwareOf } from '../../kube/lab-versions.ts'
import { cniCleanupRules } from '../../kube/nodes/pod-network.ts'
import {
  desiredVersion,
  kubernetesVars,
  packageOf,
  pinnedVersion,
  type Source,
  sourceOf,
  versionOf,
} from '../../kube/source.ts'
import { pinnedPackages, programs } from '../../kube/upgrade/packages.ts'
import { upgradeOf } from '../../kube/upgrade/plan.ts'
import { minorOf } from '../../kube/versions.ts'
import { originalsKept, type ReplacedFiles } from '../base/originals.ts'

export const cleanupRulesFile = '/etc/tmpfiles.d/pod-network.conf'

export const kubernetesFiles: ReplacedFiles = {
  role: kubernetesVars.name,
  paths: ['/etc/apt/sources.list.d/kubernetes.sources', '/etc/apt/keyrings/kubernetes.asc'],
  wasPlayed: `[ -e ${cleanupRulesFile} ]`,
}

export const kubernetes = defineRole({
  ...kubernetesVars,
  summary: 'Installs kubeadm, kubelet and kubectl, and holds their version.',
  sources: (_, view) => {
    const originals = originalsKept(view, kubernetesFiles)
    if (findReleaseInstaller(view)) return originals
    const origin = sourceOf(view).map(source => source.kubernetes)
    return [
      ...originals,
      aptRepository({
        name: 'kubernetes',
        // Each minor version has its own repository, so packages cannot leave their minor version by an upgrade.
        uri: origin.map(({ url }) => `${url}/core:/stable:/v${minorOf(desiredVersion(view))}/deb/`),
        suite: '/',
        key: { content: origin.map(({ key }) => key), fingerprint: origin.map(({ fingerprint }) => fingerprint) },
      }),
    ]
  },
  resources: (_, view) => [
    orReleased(view, packagesOf(view), name =>
      versionOf(view, name === 'kubernetes-cni' ? 'cniPlugins' : 'kubernetes'),
    ),
    aptHold([...programs, 'kubernetes-cni']),
    file({ path: cleanupRulesFile, content: cniCleanupRules }),
    // Enabled only: kubeadm starts it, and without kubeadm's configuration it would restart in a loop.
    systemdUnit({ name: 'kubelet', enabled: true }),
  ],
})

/** An upgrade needs the repository, which refuses an expired key. */
const findReleaseInstaller = (view: RoleView): Source['installReleased'] =>
  upgradeOf(view) ? undefined : sourceOf(view).value?.installReleased

/** Takes packages of pkgs.k8s.io from their makers' releases, while that repository cannot be used. */
export function orReleased(
  view: RoleView,
  packages: AnyResource,
  versionFor: (name: string) => Eventual<string>,
): AnyResource {
  const install = findReleaseInstaller(view)
  if (!install) return packages
  return {
    ...packages,
    apply(on, current) {
      const missing = packages.diff(current, { change: () => false }).map(({ attribute }) => attribute)
      return install(on, Object.fromEntries(missing.map(name => [name, String(known(versionFor(name)))])))
    },
  }
}

function packagesOf(view: RoleView): AnyResource {
  const plugins = packageOf(view, 'cniPlugins', 'kubernetes-cni')
  const { versions, createdWith } = softwareOf(view)
  // The disk image of an upgraded lab may still have its first version.
  const isUpgraded = view.lab.source === 'mirror' && versions.kubernetes !== createdWith.kubernetes
  const pinned = pinnedVersion(view) ?? (isUpgraded ? versions.kubernetes : undefined)
  if (pinned === undefined) return aptPackages([...programs.map(name => packageOf(view, 'kubernetes', name)), plugins])
  // During an upgrade, the upgrade play installs these packages, node by node.
  return upgradeOf(view)?.outdated[view.host] ? aptPackages([plugins]) : pinnedPackages(pinned, plugins)
}
