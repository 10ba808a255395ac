import type { HttpOptions } from '../engine/connection/http-get.ts'
import { explainRequestError } from '../engine/connection/proxy.ts'
import { AndamioError } from '../engine/errors.ts'
import { defineFact } from '../engine/play/roles/fact.ts'
import type { Failure, Json } from '../engine/report/events.ts'
import type { HostFacts } from '../engine/resource/host.ts'
import type { Answer } from '../engine/resource/resource.ts'
import { fetchPackages, newestPatch, type OfferedPackage, type PackageQuery, upstreamVersion } from './package-lists.ts'
import { type AptOrigin, cniSeries, type PackageVersions, type Source } from './source.ts'
import { expiresWithin, type KeyUnreadable, matchesFingerprint, readKey } from './upstream-keys.ts'
import { minorOf, versions } from './versions.ts'

/** An apt repository whose signing key has not been downloaded yet. */
export interface KeyedOrigin {
  readonly url: string
  readonly keyUrl: string
  readonly fingerprint: string
}

const minor = minorOf(versions.kubernetes.version)

export const upstreamOrigins = {
  kubernetes: {
    url: 'https://pkgs.k8s.io',
    keyUrl: `https://pkgs.k8s.io/core:/stable:/v${minor}/deb/Release.key`,
    // `isv:kubernetes OBS Project`, for all minors. Its expiry is extended in place: the fingerprint does not change.
    fingerprint: 'DE15B14486CD377B9E876E1A234654DA9A296436',
  },
  docker: {
    url: 'https://download.docker.com',
    keyUrl: 'https://download.docker.com/linux/debian/gpg',
    fingerprint: '9DC858229FC7DD38854AE2D88D81803C0EBFCD88',
  },
} as const satisfies Record<string, KeyedOrigin>

/** Variables for a copy of upstream, which may have its own keys, and for proxies and logins (upstream-access.ts). */
export const upstreamVars = {
  kubernetesUrl: upstreamOrigins.kubernetes.url as string,
  kubernetesKeyUrl: upstreamOrigins.kubernetes.keyUrl as string,
  kubernetesFingerprint: upstreamOrigins.kubernetes.fingerprint as string,
  dockerUrl: upstreamOrigins.docker.url as string,
  dockerKeyUrl: upstreamOrigins.docker.keyUrl as string,
  dockerFingerprint: upstreamOrigins.docker.fingerprint as string,
  proxy: null,
  registries: {},
}

export const vendors = ['kubernetes', 'docker'] as const
export type Vendor = (typeof vendors)[number]
export type Origins = Readonly<Record<Vendor, KeyedOrigin>>

/** `exampleVars` are the variables of a validated inventory, all strings. */
export function originsFrom(given: Partial<Record<string, Json>> = {}): Origins {
  const { kubernetesUrl, kubernetesKeyUrl, kubernetesFingerprint, dockerUrl, dockerKeyUrl, dockerFingerprint } = {
    ...upstreamVars,
    ...(given as Partial<typeof upstreamVars>),
  }
  return {
    kubernetes: { url: kubernetesUrl, keyUrl: kubernetesKeyUrl, fingerprint: kubernetesFingerprint },
    docker: { url: dockerUrl, keyUrl: dockerKeyUrl, fingerprint: dockerFingerprint },
  }
}

/** A lab with its own copies of both repositories contacts no public server. */
export const isAirGapped = (origins: Origins): boolean =>
  vendors.every(vendor => origins[vendor].keyUrl !== upstreamOrigins[vendor].keyUrl)

/** Alternatives for a lab that cannot reach upstream. */
export interface UpstreamAlternatives {
  /** The lab's hosts can install from a mirror on this machine. */
  readonly mirror: boolean
}

/** Some key is unknown because its server did not answer, and no key is known to be wrong. */
export class UpstreamUnreachable extends AndamioError {}

