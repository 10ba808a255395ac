/**
 * All versions that a new lab is built from, with the end of their support, and their compatibility.
 * Roles, the mirror and `up`'s end-of-life warning read only this file. The mirror builds exactly these. With `source:
 * upstream`, Kubernetes, containerd and the CNI plugins are the newest patches of these minors that upstream offers
 * (upstream.ts). An inventory may pin another version of Kubernetes.
 */

interface Supported {
  readonly version: string
  /** Last day of support, as published. */
  readonly supportEnds: string
  /** Source of that date. */
  readonly dateFrom: string
}

/** Its makers publish no end of support. Users are not warned of the day by which we look for a later version. */
interface Reviewed {
  readonly version: string
  readonly reviewBy: string
}

export const versions = {
  kubernetes: { version: '1.36.8', supportEnds: '2027-06-28', dateFrom: 'kubernetes.io/releases' },
  containerd: { version: '2.3.7', supportEnds: '2028-04-30', dateFrom: 'containerd.io/releases (LTS)' },
  runc: {
    version: '1.5.2',
    supportEnds: '2027-04-30',
    dateFrom: 'runc: RELEASES.md; severe vulnerabilities are fixed for half a year more',
  },
  cniPlugins: { version: '1.9.1', reviewBy: '2027-04-30' },
  flannel: { version: '0.28.10', reviewBy: '2027-04-30' },
  etcd: { version: '3.6.8', supportEnds: '2027-06-28', dateFrom: 'ships with Kubernetes 1.36' },
  coredns: { version: '1.14.2', supportEnds: '2027-06-28', dateFrom: 'ships with Kubernetes 1.36' },
  pause: { version: '3.10.2', supportEnds: '2027-06-28', dateFrom: 'ships with Kubernetes 1.36' },
  linux: { version: '7.2', reviewBy: '2027-04-30' },
  node: { version: '26.10.0', supportEnds: '2029-04-30', dateFrom: 'nodejs.org/releases (LTS)' },
  debian: { version: '12', supportEnds: '2028-06-30', dateFrom: 'debian.org/releases (LTS)' },
} as const satisfies Record<string, Supported | Reviewed>

/** Combinations that upstream tests. Roles read only `containerdConfig`; a unit test checks the default versions. */
export const compatibility = {
  /** Kubernetes minor -> containerd minors. */
  containerd: { '1.36': ['2.3', '2.2'], '1.35': ['2.2', '2.1', '1.7'] },
  /** containerd minor -> the configuration file's schema and the sandbox image it expects. */
  containerdConfig: { '2.3': { schema: 4 }, '2.2': { schema: 3 }, '2.1': { schema: 3 }, '1.7': { schema: 2 } },
  /** Kubernetes minor -> pause image that its kubeadm names. */
  pause: { '1.36': '3.10.2', '1.35': '3.10.1' },
} as const

/**
 * Ubuntu 26.04 stacks AppArmor profiles, and containerd's own profile allows signals between stacked processes only from
 * 2.3.8 on (contrib/apparmor/template.go). `containerd` is a version of 2.3.
 */
export const hasAppArmorFault = (codename: string, containerd: string): boolean =>
  codename === 'resolute' && /^2\.3\.[0-7]$/.test(containerd)

/** `1.36.3` -> `1.36`. */
export const minorOf = (version: string): string => version.split('.').slice(0, 2).join('.')

interface KubernetesMinor {
  /** The versions that its kubeadm uses by default. */
  readonly etcd: string
  readonly coredns: string
  /** With several etcd members, all must run this patch before the rolling upgrade (etcd's upgrade guide). */
  readonly etcdBefore?: string
  /** Patches that the mirror can build. */
  readonly patches: readonly string[]
}

/** The minors that an inventory can pin, oldest first. */
export const kubernetesMinors: Readonly<Record<string, KubernetesMinor>> = {
  '1.36': { etcd: versions.etcd.version, coredns: versions.coredns.version, patches: ['1.36.3', '1.36.8'] },
  '1.37': { etcd: '3.7.0', coredns: '1.14.6', etcdBefore: '3.6.17', patches: ['1.37.3'] },
}

export const mirroredPatches: readonly string[] = Object.values(kubernetesMinors).flatMap(({ patches }) => patches)

/** The etcd and CoreDNS versions for a Kubernetes version. An unknown minor gets the defaults. */
export const componentVersionsOf = (kubernetes: string): Omit<KubernetesMinor, 'patches'> =>
  kubernetesMinors[minorOf(kubernetes)] ?? { etcd: versions.etcd.version, coredns: versions.coredns.version }

export const etcdImage = (version: string): string => `registry.k8s.io/etcd:${version}-0`
export const corednsImage = (version: string): string => `registry.k8s.io/coredns/coredns:v${version}`

