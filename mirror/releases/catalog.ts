// Where the makers publish their programs for x86-64 Linux. Each comment names the script that makes the release.
import { readFileSync } from 'node:fs'

export interface Release {
  readonly product: string
  readonly version: string
  /** Of a gzipped tar file, of a single program, or of an image's manifest. */
  readonly url: string
  readonly format: 'archive' | 'program' | 'image'
  /** The makers' checksum file, for a release without a pin. */
  readonly checksumUrl?: string
  /** The folder of the programs in the archive or image, with a final slash. */
  readonly folder?: string
  /** The arguments with which a program prints its version. Default: `--version`. */
  readonly versionArguments?: Readonly<Record<string, readonly string[]>>
  /** The exit status after printing the version. Default: 0. */
  readonly versionStatus?: number
  /** Arguments around the lab's flags, with which the program parses them, prints this text and exits. */
  readonly flagTrial?: {
    readonly before?: readonly string[]
    readonly after: readonly string[]
    readonly prints: string
  }
  /** Programs that run only on hosts or on Debian's image. All others must be static, because their images have no C library. */
  readonly mayBeDynamic?: readonly string[]
  /** What happens without the download, as a sentence. Default: the same version is compiled. */
  readonly fallback?: string
}

/** A release, and the programs that the mirror takes from it. */
export interface ReleasedPrograms extends Release {
  readonly programs: readonly string[]
  /** `sha256:HEX` or `sha512:HEX`; takes the place of the pin in checksums.json. */
  readonly checksum?: string
  /** For `flagTrial`. */
  readFlags?(): readonly string[]
}

const onGitHub = (repository: string, version: string, file: string): string =>
  `https://github.com/${repository}/releases/download/v${version}/${file}`

const archiveAt = (url: string, checksumSuffix = 'sha256') =>
  ({ format: 'archive', url, checksumUrl: `${url}.${checksumSuffix}` }) as const

/** Its programs have no flag for their version. They log it, and then refuse this flag before they use the network. */
function metallb(program: string, version: string): Layout {
  const after = ['-tls-min-version=none']
  return {
    format: 'image',
    url: `https://quay.io/v2/metallb/${program}/manifests/v${version}`,
    versionArguments: { [program]: after },
    versionStatus: 1,
    flagTrial: { after, prints: 'failed to parse TLS' },
  }
}

type Layout = Omit<Release, 'product' | 'version'>

const layouts = {
  // build/lib/release.sh
  kubernetes: version => ({
    ...archiveAt(`https://dl.k8s.io/v${version}/kubernetes-server-linux-amd64.tar.gz`, 'sha512'),
    folder: 'kubernetes/server/bin/',
    versionArguments: { kubeadm: ['version', '--output=short'], kubectl: ['version', '--client'] },
    mayBeDynamic: ['kubelet'],
  }),
  // scripts/build-binary.sh
  etcd: version => ({
    format: 'archive',
    url: onGitHub('etcd-io/etcd', version, `etcd-v${version}-linux-amd64.tar.gz`),
    checksumUrl: onGitHub('etcd-io/etcd', version, 'SHA256SUMS'),
    folder: `etcd-v${version}-linux-amd64/`,
    versionArguments: { etcdctl: ['version'], etcdutl: ['version'] },
  }),
  // Makefile, target static-release
  containerd: version => ({
    ...archiveAt(
      onGitHub('containerd/containerd', version, `containerd-static-${version}-linux-amd64.tar.gz`),
      'sha256sum',
    ),
    folder: 'bin/',
    versionArguments: { 'containerd-shim-runc-v2': ['-v'] },
  }),
  // script/release_build.sh
  runc: version => ({
    format: 'program',
    url: onGitHub('opencontainers/runc', version, 'runc.amd64'),
    checksumUrl: onGitHub('opencontainers/runc', version, 'runc.sha256sum'),
  }),
  // .github/workflows/release.yaml
  cniPlugins: version =>
    archiveAt(onGitHub('containernetworking/plugins', version, `cni-plugins-linux-amd64-v${version}.tgz`)),
  // hack/release.sh
  crictl: version => ({
    ...archiveAt(onGitHub('kubernetes-sigs/cri-tools', version, `crictl-v${version}-linux-amd64.tar.gz`)),
    mayBeDynamic: ['crictl'],
  }),
  // Makefile.release
  coredns: version => archiveAt(onGitHub('coredns/coredns', version, `coredns_${version}_linux_amd64.tgz`)),
  // images/Dockerfile. Its archives have no checksum file, but an image has a digest.
  flannel: version => ({
    format: 'image',
    url: `https://ghcr.io/v2/flannel-io/flannel/manifests/v${version}`,
    folder: 'opt/bin/',
  }),
  // .goreleaser.yml.tmpl. Its official image has the same program, but Docker Hub limits the pulls of a classroom.
  traefik: version => ({
    format: 'archive',
    url: onGitHub('traefik/traefik', version, `traefik_v${version}_linux_amd64.tar.gz`),
    checksumUrl: onGitHub('traefik/traefik', version, `traefik_v${version}_checksums.txt`),
    versionArguments: { traefik: ['version'] },
    flagTrial: { before: ['healthcheck'], after: ['--ping.entrypoint=none'], prints: 'missing none entry point' },
    mayBeDynamic: ['traefik'],
    fallback: "conda-forge's earlier Traefik is used instead; the next up tries the download again.",
  }),
  // Dockerfile
  'metrics-server': version => ({
    format: 'image',
    url: `https://registry.k8s.io/v2/metrics-server/metrics-server/manifests/v${version}`,
    flagTrial: { after: ['--version'], prints: `v${version}` },
  }),
  // controller/Dockerfile and speaker/Dockerfile
  'metallb-controller': version => metallb('controller', version),
  'metallb-speaker': version => metallb('speaker', version),
} satisfies Record<string, (version: string) => Layout>

export type Product = keyof typeof layouts

export const releaseOf = (product: Product, version: string): Release => ({
  product,
  version,
  ...layouts[product](version),
})

export const nameOf = ({ product, version }: Release): string => `${product} ${version}`

/** By `nameOf`. `from` says where the checksum was read. */
export type Pins = Readonly<Record<string, { readonly checksum: string; readonly from: string }>>

export const pinsFile = new URL('./checksums.json', import.meta.url)
export const readPins = (): Pins => JSON.parse(readFileSync(pinsFile, 'utf8'))
