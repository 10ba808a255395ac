import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { goEnvironment } from '../kube/images/go-program.ts'
import { versions } from '../kube/versions.ts'
import type { MirrorStep } from './step.ts'

/** The default version is in the folder without a suffix. */
const folderFor = (name: 'kubernetes' | 'etcd' | 'coredns', version: string): string =>
  version === versions[name].version ? name : `${name}-${version}`

/** Programs for packages and images. */
export function kubernetesProgramsOf(version: string): MirrorStep {
  const [major, minor] = version.split('.')
  const set = ['k8s.io/component-base/version', 'k8s.io/client-go/pkg/version'].flatMap(path => [
    `${path}.gitVersion=v${version}`,
    `${path}.gitMajor=${major}`,
    `${path}.gitMinor=${minor}`,
    `${path}.gitTreeState=clean`,
  ])
  return goStep({
    name: folderFor('kubernetes', version),
    summary: `Kubernetes ${version} from its Go module`,
    coldSeconds: 460,
    programs: [
      'kubelet',
      'kubeadm',
      'kubectl',
      'kube-apiserver',
      'kube-controller-manager',
      'kube-scheduler',
      'kube-proxy',
    ].map(name => ({ name, package: `k8s.io/kubernetes/cmd/${name}`, set })),
  })
}

export const etcdProgramsOf = (version: string): MirrorStep =>
  goStep({
    name: folderFor('etcd', version),
    summary: `etcd ${version} from its Go modules`,
    coldSeconds: 36,
    programs: [
      { name: 'etcd', package: 'go.etcd.io/etcd/server/v3' },
      { name: 'etcdctl', package: 'go.etcd.io/etcd/etcdctl/v3' },
      { name: 'etcdutl', package: 'go.etcd.io/etcd/etcdutl/v3' },
    ],
  })

export const corednsProgramOf = (version: string): MirrorStep =>
  goStep({
    name: folderFor('coredns', version),
    summary: `CoreDNS ${version} with the plugins of a cluster's DNS`,
    coldSeconds: 15,
    programs: [{ name: 'coredns', package: '.' }],
    sources: 'coredns',
  })

export const kubernetesPrograms = kubernetesProgramsOf(versions.kubernetes.version)
export const etcdPrograms = etcdProgramsOf(versions.etcd.version)
export const corednsProgram = corednsProgramOf(versions.coredns.version)

const containerd = 'github.com/containerd/containerd/v2'

export const containerdPrograms = goStep({
  name: 'containerd',
  summary: `containerd ${versions.containerd.version} from its Go module`,
  coldSeconds: 64,
  programs: ['containerd', 'containerd-shim-runc-v2', 'ctr'].map(name => ({
    name,
    package: `${containerd}/cmd/${name}`,
    // The same revision string as in Docker's build.
    set: [
      `${containerd}/version.Package=containerd.io`,
      `${containerd}/version.Version=v${versions.containerd.version}`,
    ],
  })),
})

export const runcProgram = goStep({
  name: 'runc',
  summary: `runc ${versions.runc.version} from its Go module`,
  coldSeconds: 13,
  programs: [{ name: 'runc', package: 'github.com/opencontainers/runc' }],
  // Without seccomp (a C library) every pod fails: the kubelet's default profile needs it.
  cgo: { tags: ['seccomp', 'netgo', 'osusergo'], debianPackages: ['gcc', 'libc6-dev', 'libseccomp-dev', 'pkg-config'] },
})

const plugins = 'github.com/containernetworking/plugins/plugins'