/** Upstream as a lab's source, with the keys that it offers today. */
export async function upstreamSource(
  signal: AbortSignal,
  origins: Origins,
  alternatives: UpstreamAlternatives,
  options?: HttpOptions,
): Promise<Source> {
  const [kubernetes, docker] = await Promise.allSettled(vendors.map(name => withKey(origins[name], signal, options)))
  if (kubernetes?.status === 'fulfilled' && docker?.status === 'fulfilled')
    return { kubernetes: kubernetes.value, docker: docker.value, mirrors: {} }
  const failed = vendors.flatMap((name, i) => {
    const result = [kubernetes, docker][i]
    return result?.status === 'rejected' ? [{ name, url: origins[name].url, error: result.reason }] : []
  })
  const failure = describeUnreadableKeys(failed, alternatives)
  const read = [kubernetes, docker].flatMap(result => (result?.status === 'fulfilled' ? result.value : []))
  const isOnlyUnreachable =
    failed.every(({ error }) => error.isUnreachable) &&
    read.every(({ key, fingerprint }) => matchesFingerprint(key, fingerprint) && !expiresWithin(key, 0))
  throw isOnlyUnreachable ? new UpstreamUnreachable(failure) : new AndamioError(failure)
}

const withKey = async (
  { url, keyUrl, fingerprint }: KeyedOrigin,
  signal: AbortSignal,
  options?: HttpOptions,
): Promise<AptOrigin> => ({
  url,
  fingerprint,
  key: await readKey(keyUrl, fingerprint, signal, options),
})

interface KeyFailure {
  readonly name: Vendor
  readonly url: string
  readonly error: KeyUnreadable
}

/** One error for all keys that could not be read, because they usually have the same cause. */
function describeUnreadableKeys(failed: readonly KeyFailure[], { mirror }: UpstreamAlternatives): Failure {
  const exampleVars = failed.map(({ name }) => `${name}Url: ..., ${name}KeyUrl: ...`).join(', ')
  const advice = [...new Set(failed.map(({ error }) => error.next))].join(' ')
  return {
    code: 'upstream-key-unreadable',
    message: `The ${failed.length > 1 ? 'keys' : 'key'} of ${failed.map(({ url }) => url).join(' and ')} cannot be read.`,
    place: failed.map(({ error }) => error.url).join('\n'),
    cause: [...new Set(failed.map(({ error }) => error.message))].join('; '),
    next: mirror
      ? `${advice} Or use an inventory with \`source: mirror\`, which needs no internet once the mirror is built or imported.`
      : `${advice} If only a copy of the repository is reachable, set its URLs: vars: { upstream: { ${exampleVars} } } (docs/reference/inventory.md).`,
  }
}

/** An architecture and OS release. Repositories have separate packages for each platform. */
export type Platform = Pick<HostFacts, 'arch'> & { readonly os: Pick<HostFacts['os'], 'id' | 'codename'> }

/** Package lists of upstream today, and those that could not be read. */
export interface PackageLists {
  readonly kubernetes: readonly OfferedPackage[] | undefined
  /** Undefined if the host's platform is unknown, or its list could not be read. */
  docker(platform: Platform | undefined): readonly OfferedPackage[] | undefined
  readonly unread: readonly string[]
}

/** Architecture in dpkg's notation. */
export const architectureOf = ({ arch }: Pick<Platform, 'arch'>): string => (arch === 'aarch64' ? 'arm64' : 'amd64')
const dockerFolder = (platform: Platform): string =>
  `linux/${platform.os.id}/dists/${platform.os.codename}/stable/binary-${architectureOf(platform)}`

/**
 * Reads the package lists for hosts of these platforms, each list once. They are read here and not by apt on the hosts,
 * so that a check can name versions before a host or its repositories exist.
 */
