// The reverse of the lab's roles, for hosts that outlive the lab.

import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { aptRepositoryAbsent } from '../../engine/resources/apt-repository.ts'
import { command } from '../../engine/resources/command.ts'
import { directoryAbsent } from '../../engine/resources/directory-absent.ts'
import { fileAbsent } from '../../engine/resources/file.ts'
import { hostsEntriesAbsent } from '../../engine/resources/hostname.ts'
import { kernelModulesAbsent } from '../../engine/resources/kernel-modules.ts'
import { nfsExportAbsent } from '../../engine/resources/nfs-export.ts'
import { sysctlAbsent } from '../../engine/resources/sysctl.ts'
import { systemdUnitAbsent } from '../../engine/resources/unit.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { scheduledSnapshotFolder } from '../../kube/backup/snapshot.ts'
import { externalEtcdHostsOf } from '../../kube/control-plane/etcd.ts'
import { nodePaths } from '../../kube/kubeadm/config.ts'
import { wipeNodeScript } from '../../kube/kubeadm/wipe.ts'
import { fileSet } from '../base/file-set.ts'
import { withOriginalsRestored } from '../base/originals.ts'
import { baseFiles } from '../base/role.ts'
import { upstreamAccess } from '../base/upstream-access.ts'
import { reloadGuard } from '../containerd/loaded-names.ts'
import { registryFiles as certsFiles } from '../containerd/registries.ts'
import { containerdFiles } from '../containerd/role.ts'
import { snapshotTimerAbsent } from '../etcd-snapshots/role.ts'
import { cleanupRulesFile, kubernetesFiles } from '../kubernetes/role.ts'
import { loadBalancer } from '../load-balancer/role.ts'
import { nameServer } from '../name-server/role.ts'
import { claimsFolderIn } from '../nfs-server/claims-export.ts'
import { exportsWithdrawn, recordedExportsScript } from '../nfs-server/export-record.ts'
import { nfsServer } from '../nfs-server/role.ts'
import { registryFiles, registrySettings } from '../registry/role.ts'
import { serviceNetworkAbsent } from '../service-network/role.ts'
import { packagesRemoved } from './packages.ts'

const { manifests, etcdMember } = nodePaths()
const treeAbsent = (path: string): AnyResource => directoryAbsent(path, { recursive: true })

/** Removes the chains of the kubelet, kube-proxy, Flannel and the CNI plugins, and the rules that jump to them. */
const removeFirewallRulesScript = String.raw`
for iptables in iptables ip6tables; do
  command -v $iptables-save >/dev/null || continue
  $iptables-save | awk '
    /^\*/ { print; chains = "" }
    /^:(KUBE|FLANNEL|CNI)-/ { print "-F " substr($1, 2); chains = chains "-X " substr($1, 2) "\n" }
    /^-A / && $2 !~ /^(KUBE|FLANNEL|CNI)-/ && / -j (KUBE|FLANNEL|CNI)-/ { sub(/^-A/, "-D"); print }
    /^COMMIT/ { print chains $0 }' | $iptables-restore --noflush
done
for table in 'ip kube-proxy' 'ip6 kube-proxy' 'ip flannel-ipv4'; do nft delete table $table 2>/dev/null || :; done`

export const nodeAbsent = defineRole({
  name: 'no-node',
  summary: "Ends a node's pods, and removes its keys, images and etcd's data.",
  vars: {},
  resources: () => [
    command({
      id: 'remove the node',
      reason: 'kubeadm leaves files, network links and packet filter rules',
      done: '[ ! -e /etc/kubernetes ]',
      timeoutSeconds: 600,
      run: sh`data=; if [ -e ${manifests}/etcd.yaml ]; then data=${etcdMember}; fi
${raw(wipeNodeScript)}
${raw(removeFirewallRulesScript)}
ctr --namespace k8s.io images list --quiet 2>/dev/null | xargs -r ctr --namespace k8s.io images delete >/dev/null
rm -rf --one-file-system $data /var/log/pods /var/log/containers /opt/cni/bin/flannel /etc/kubernetes
rmdir /var/lib/etcd /var/lib/kubelet /etc/cni/net.d /etc/cni 2>/dev/null || :`,
    }),
  ],
})