/** Images of a Kubernetes version, which are published together with its packages. */
export const kubernetesImages = (version: string) =>
  ({
    apiServer: `registry.k8s.io/kube-apiserver:v${version}`,
    controllerManager: `registry.k8s.io/kube-controller-manager:v${version}`,
    scheduler: `registry.k8s.io/kube-scheduler:v${version}`,
    proxy: `registry.k8s.io/kube-proxy:v${version}`,
  }) as const

/** Upstream names and tags of the images that a cluster's own pods run. */
export const images = {
  ...kubernetesImages(versions.kubernetes.version),
  etcd: etcdImage(versions.etcd.version),
  coredns: corednsImage(versions.coredns.version),
  pause: `registry.k8s.io/pause:${versions.pause.version}`,
  flannel: `ghcr.io/flannel-io/flannel:v${versions.flannel.version}`,
  flannelCniPlugin: 'ghcr.io/flannel-io/flannel-cni-plugin:v1.9.1-flannel3',
} as const

/** Pinned apart from the mirror's, because the manifest depends on the tools in the official image. */
export const upstreamFlannel = '0.28.5'

export const flannelOf = (source: 'mirror' | 'upstream', mirrored: string = versions.flannel.version): string =>
  source === 'mirror' ? mirrored : upstreamFlannel

export const imagesOf = (
  source: 'mirror' | 'upstream',
  mirroredFlannel: string = versions.flannel.version,
): Readonly<Record<keyof typeof images, string>> => ({
  ...images,
  flannel: `ghcr.io/flannel-io/flannel:v${flannelOf(source, mirroredFlannel)}`,
})

/**
 * Official images of other projects' programs, by the folder in images/ that builds the same minor for the mirror.
 * Both take the same arguments. All exist for amd64 and arm64.
 */
export const officialImages: Readonly<Record<string, string>> = {
  ingress: 'docker.io/library/traefik:v3.7.23',
  metrics: 'registry.k8s.io/metrics-server/metrics-server:v0.8.1',
  'load-balancers/controller': 'quay.io/metallb/controller:v0.16.2',
  'load-balancers/speaker': 'quay.io/metallb/speaker:v0.16.2',
  'flux/source-controller': 'ghcr.io/fluxcd/source-controller:v1.9.6',
  'flux/kustomize-controller': 'ghcr.io/fluxcd/kustomize-controller:v1.9.6',
  'monitoring/kube-state-metrics': 'registry.k8s.io/kube-state-metrics/kube-state-metrics:v2.20.0',
  'monitoring/node-exporter': 'quay.io/prometheus/node-exporter:v1.13.1',
}

const day = 24 * 60 * 60 * 1000
const warningDays = 60

/** The settings that determine which products a lab runs. */
interface LabProducts {
  readonly provider: string
  readonly source: 'mirror' | 'upstream'
  /** Undefined for an inventory without a cluster. */
  readonly kubernetes: string | undefined
}

type OtherProduct = 'containerd' | 'runc' | 'node' | 'debian'

/** etcd, CoreDNS and pause come with Kubernetes, and upstream's runc with containerd. */
const otherProducts = ({ provider, source, kubernetes }: LabProducts): readonly OtherProduct[] => [
  ...(kubernetes ? (['containerd'] as const) : []),
  ...(kubernetes && source === 'mirror' ? (['runc', 'node'] as const) : []),
  ...(provider === 'local' || provider === 'docker' ? (['debian'] as const) : []),
]

/** Warns from 60 days before a product's support ends: one line for Kubernetes, one for the lab's other products. */
export function endOfLifeWarnings(now: Date, lab: LabProducts): readonly string[] {
  const daysLeft = ({ supportEnds }: Supported): number => (Date.parse(supportEnds) + day - now.getTime()) / day
  const isNearEndOfLife = (product: Supported): boolean => daysLeft(product) <= warningDays
  const describeEnd = (product: Supported): string =>
    `${daysLeft(product) <= 0 ? 'ended' : 'ends'} on ${product.supportEnds}`
  const warnings: string[] = []
  const minor = minorOf(versions.kubernetes.version)
  if (lab.kubernetes && minorOf(lab.kubernetes) === minor && isNearEndOfLife(versions.kubernetes)) {
    const later = mirroredPatches.find(patch => minorOf(patch) !== minor)
    const next = later ? `To upgrade it, set vars: { kubernetes: { version: ${later} } } and run up.` : updateAdvice
    warnings.push(`Support for Kubernetes ${minor} ${describeEnd(versions.kubernetes)}. The lab keeps working. ${next}`)
  }
  const others = otherProducts(lab)
    .filter(name => isNearEndOfLife(versions[name]))
    .map(name => `for ${name} ${versions[name].version} ${describeEnd(versions[name])}`)
  if (others.length > 0) warnings.push(`Support ${others.join(', ')}. The lab keeps working. ${updateAdvice}`)
  return warnings
}

const updateAdvice = 'For newer versions, update andamio.'
