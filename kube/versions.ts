/**
 * All versions that a new lab is built from, with the end of their support, and their compatibility.
 * Roles, the mirror and `up`'s end-of-life warning read only this file. The mirror builds exactly these. With `source:
 * upstream`, Kubernetes and containerd are the newest patches of these minors, and the CNI plugins are those of
 * Kubernetes' repository (upstream.ts). An inventory may pin another version of Kubernetes.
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
  kubernetes: { version: '1.38.0', supportEnds: '2028-02-28', dateFrom: 'kubernetes.io/releases' },
  containerd: { version: '2.3.9', supportEnds: '2028-04-30', dateFrom: 'containerd.io/releases (LTS)' },
  runc: {
    version: '1.6.1',
    supportEnds: '2027-10-31',
    dateFrom: 'runc: RELEASES.md; severe vulnerabilities are fixed for half a year more',
  },
  cniPlugins: { version: '1.10.0', reviewBy: '2027-08-31' },
  flannel: { version: '0.29.0', reviewBy: '2027-08-31' },
  etcd: { version: '3.7.3', supportEnds: '2028-02-28', dateFrom: 'ships with Kubernetes 1.38' },
  coredns: { version: '1.15.0', supportEnds: '2028-02-28', dateFrom: 'ships with Kubernetes 1.38' },
  pause: { version: '3.10.2', supportEnds: '2028-02-28', dateFrom: 'ships with Kubernetes 1.38' },
  // In 3.8, a Gateway's HTTP listener also takes the requests for an Ingress's host, and answers them with 404.
  traefik: { version: '3.7.23', reviewBy: '2027-04-30' },
  /** conda-forge has no later one. A lab gets it while the makers' release cannot be downloaded. */
  fallbackTraefik: { version: '3.7.1', reviewBy: '2027-04-30' },
  gatewayApi: { version: '1.5.1', reviewBy: '2027-04-30' },
  policyAgent: { version: '1.2.0', reviewBy: '2027-08-31' },
  crictl: { version: '1.38.0', supportEnds: '2028-02-28', dateFrom: 'follows Kubernetes 1.38' },
  metricsServer: { version: '0.9.2', reviewBy: '2027-08-31' },
  metallb: { version: '0.16.2', reviewBy: '2027-08-31' },
  flux: { version: '1.9.6', reviewBy: '2027-04-30' },
  kubeStateMetrics: { version: '2.20.0', reviewBy: '2027-04-30' },
  nodeExporter: { version: '1.13.1', reviewBy: '2027-08-31' },
  victoriaLogs: { version: '1.52.2', reviewBy: '2027-04-30' },
  helm: { version: '4.2.0', reviewBy: '2027-04-30' },
  kustomize: { version: '5.8.1', reviewBy: '2027-04-30' },
  openSearch: { version: '3.5.0', reviewBy: '2027-04-30' },
  linux: { version: '7.2', reviewBy: '2027-04-30' },
  node: { version: '26.10.0', supportEnds: '2029-04-30', dateFrom: 'nodejs.org/releases (LTS)' },
  previousNode: { version: '24.16.0', supportEnds: '2028-04-30', dateFrom: 'nodejs.org/releases (LTS)' },
  go: { version: '1.27.5', reviewBy: '2027-02-28' },
  previousGo: { version: '1.26.8', reviewBy: '2027-02-28' },
  python: { version: '3.15.1', supportEnds: '2031-10-31', dateFrom: 'devguide.python.org/versions' },
  previousPython: { version: '3.14.8', supportEnds: '2030-10-31', dateFrom: 'devguide.python.org/versions' },
  debian: { version: '12', supportEnds: '2028-06-30', dateFrom: 'debian.org/releases (LTS)' },
} as const satisfies Record<string, Supported | Reviewed>

/** Combinations that upstream tests. Roles read only `containerdConfig`; a unit test checks the default versions. */
export const compatibility = {
  /** Kubernetes minor -> containerd minors. Its table has no row for 1.38 yet; it serves each minor with its LTS. */
  containerd: { '1.38': ['2.3'], '1.37': ['2.4', '2.3'], '1.36': ['2.3', '2.2'] },
  /** containerd minor -> the configuration file's schema and the sandbox image it expects. */
  containerdConfig: { '2.3': { schema: 4 }, '2.2': { schema: 3 }, '2.1': { schema: 3 }, '1.7': { schema: 2 } },
  /** Kubernetes minor -> pause image that its kubeadm names. */
  pause: { '1.38': '3.10.2', '1.37': '3.10.2', '1.36': '3.10.2' },
} as const

/**
 * Ubuntu 26.04 stacks AppArmor profiles, and containerd's own profile allows signals between stacked processes only from
 * 2.3.8 on (contrib/apparmor/template.go). `containerd` is a version of 2.3.
 */
export const hasAppArmorFault = (codename: string, containerd: string): boolean =>
  codename === 'resolute' && /^2\.3\.[0-7]$/.test(containerd)

/** `1.36.3` -> `1.36`. */
export const minorOf = (version: string): string => version.split('.').slice(0, 2).join('.')

/** `1.37.4` -> `1.36`. */
export const previousMinorOf = (version: string): string => `1.${Number(version.split('.')[1]) - 1}`

interface KubernetesMinor {
  /** The versions that its kubeadm uses by default. */
  readonly etcd: string
  readonly coredns: string
  /** With several etcd members, all must run this patch before the rolling upgrade (etcd's upgrade guide). */
  readonly etcdBefore?: string
  /** As on kubernetes.io/releases. */
  readonly supportEnds: string
  /** Patches that the mirror can build, oldest first. */
  readonly patches: readonly string[]
}