export const softwareAbsent = defineRole({
  name: 'no-software',
  summary: "Removes the lab's services, packages and settings. Exported data and volumes stay.",
  vars: {},
  resources(_, view) {
    const isNode = view.groups.includes('cluster') || externalEtcdHostsOf(view.lab).includes(view.host)
    const isStorage = view.groups.includes('storage')
    const packages = {
      always: isNode ? ['kubeadm', 'kubelet', 'kubectl', 'kubernetes-cni'] : [],
      ifOurs: [
        ...['buildah', 'netavark', 'haproxy'],
        ...(isNode ? ['containerd.io', 'nfs-common', 'open-iscsi'] : []),
        ...(isStorage ? ['nfs-kernel-server', 'docker-registry', 'dnsmasq-base'] : []),
      ],
      inUse: inUseScript(view),
    }
    return [
      isNode && [systemdUnitAbsent('api-proxy'), snapshotTimerAbsent, ...serviceNetworkAbsent()],
      // Any host may have been the storage host.
      exportsWithdrawn(isStorage ? [view.varsOf(nfsServer).path] : []),
      isStorage && storageServicesAbsent(view),
      withOriginalsRestored(registryFiles, registryAbsent()),
      fileSet('registries', [], reloadGuard),
      fileSet('drop-ins', []),
      upstreamAccess([]),
      packagesRemoved(packages, staying =>
        isNode ? [withOriginalsRestored(containerdFiles, containerdAbsent(staying))] : [],
      ),
      isNode && [
        withOriginalsRestored(kubernetesFiles, [aptRepositoryAbsent('kubernetes'), fileAbsent(cleanupRulesFile)]),
        treeAbsent('/etc/api-proxy'),
      ],
      isStorage && loadBalancer.resources({ installed: false }, view),
      treeAbsent(builderFolder),
      withOriginalsRestored(baseFiles, [...(isNode ? kernelSettingsAbsent() : []), ...hostsEntriesAbsent(view.host)]),
    ]
  },
})

const builderFolder = '/var/lib/andamio/builder'

const inUseScript = (view: RoleView): string => sh`
recorded=$({ ${raw(recordedExportsScript)}; } | awk '{ print $2; print $2 claims }' claims=${claimsFolderIn('')})
grep -hs '^[[:space:]]*[^#[:space:]]' /etc/exports /etc/exports.d/*.exports | cut -d ' ' -f 1 |
  grep -qvxF -e "$recorded" -e ${view.varsOf(nfsServer).path} -e ${claimsFolderIn(view.varsOf(nfsServer).path)} -e ${scheduledSnapshotFolder} && echo nfs-kernel-server
grep -qsE '^[^#].*[[:space:]]nfs4?[[:space:]]' /etc/fstab && echo nfs-common
[ -e /etc/haproxy/lab ] || [ -e /etc/api-proxy ] || echo haproxy
[ -e ${builderFolder} ] || printf '%s\n' buildah netavark`

const storageServicesAbsent = (view: RoleView): readonly AnyResource[] => [
  nfsExportAbsent(scheduledSnapshotFolder),
  fileAbsent('/etc/nfs.conf.d/andamio.conf'),
  ...nameServer.resources({ installed: false }, view),
]

const registryAbsent = (): readonly AnyResource[] => [
  systemdUnitAbsent('docker-registry'),
  ...registrySettings.map(fileAbsent),
  systemdUnitAbsent('docker-registry-pull'),
]

/** Docker uses containerd too, from the same repository. */
const containerdAbsent = (staying: readonly string[]): readonly AnyResource[] =>
  staying.some(name => name === 'containerd.io' || name === 'containerd')
    ? certsFiles.map(fileAbsent)
    : [aptRepositoryAbsent('docker'), treeAbsent('/etc/containerd'), treeAbsent('/var/lib/containerd')]

const kernelSettingsAbsent = (): readonly AnyResource[] => [
  command({
    id: 'allow swap from the next boot on',
    reason: 'swap.target has no file of its own',
    done: '! { [ -e /etc/sysctl.d/90-kubernetes.conf ] && [ /etc/systemd/system/swap.target -ef /dev/null ]; }',
    run: 'systemctl unmask swap.target',
  }),
  kernelModulesAbsent('kubernetes'),
  sysctlAbsent('90-kubernetes'),
]
