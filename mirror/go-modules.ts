import { basename } from 'node:path'
import { versions } from '../kube/versions.ts'
import { goStep } from './go-step.ts'
import { releaseOf } from './releases/catalog.ts'
import type { MirrorStep } from './step.ts'

/** Programs for packages and images. */
export function kubernetesProgramsOf(version: string): MirrorStep {
  const [major, minor] = version.split('.')
  const versionVariables = ['k8s.io/component-base/version', 'k8s.io/client-go/pkg/version'].flatMap(path => [
    `${path}.gitVersion=v${version}`,
    `${path}.gitMajor=${major}`,
    `${path}.gitMinor=${minor}`,
    `${path}.gitTreeState=clean`,
  ])
  return goStep({
    name: 'kubernetes',
    folder: `kubernetes-${version}`,
    release: releaseOf('kubernetes', version),
    summary: `Kubernetes ${version} from its Go module`,
    coldSeconds: 400,
    linkerVariables: versionVariables,
    programs: [
      'kubelet',
      'kubeadm',
      'kubectl',
      'kube-apiserver',
      'kube-controller-manager',
      'kube-scheduler',
      'kube-proxy',
    ].map(name => ({ name, package: `k8s.io/kubernetes/cmd/${name}` })),
  })
}

/** These versions of etcd are built in Kubernetes' module, so that gRPC and etcd's client are compiled already. */
const kubernetesOfEtcd: Readonly<Record<string, string>> = { '3.6.8': '1.36.8', '3.7.3': '1.38.0' }

export const etcdProgramsOf = (version: string, name: string = 'etcd'): MirrorStep =>
  goStep({
    name,
    release: releaseOf('etcd', version),
    summary: `etcd ${version} from its Go modules`,
    ...(kubernetesOfEtcd[version]
      ? { folder: `kubernetes-${kubernetesOfEtcd[version]}`, coldSeconds: 8 }
      : { folder: `etcd-${version}`, coldSeconds: 36 }),
    programs: [
      { name: 'etcd', package: 'go.etcd.io/etcd/server/v3' },
      { name: 'etcdctl', package: 'go.etcd.io/etcd/etcdctl/v3' },
      { name: 'etcdutl', package: 'go.etcd.io/etcd/etcdutl/v3' },
    ],
  })

export const corednsProgramOf = (version: string, name: string = 'coredns'): MirrorStep =>
  goStep({
    name,
    folder: version === versions.coredns.version ? 'coredns' : `coredns-${version}`,
    release: releaseOf('coredns', version),
    summary: `CoreDNS ${version} with the plugins of a cluster's DNS`,
    coldSeconds: 14,
    programs: [{ name: 'coredns', package: '.' }],
    sources: 'coredns',
  })

export const kubernetesPrograms = kubernetesProgramsOf(versions.kubernetes.version)
export const etcdPrograms = etcdProgramsOf(versions.etcd.version)
export const corednsProgram = corednsProgramOf(versions.coredns.version)

const containerd = 'github.com/containerd/containerd/v2'

export const containerdPrograms = goStep({
  name: 'containerd',
  release: releaseOf('containerd', versions.containerd.version),
  summary: `containerd ${versions.containerd.version} from its Go module`,
  coldSeconds: 52,
  programs: ['containerd', 'containerd-shim-runc-v2', 'ctr'].map(name => ({
    name,
    package: `${containerd}/cmd/${name}`,
  })),
  // The same revision string as in Docker's build.
  linkerVariables: [
    `${containerd}/version.Package=containerd.io`,
    `${containerd}/version.Version=v${versions.containerd.version}`,
  ],
  omitTags: ['no_devmapper', 'no_zfs', 'no_tracing', 'nri_no_wasm'],
})

export const runcProgram = goStep({
  name: 'runc',
  release: releaseOf('runc', versions.runc.version),
  summary: `runc ${versions.runc.version} from its Go module`,
  coldSeconds: 12,
  programs: [{ name: 'runc', package: 'github.com/opencontainers/runc' }],
  // Without seccomp (a C library) every pod fails: the kubelet's default profile needs it.
  cgo: { tags: ['seccomp', 'netgo', 'osusergo'], debianPackages: ['gcc', 'libc6-dev', 'libseccomp-dev', 'pkg-config'] },
})

const plugins = 'github.com/containernetworking/plugins/plugins'

export const cniPluginPrograms = goStep({
  name: 'cni-plugins',
  release: releaseOf('cniPlugins', versions.cniPlugins.version),
  summary: `CNI plugins ${versions.cniPlugins.version} from their Go module`,
  coldSeconds: 8,
  programs: [
    ...['main/bridge', 'main/loopback', 'main/ptp', 'main/host-device', 'main/ipvlan', 'main/macvlan'],
    ...['ipam/host-local', 'ipam/dhcp', 'ipam/static'],
    ...['meta/bandwidth', 'meta/firewall', 'meta/portmap', 'meta/sbr', 'meta/tuning', 'meta/vrf'],
  ].map(path => ({ name: basename(path), package: `${plugins}/${path}` })),
  linkerVariables: [
    `github.com/containernetworking/plugins/pkg/utils/buildversion.BuildVersion=v${versions.cniPlugins.version}`,
  ],
})

export const flannelCniProgram = goStep({
  name: 'cni-flannel',
  summary: "Flannel's CNI plugin from its Go module",
  coldSeconds: 1,
  programs: [{ name: 'flannel', package: `${plugins}/meta/flannel` }],
})

export const flannelProgram = goStep({
  name: 'flannel',
  release: releaseOf('flannel', versions.flannel.version),
  summary: `Flannel ${versions.flannel.version} from its Go module`,
  coldSeconds: 15,
  programs: [{ name: 'flanneld', package: 'github.com/flannel-io/flannel' }],
  linkerVariables: [`github.com/flannel-io/flannel/pkg/version.Version=v${versions.flannel.version}`],
  // Its udp backend is written in C.
  cgo: { tags: ['netgo', 'osusergo'], debianPackages: ['gcc', 'libc6-dev'] },
})

export const crictlProgram = goStep({
  name: 'cri-tools',
  release: releaseOf('crictl', versions.crictl.version),
  summary: `crictl ${versions.crictl.version} from its Go module`,
  coldSeconds: 30,
  programs: [{ name: 'crictl', package: 'sigs.k8s.io/cri-tools/cmd/crictl' }],
  linkerVariables: [`sigs.k8s.io/cri-tools/pkg/version.Version=v${versions.crictl.version}`],
})