export async function fetchPackageLists(
  { kubernetes, docker }: Origins,
  platforms: readonly Platform[],
  signal: AbortSignal,
  kubernetesVersion: string = versions.kubernetes.version,
): Promise<PackageLists> {
  const unread: string[] = []
  const readList = async (bases: readonly string[], folder: string) => {
    const causes: string[] = []
    for (const base of bases) {
      try {
        return await fetchPackages(`${base}/${folder}`, signal)
      } catch (error) {
        // A list whose download times out counts as unread.
        if (signal.reason?.name !== 'TimeoutError') signal.throwIfAborted()
        causes.push(explainRequestError(error).cause)
      }
    }
    unread.push(`${folder} (${causes[0] ?? 'the inventory sets only a key URL'})`)
    return undefined
  }
  const folders = [...new Set(platforms.map(dockerFolder))]
  const kubernetesBases = baseUrlsOf(kubernetes, upstreamOrigins.kubernetes, /\/core:\/.*$/)
  const dockerBases = baseUrlsOf(docker, upstreamOrigins.docker, /\/linux\/[^/]*\/gpg$/)
  const [kubernetesList, ...dockerLists] = await Promise.all([
    readList(kubernetesBases, `core:/stable:/v${minorOf(kubernetesVersion)}/deb`),
    ...folders.map(folder => readList(dockerBases, folder)),
  ])
  return {
    kubernetes: kubernetesList,
    docker: platform => (platform ? dockerLists[folders.indexOf(dockerFolder(platform))] : undefined),
    unread,
  }
}

/**
 * URL where this machine reads a repository's lists: the one in the inventory, else the folder of the key. Hosts may
 * resolve upstream's name to another server, so if only the key URL is overridden, and its path has an unknown layout,
 * no server is used: upstream itself may be unreachable from here, or have other packages than the hosts see.
 */
function baseUrlsOf({ url, keyUrl }: KeyedOrigin, official: KeyedOrigin, keyPathPattern: RegExp): readonly string[] {
  const besideKey = keyPathPattern.test(keyUrl) ? [keyUrl.replace(keyPathPattern, '')] : []
  return url === official.url ? besideKey : [...new Set([url, ...besideKey])]
}

export interface NewHost {
  /** Undefined before the host exists. */
  readonly platform: Platform | undefined
  /** Kubernetes patch version of the control plane. */
  readonly controlPlane: Answer<string>
  /** The lab's version of Kubernetes, whose minor the host gets. Default: that of a new lab. */
  readonly kubernetes?: string
}

/**
 * Package versions for a host that has none yet: upstream's newest patches of the lab's minors, and for
 * Kubernetes the control plane's patch if there is one. If a list could not be read: the lab's version of Kubernetes,
 * which pkgs.k8s.io keeps, and the CNI plugins and the patch of containerd that the host finds.
 */
export function choosePackageVersions(lists: PackageLists, host: NewHost): PackageVersions {
  const { platform, controlPlane, kubernetes = versions.kubernetes.version } = host
  const architecture = architectureOf(platform ?? { arch: 'x86_64' })
  const newest = (list: readonly OfferedPackage[] | undefined, names: readonly string[], minor: string) => {
    if (!list) return undefined
    const query = { names, minor, architecture }
    return newestPatch(list, query) ?? packageUnavailableError(list, query)
  }
  const containerd = minorOf(versions.containerd.version)
  const kubernetesFor = (cluster: Answer<string>) => {
    if (cluster.is === 'present') return cluster.state
    if (cluster.is === 'unknown') return undefined
    return newest(lists.kubernetes, ['kubeadm', 'kubelet', 'kubectl'], minorOf(kubernetes)) ?? kubernetes
  }
  return {
    kubernetes: kubernetesFor(controlPlane),
    cniPlugins: newest(lists.kubernetes, ['kubernetes-cni'], cniSeries) ?? cniSeries,
    containerd: newest(lists.docker(platform), ['containerd.io'], containerd) ?? (platform && containerd),
  }
}

export function packageUnavailableError(
  list: readonly OfferedPackage[],
  { names, minor, architecture }: PackageQuery,
): AndamioError {
  const others = list.filter(one => names.includes(one.name) && one.architecture === architecture)
  const available = [...new Set(others.map(({ version }) => upstreamVersion(version)))]
  return new AndamioError({
    code: 'package-not-offered',
    message: `The repository offers no ${names.join(', ')} ${minor} for ${architecture}`,
    cause: available.length > 0 ? `it has ${available.join(', ')}` : 'it has no version at all',
    next: `This project is tested with ${minor}. Add it to your copy of upstream, or use hosts with a release of Debian or Ubuntu that has it.`,
  })
}

export const packageListsFact = defineFact<PackageLists>('upstream offer')
