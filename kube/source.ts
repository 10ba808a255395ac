import { AndamioError } from '../engine/errors.ts'
import { addressesFact, defineFact, type Fact, osFact } from '../engine/play/roles/fact.ts'
import type { RoleView } from '../engine/play/roles/role.ts'
import type { HostFacts, HostWriter } from '../engine/resource/host.ts'
import { type Eventual, Late } from '../engine/resource/late.ts'
import type { AptPackage } from '../engine/resources/apt-packages.ts'
import { controlPlaneGroup } from './api/cluster.ts'
import { softwareOf } from './lab-versions.ts'
import {
  componentVersionsOf,
  corednsImage,
  etcdImage,
  imagesOf,
  kubernetesImages,
  minorOf,
  versions,
} from './versions.ts'

/** URL of an apt repository's server, and its signing key. */
export interface AptOrigin {
  /** Base without a trailing slash: `https://pkgs.k8s.io`. The layout below it is that of upstream. */
  readonly url: string
  /** ASCII-armoured OpenPGP key. */
  readonly key: string
  /** Pinned fingerprint of the key: 40 hex digits. */
  readonly fingerprint: string
}

/** A mirror of an upstream registry. */
export interface RegistryMirror {
  /** `https://10.77.0.1:5000`, or with a path for the upstream registry: `https://10.77.0.1:5000/v2/ghcr.io`. */
  readonly url: string
  /** PEM of the CA that signed its TLS certificate. */
  readonly ca: string
}

/**
 * Where packages and images come from: the lab's fact `source`. A mirror and upstream (see upstream.ts) have the same
 * form, so roles need not distinguish them.
 */
export interface Source {
  /** Same layout as pkgs.k8s.io: `<url>/core:/stable:/v1.36/deb/ /`. */
  readonly kubernetes: AptOrigin
  /** Same layout as download.docker.com: `<url>/linux/<os id> <codename> stable`. */
  readonly docker: AptOrigin
  /** By upstream name, e.g. `registry.k8s.io`; missing names are pulled from upstream itself. */
  readonly mirrors: Readonly<Record<string, RegistryMirror>>
  /** Mirror only: .deb files on this machine, for a release of Debian. */
  readonly listHaproxyPackages?: (codename: string) => Promise<readonly string[]>
  /** Mirror only: the path of crictl on this machine, once it is built. */
  readonly crictlPath?: string
  /** Upstream only, while the key of `kubernetes` has expired: installs its packages without the repository. */
  readonly installReleased?: (on: HostWriter, versions: VersionsByPackage) => Promise<void>
  /** Upstream only: installs containerd from its makers' release. Returns false if that is out of reach. */
  readonly installContainerd?: (on: HostWriter) => Promise<boolean>
}

/** `{ kubeadm: '1.36.8' }`. */
export type VersionsByPackage = Readonly<Record<string, string>>

/** The Debian revision of the packages of `installReleased`. It is lower than those of pkgs.k8s.io. */
export const releasedRevision = '0released'

export const sourceFact = defineFact<Source>('source')

/** The versions that a host without packages will get from upstream. */
export const packagesFact = (host: string): Fact<PackageVersions> => defineFact(`packages of ${host}`)

export const sourceOf = (view: RoleView): Late<Source> => view.lab.fact(sourceFact)

/**
 * Package versions for a host that has none yet, if they come from upstream: the fact `packages of HOST`. With a series
 * only, the host chooses the patch; an error says why there is no version; undefined means not known yet.
 */
export interface PackageVersions {
  readonly kubernetes: string | AndamioError | undefined
  readonly cniPlugins: string | AndamioError | undefined
  readonly containerd: string | AndamioError | undefined
}

/** Name and variables of the role that installs Kubernetes. */
export const kubernetesVars = {
  name: 'kubernetes',
  vars: {
    /** Such as `1.38.0`. Raising it upgrades the lab. By default, a new lab gets this release's, and keeps it. */
    version: '',
  },
}