export const cniPluginPrograms = goStep({
  name: 'cni-plugins',
  summary: `CNI plugins ${versions.cniPlugins.version} from their Go module`,
  coldSeconds: 10,
  programs: [
    ...['main/bridge', 'main/loopback', 'main/ptp', 'main/host-device', 'main/ipvlan', 'main/macvlan'],
    ...['ipam/host-local', 'ipam/dhcp', 'ipam/static'],
    ...['meta/bandwidth', 'meta/firewall', 'meta/portmap', 'meta/sbr', 'meta/tuning', 'meta/vrf'],
  ].map(path => ({
    name: path.replace(/.*\//, ''),
    package: `${plugins}/${path}`,
    set: [`github.com/containernetworking/plugins/pkg/utils/buildversion.BuildVersion=v${versions.cniPlugins.version}`],
  })),
})

export const flannelCniProgram = goStep({
  name: 'cni-flannel',
  summary: "Flannel's CNI plugin from its Go module",
  coldSeconds: 3,
  programs: [{ name: 'flannel', package: `${plugins}/meta/flannel` }],
})

export const flannelProgram = goStep({
  name: 'flannel',
  summary: `Flannel ${versions.flannel.version} from its Go module`,
  coldSeconds: 19,
  programs: [
    {
      name: 'flanneld',
      package: 'github.com/flannel-io/flannel',
      set: [`github.com/flannel-io/flannel/pkg/version.Version=v${versions.flannel.version}`],
    },
  ],
  // Its udp backend is written in C.
  cgo: { tags: ['netgo', 'osusergo'], debianPackages: ['gcc', 'libc6-dev'] },
})

const criToolsVersion = '1.36.0'

/** Built only for a lab with `manualCluster: true`. */
export const crictlProgram = goStep({
  name: 'cri-tools',
  summary: `crictl ${criToolsVersion} from its Go module`,
  coldSeconds: 30,
  programs: [
    {
      name: 'crictl',
      package: 'sigs.k8s.io/cri-tools/cmd/crictl',
      set: [`sigs.k8s.io/cri-tools/pkg/version.Version=v${criToolsVersion}`],
    },
  ],
})

export interface GoProgram {
  /** File name of the result. */
  readonly name: string
  /** Its main package; `.` for our own main in the module's folder. */
  readonly package: string
  /** Passed to the linker's -X, as `package.variable=value`. */
  readonly set?: readonly string[]
}

export interface GoModule {
  /** Folder below mirror/go whose go.mod and go.sum pin the module and its dependencies. */
  readonly name: string
  /** The folder beside it with our own main, if several versions share one. Run `go mod tidy -modfile` there. */
  readonly sources?: string
  readonly summary: string
  readonly programs: readonly GoProgram[]
  /** For programs that use C: linked statically, so that they run on any host and in an empty image. */
  readonly cgo?: { readonly tags: readonly string[]; readonly debianPackages: readonly string[] }
  /** Half of its CPU seconds. The other modules find many of their packages compiled for Kubernetes. */
  readonly coldSeconds: number
}

/**
 * Programs of one Go module, built from the module proxy's copy. go.sum pins all downloads (`-mod=readonly` keeps it
 * and go.mod unchanged), and no other toolchain is downloaded.
 */
function goStep(module: GoModule): MirrorStep {
  const { name, sources = name } = module
  const pathOf = (folder: string): string => new URL(`./go/${folder}/`, import.meta.url).pathname
  const flags = (program?: GoProgram) => [
    ...['-mod=readonly', '-trimpath', '-buildvcs=false', '-v'],
    ...(sources === name ? [] : [`-modfile=../${name}/go.mod`]),
    ...(module.cgo ? ['-tags', module.cgo.tags.join(' ')] : []),
    '-ldflags',
    ['-s -w', ...(module.cgo ? ['-extldflags=-static'] : []), ...(program?.set ?? []).map(set => `-X ${set}`)].join(
      ' ',
    ),
  ]
  return {
    name: `go-${module.name.replaceAll('.', '-')}`,
    summary: module.summary,
    needs: [],
    debianPackages: module.cgo?.debianPackages ?? [],
    usesGo: true,
    coldSeconds: module.coldSeconds,
    inputs: async () => {
      const files = (await readdir(pathOf(sources))).sort()
      const read = (file: string) => readFile(join(pathOf(/^go\.(mod|sum)$/.test(file) ? name : sources), file), 'utf8')
      const texts = await Promise.all(files.map(read))
      return ['revision 1', ...files, ...texts, ...module.programs.flatMap(p => [p.name, p.package, ...flags(p)])]
    },
    build: async work => {
      const env = { ...goEnvironment, GOTOOLCHAIN: 'local', CGO_ENABLED: module.cgo ? '1' : '0' }
      const go = (args: readonly string[], onLine: (line: string) => void) =>
        // Linking a large program prints nothing.
        work.run('go', args, { cwd: pathOf(sources), env, silenceSeconds: 3600, onLine })
      const list = ['list', ...flags(), '-deps', '-f', '{{.ImportPath}} {{.Stale}}']
      const listing = await go([...list, ...module.programs.map(program => program.package)], line => {
        if (line.startsWith('go: downloading')) work.progress(line.slice('go: '.length))
      })
      const packages = listing.trim().split('\n')
      const stale = new Set(packages.flatMap(line => /^(\S+) true$/.exec(line)?.[1] ?? []))
      for (const [index, program] of module.programs.entries()) {
        const report = () =>
          work.progress(`${program.name} (${index + 1} of ${module.programs.length})`, {
            done: packages.length - stale.size,
            total: packages.length,
            unit: 'packages',
          })
        report()
        // With -v, go prints the name of every package that it compiles.
        await go(['build', ...flags(program), '-o', join(work.out, program.name), program.package], line => {
          if (stale.delete(line)) report()
        })
      }
    },
  }
}