/** The minors that an inventory can pin, oldest first. */
export const kubernetesMinors: Readonly<Record<string, KubernetesMinor>> = {
  '1.36': { etcd: '3.6.8', coredns: '1.14.2', supportEnds: '2027-06-28', patches: ['1.36.3', '1.36.8'] },
  '1.37': {
    etcd: '3.7.0',
    coredns: '1.14.6',
    etcdBefore: '3.6.17',
    supportEnds: '2027-10-28',
    patches: ['1.37.3', '1.37.4'],
  },
  '1.38': {
    etcd: versions.etcd.version,
    coredns: versions.coredns.version,
    supportEnds: versions.kubernetes.supportEnds,
    patches: ['1.38.0'],
  },
}

export const mirroredPatches: readonly string[] = Object.values(kubernetesMinors).flatMap(({ patches }) => patches)

/** The etcd and CoreDNS versions for a Kubernetes version. An unknown minor gets the defaults. */
export const componentVersionsOf = (kubernetes: string): Pick<KubernetesMinor, 'etcd' | 'coredns' | 'etcdBefore'> =>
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
  flannelCniPlugin: 'ghcr.io/flannel-io/flannel-cni-plugin:v1.10.0-flannel1',
} as const

/**
 * The Flannel of a lab that has recorded this one. Later official images of 0.28 lack the `cp` that the manifest needs,
 * so labs of that time pull 0.28.5.
 */
export const flannelOf = (source: 'mirror' | 'upstream', recorded: string = versions.flannel.version): string =>
  source === 'upstream' && minorOf(recorded) === '0.28' ? '0.28.5' : recorded

export const imagesOf = (
  source: 'mirror' | 'upstream',
  flannel: string = versions.flannel.version,
): Readonly<Record<keyof typeof images, string>> => ({
  ...images,
  flannel: `ghcr.io/flannel-io/flannel:v${flannelOf(source, flannel)}`,
  ...(minorOf(flannel) === '0.28' && { flannelCniPlugin: 'ghcr.io/flannel-io/flannel-cni-plugin:v1.9.1-flannel3' }),
})

/**
 * Official images of other projects' programs, by the folder in images/ that builds the program for the mirror.
 * Both take the same arguments. All exist for amd64 and arm64.
 */
export const officialImages: Readonly<Record<string, string>> = {
  ingress: `docker.io/library/traefik:v${versions.traefik.version}`,
  metrics: `registry.k8s.io/metrics-server/metrics-server:v${versions.metricsServer.version}`,
  'load-balancers/controller': `quay.io/metallb/controller:v${versions.metallb.version}`,
  'load-balancers/speaker': `quay.io/metallb/speaker:v${versions.metallb.version}`,
  'flux/source-controller': `ghcr.io/fluxcd/source-controller:v${versions.flux.version}`,
  'flux/kustomize-controller': `ghcr.io/fluxcd/kustomize-controller:v${versions.flux.version}`,
  'monitoring/kube-state-metrics': `registry.k8s.io/kube-state-metrics/kube-state-metrics:v${versions.kubeStateMetrics.version}`,
  'monitoring/node-exporter': `quay.io/prometheus/node-exporter:v${versions.nodeExporter.version}`,
}

const day = 24 * 60 * 60 * 1000
const warningDays = 60

/** The settings that determine which products a lab runs. */
interface LabProducts {
  readonly provider: string
  readonly source: 'mirror' | 'upstream'
  /** Undefined for an inventory without a cluster. */
  readonly kubernetes: string | undefined
  /** Of its first nodes. */
  readonly containerd: string
}

type OtherProduct = 'containerd' | 'runc' | 'node' | 'debian'

/** etcd, CoreDNS and pause come with Kubernetes. runc comes with containerd, so only the current one is known. */
function otherProducts({ provider, source, kubernetes, containerd }: LabProducts): readonly OtherProduct[] {
  const isMirrored = kubernetes !== undefined && source === 'mirror'
  return [
    ...(kubernetes ? (['containerd'] as const) : []),
    ...(isMirrored && containerd === versions.containerd.version ? (['runc'] as const) : []),
    ...(isMirrored ? (['node'] as const) : []),
    ...(provider === 'local' || provider === 'docker' ? (['debian'] as const) : []),
  ]
}

/** Warns from 60 days before a product's support ends: one line for Kubernetes, one for the lab's other products. */
export function endOfLifeWarnings(now: Date, lab: LabProducts): readonly string[] {
  type Dated = Pick<Supported, 'supportEnds'>
  const daysLeft = ({ supportEnds }: Dated): number => (Date.parse(supportEnds) + day - now.getTime()) / day
  const isNearEndOfLife = (product: Dated): boolean => daysLeft(product) <= warningDays
  const describeEnd = (product: Dated): string =>
    `${daysLeft(product) <= 0 ? 'ended' : 'ends'} on ${product.supportEnds}`
  const warnings: string[] = []
  const minor = minorOf(lab.kubernetes ?? '')
  const own = kubernetesMinors[minor]
  if (own && isNearEndOfLife(own)) {
    const later = mirroredPatches.findLast(patch => previousMinorOf(patch) === minor)
    const next = later ? `To upgrade it, set vars: { kubernetes: { version: ${later} } } and run up.` : updateAdvice
    warnings.push(`Support for Kubernetes ${minor} ${describeEnd(own)}. The lab keeps working. ${next}`)
  }
  const others = otherProducts(lab)
    .filter(name => isNearEndOfLife(versions[name]))
    .map(name => `for ${name} ${minorOf(versions[name].version)} ${describeEnd(versions[name])}`)
  if (others.length > 0) warnings.push(`Support ${others.join(', ')}. The lab keeps working. ${updateAdvice}`)
  return warnings
}

const updateAdvice = 'For newer versions, update andamio.'