/** The version of Kubernetes that the inventory pins. */
export function pinnedVersion({ lab }: Pick<RoleView, 'lab'>): string | undefined {
  const [host] = lab.hostsOf(controlPlaneGroup)
  // YAML reads 1.37 as a number, and roles are evaluated before that is reported.
  return (host && String(lab.varsOf(host, kubernetesVars).version)) || undefined
}

/** The pinned Kubernetes version, or the lab's own. With upstream and no pin, the installed patch may differ. */
export const desiredVersion = (view: Pick<RoleView, 'lab'>): string =>
  pinnedVersion(view) ?? softwareOf(view).versions.kubernetes

/** Each repository of Kubernetes has the CNI plugins of its time, and any of this major version will do. */
export const cniSeries = '1'

/** What all versions begin with that a lab accepts from upstream: the minor that it has recorded. */
const seriesOf = (view: Pick<RoleView, 'lab'>, product: keyof PackageVersions): string =>
  product === 'cniPlugins' ? cniSeries : minorOf(softwareOf(view).versions[product])

/** The version that a host gets. The mirror has one version per product; upstream may have newer patches. */
export function versionOf(view: RoleView, product: keyof PackageVersions): Eventual<string> {
  const pinned = product === 'kubernetes' && pinnedVersion(view)
  if (pinned) return pinned
  if (view.lab.source === 'mirror') return softwareOf(view).versions[product]
  const all = view.lab.fact(packagesFact(view.host))
  return new Late(`newest ${seriesOf(view, product)} that is offered`, () => {
    const version = all.value?.[product]
    if (version instanceof AndamioError) throw version
    return version
  })
}

/** The images of a cluster's own pods, in the lab's versions. For upstream's patch of Kubernetes, see `kubernetesImage`. */
export function clusterImages(view: Pick<RoleView, 'lab'>): ReturnType<typeof imagesOf> {
  const kubernetes = desiredVersion(view)
  const { etcd, coredns } = componentVersionsOf(kubernetes)
  return {
    ...imagesOf(view.lab.source, softwareOf(view).versions.flannel),
    ...kubernetesImages(kubernetes),
    etcd: etcdImage(etcd),
    coredns: corednsImage(coredns),
  }
}

/** A Kubernetes image in the version that the host gets. */
export function kubernetesImage(view: RoleView, name: keyof ReturnType<typeof kubernetesImages>): Eventual<string> {
  const version = versionOf(view, 'kubernetes')
  if (!(version instanceof Late)) return kubernetesImages(version)[name]
  return new Late(kubernetesImages(seriesOf(view, 'kubernetes'))[name], () => {
    const known = version.value
    return known === undefined ? undefined : kubernetesImages(known)[name]
  })
}

/** A package in the version from `versionOf`. With upstream, an installed version of the same series is kept. */
export function packageOf(view: RoleView, product: keyof PackageVersions, name: string): AptPackage {
  const version = versionOf(view, product)
  if (!(version instanceof Late)) {
    const first = softwareOf(view).createdWith[product]
    const hasEarlierNodes = product !== 'kubernetes' && first !== versions[product].version
    return { name, version: `${version}-*`, ...(hasEarlierNodes && { keeps: `${minorOf(first)}.*` }) }
  }
  const series = seriesOf(view, product)
  return {
    name,
    version: version.map(known => (known === series ? `${series}.*` : `${known}-*`)),
    keeps: `${series}.*`,
  }
}

/** Operating system of the host, known once it answers: Docker has a repository for each distribution. */
export const osOf = (view: RoleView): Late<HostFacts['os']> => view.lab.fact(osFact(view.host))

/** IPv4 addresses of the host, known once it answers. */
export const ownAddressesOf = (view: Pick<RoleView, 'host' | 'lab'>): Late<readonly string[]> =>
  view.lab.fact(addressesFact(view.host))

/** Combines two late values. */
export function combineLate<A, B, C>(a: Late<A>, b: Late<B>, make: (a: A, b: B) => C): Late<C> {
  return new Late(`${a.what}, ${b.what}`, () => {
    const [one, other] = [a.value, b.value]
    return one === undefined || other === undefined ? undefined : make(one, other)
  })
}
