// Checks the upstream downloads that a new lab needs: signing keys, packages, images and the Vagrant box.
import { fileURLToPath } from 'node:url'
import { explainRequestError } from '../../../engine/connection/proxy.ts'
import { AndamioError } from '../../../engine/errors.ts'
import type { InventoryHost, LabHosts } from '../../../engine/inventory/lab.ts'
import { hasHosts } from '../../../engine/play/context.ts'
import type { RoleView } from '../../../engine/play/roles/role.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { CheckFailed, expect } from '../../../engine/play/steps/checks.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { releaseOf } from '../../../engine/provider/apt-sources.ts'
import { counted } from '../../../engine/report/text.ts'
import { absent } from '../../../engine/resource/resource.ts'
import { checkedKey } from '../../../engine/resources/apt-repository.ts'
import { lastExpiry } from '../../../engine/resources/openpgp.ts'
import { buildsFor, requireBuildTools } from '../../../kube/images/build.ts'
import { registryOf } from '../../../kube/images/build-failures.ts'
import { buildContext } from '../../../kube/images/context.ts'
import { normalizeImageName } from '../../../kube/images/dockerfile.ts'
import { architectureIn } from '../../../kube/images/platform.ts'
import { upstreamVersion } from '../../../kube/package-lists.ts'
import { RegistryError } from '../../../kube/registry/client.ts'
import { AddressRefused, inspectImage, type PullSettings } from '../../../kube/registry/inspect.ts'
import { clusterImages, desiredVersion, pinnedVersion, type Source } from '../../../kube/source.ts'
import { containersIn, keyFor, systemImages } from '../../../kube/systems/images.ts'
import { systemsOf } from '../../../kube/systems/system.ts'
import {
  architectureOf,
  choosePackageVersions,
  fetchPackageLists,
  isAirGapped,
  originsFrom,
  type PackageLists,
  type Platform,
  packageUnavailableError,
  type Vendor,
  vendors,
} from '../../../kube/upstream.ts'
import { readAccess } from '../../../kube/upstream-access.ts'
import { laterKeyUrls, renewalDays } from '../../../kube/upstream-keys.ts'
import { kubernetesImages, officialImages } from '../../../kube/versions.ts'
import { boxAdvice, boxOf, checkBox, defaultBox } from '../../../providers/vagrant/box.ts'
import { allImages, buildsInLab, platformOf, referenceOf } from '../../../roles/images/role.ts'
import { checkReleases, takesReleases } from './expired-key.ts'
import { buildEnvironmentOf } from './mirror.ts'

export interface UpstreamCheck {
  readonly id: string
  readonly title: string
  /** Whether this run certainly needs the download. Only then is an `AndamioError` fatal; all else is a warning. */
  readonly isNeeded: boolean
  /** Runs the check and returns a summary. */
  look(): Promise<string>
}

/** Reads the package lists first, because they decide the image versions. `startTimeout` is called per check. */
export async function listUpstreamChecks(
  run: Run,
  keys: Promise<Source>,
  startTimeout: () => AbortSignal,
): Promise<readonly UpstreamCheck[]> {
  const { lab } = run
  const view = run.view(sharedTarget)
  const origins = originsFrom(lab.vars.upstream)
  const creates = (group: string): boolean =>
    run.hosts.inGroup(group).some(host => run.hosts.found.get(host)?.is === 'absent')
  const createsNode = creates('cluster') && run.options.onlyRoles === undefined
  const architecture = plannedArchitecture(run)
  const arch = architecture === 'arm64' ? 'aarch64' : 'x86_64'
  const nodes = lab.hosts.filter(({ groups }) => groups.includes('cluster'))
  const platforms = nodes.flatMap(host => plannedOs(lab, host) ?? []).map(os => ({ os, arch }))
  const { registries } = readAccess(run.view(nodes[0]?.name ?? sharedTarget))
  const offer = await fetchPackageLists(origins, platforms, startTimeout(), desiredVersion(view))
  const { kubernetes: newest, cniPlugins } = choosePackageVersions(offer, {
    platform: platforms[0],
    controlPlane: absent,
    kubernetes: desiredVersion(view),
  })
  const version = pinnedVersion(view) ?? (typeof newest === 'string' ? newest : desiredVersion(view))
  const pulled = [...listImages(view, version, !run.options.traits?.buildsLab)].filter(
    ([name]) => !isAirGapped(origins) || registryOf(name) in registries,
  )
  const hasBox = lab.provider === 'vagrant' && !lab.settings.folder && (!isAirGapped(origins) || lab.settings.boxSha256)
  return [
    ...vendors.map(vendor => ({
      id: `upstream-key-${vendor}`,
      title: `Signing key of ${origins[vendor].url}`,
      isNeeded: createsNode,
      async look() {
        const source = await keys
        if (vendor === 'docker' || !takesReleases(run, source))
          return checkKey(vendor, source, new Date(), origins[vendor].keyUrl)
        const released = { kubeadm: version, ...(typeof cniPlugins === 'string' && { 'kubernetes-cni': cniPlugins }) }
        return checkReleases(source.kubernetes, released, architecture, startTimeout())
      },
    })),
    {
      id: 'upstream-packages',
      title: `Packages for ${architecture}`,
      isNeeded: createsNode,
      look: async () => checkPackages(offer, platforms, view),
    },
    ...pulled.map(([name, { isCertain, platform }]) => ({
      id: `upstream-image-${name}`,
      title: name,
      isNeeded: isNewLab(run) && isCertain,
      look: () => checkImage(name, architectureIn(platform), registries[registryOf(name)] ?? {}, startTimeout()),
    })),
    buildCheck(run),
    ...(hasBox ? [boxCheck(lab, creates('all'), startTimeout())] : []),
  ]
}

/** The only check that needs no network. */
export function buildCheck(run: Run): UpstreamCheck {
  const architecture = plannedArchitecture(run)
  return {
    id: 'upstream-builds',
    title: `Builds for ${architecture}`,
    isNeeded: isNewLab(run),
    look: () => checkBuilds(run, architecture),
  }
}

const isNewLab = (run: Run): boolean => !hasHosts(run.hosts) && !run.hosts.isPartial
const plannedArchitecture = (run: Run): string => architectureIn(platformOf(run.view(sharedTarget)))

const boxCheck = (lab: LabHosts, isNeeded: boolean, signal: AbortSignal): UpstreamCheck => ({
  id: 'upstream-box',
  title: 'Vagrant box',
  isNeeded,
  look: () =>
    checkBox(boxOf(lab), signal).catch(error => {
      if (error instanceof AndamioError) throw error
      throw new CheckFailed(`Cannot check the box: ${explainRequestError(error).cause}`, boxAdvice)
    }),
})

const releases = [
  { id: 'debian', codename: 'bookworm', pattern: /bookworm|debian-?12/ },
  { id: 'debian', codename: 'trixie', pattern: /trixie|debian-?13/ },
  { id: 'ubuntu', codename: 'jammy', pattern: /jammy|(^|ubuntu-?)22\.?04/ },
  { id: 'ubuntu', codename: 'noble', pattern: /noble|(^|ubuntu-?)24\.?04/ },
  { id: 'ubuntu', codename: 'resolute', pattern: /resolute|(^|ubuntu-?)26\.?04/ },
]

/** The release that the provider will give a host, if the inventory shows it. */
function plannedOs(lab: LabHosts, host: InventoryHost): Platform['os'] | undefined {
  const { image, folder, box = defaultBox, release = 'noble' } = lab.settings
  if (image || folder) return undefined
  const names = {
    local: releaseOf(lab, host),
    docker: 'bookworm',
    ec2: 'noble',
    multipass: release,
    vagrant: box,
    static: '',
  }
  return releases.find(({ pattern }) => pattern.test(String(names[lab.provider])))
}

export function checkKey(vendor: Vendor, source: Pick<Source, Vendor>, now: Date, keyUrl: string): string {
  const { url, key, fingerprint } = source[vendor]
  const expiry = lastExpiry(checkedKey(vendor, key, fingerprint))
  if (expiry === undefined) return `${fingerprint}, does not expire`
  const date = expiry.toISOString().slice(0, 10)
  const days = Math.ceil((expiry.getTime() - now.getTime()) / 86_400_000)
  if (days <= 0)
    throw new AndamioError({
      code: 'apt-key-expired',
      message: `The signing key of ${url} expired on ${date}`,
      cause: `no extended key is at ${[keyUrl, ...laterKeyUrls(keyUrl)].join(', ')}`,
      next: `Run again when its publisher has extended it. If the extended key is at another URL, set vars: { upstream: { ${vendor}KeyUrl: URL } }.`,
    })
  const warning = `The signing key of ${url} expires on ${date}, in ${counted(days, 'day')}`
  expect(
    days > renewalDays,
    warning,
    'Nodes keep running, but new ones then need the extended key, which up looks for.',
  )
  return `${fingerprint}, valid until ${date}`
}

function checkPackages(offer: PackageLists, platforms: readonly Platform[], view: RoleView): string {
  const pinned = pinnedVersion(view)
  const found = (platforms.length > 0 ? platforms : [undefined]).flatMap(platform => {
    const { kubernetes, cniPlugins, containerd } = choosePackageVersions(offer, {
      platform,
      controlPlane: absent,
      kubernetes: desiredVersion(view),
    })
    const kubeadm = pinned ? findPinned(offer, pinned, architectureOf(platform ?? { arch: 'x86_64' })) : kubernetes
    return Object.entries({ kubeadm, 'kubernetes-cni': cniPlugins, 'containerd.io': containerd })
  })
  const missing = found.flatMap(([, version]) => (version instanceof AndamioError ? [version] : []))
  if (missing.length > 0) throw new AggregateError(missing)
  expect(offer.unread.length === 0, describeUnreadableLists(offer))
  return [...new Set(found.flatMap(([name, version]) => (version ? `${name} ${version}` : [])))].join(', ')
}

export const describeUnreadableLists = ({ unread }: PackageLists): string =>
  `Cannot read the package lists of upstream, so newer patches are not known here: ${unread.join(', ')}`

function findPinned({ kubernetes: list }: PackageLists, pinned: string, architecture: string): string | AndamioError {
  const offered = list?.filter(one => one.name === 'kubeadm' && one.architecture === architecture)
  if (!offered || offered.some(({ version }) => upstreamVersion(version) === pinned)) return pinned
  const { failure } = packageUnavailableError(offered, { names: ['kubeadm'], minor: pinned, architecture })
  return new AndamioError({ ...failure, next: 'Set one of these in vars: { kubernetes: { version } }.' })
}

interface Pull {
  readonly platform: string
  /** An app's pod may have a pull secret or never start, and a build on this machine may have its base image already. */
  readonly isCertain: boolean
}

/** The images that the lab pulls, by name. `up` checks the pods' images in lab/apps/check/unpullable-images.ts. */
function listImages(view: RoleView, version: string, withApps: boolean): ReadonlyMap<string, Pull> {
  const cluster = { ...clusterImages(view), ...kubernetesImages(version) }
  const systems = systemsOf(view)
  const official = systemImages(systems, platformOf(view))
    .map(({ context }) => referenceOf(view, context))
    .filter(name => Object.values(officialImages).includes(name))
  const onHost = buildsInLab(view)
  const basePlatforms = allImages(view)
    .flatMap(image => {
      const compilation = onHost && image.program?.hostBuild?.(image)
      return [...buildsFor(image), ...(compilation ? [buildContext(compilation, image.platform)] : [])]
    })
    .flatMap(build => build.bases.map(({ reference, platform = build.platform }) => [reference, platform] as const))
  const bases = basePlatforms.map(([reference]) => reference)
  const appImages = systems.flatMap(({ use: { documents = [], builds = {} } }) =>
    containersIn(documents.map(({ object }) => object))
      .filter(({ image }) => keyFor(image, Object.keys(builds)) === undefined)
      .flatMap(({ image }) => normalizeImageName(image) ?? []),
  )
  const certain = [...Object.values(cluster), ...official, ...(onHost ? bases : [])]
  const names = [...certain, ...bases, ...(withApps ? appImages : [])].filter(name => !onlyInLab.test(registryOf(name)))
  const platforms = new Map(basePlatforms)
  return new Map(
    names.map(name => [name, { isCertain: certain.includes(name), platform: platforms.get(name) ?? platformOf(view) }]),
  )
}

/** Registry names that resolve to another server on this machine than on a node. */
const onlyInLab = /^([^.]+|127\..*|.*\.(internal|local|localhost|svc))(:\d+)?$/

/** Warn if the rate limit leaves fewer pulls than a small lab needs. */
const minPullsLeft = 10

export async function checkImage(
  name: string,
  architecture: string,
  settings: PullSettings,
  signal: AbortSignal,
): Promise<string> {
  const registry = registryOf(name)
  const server = settings.mirror ?? registry
  const rateLimitAdvice = `Set a mirror or a login for this registry in upstream.registries (docs/guides/network.md).`
  const rateLimitMessage = `This machine's IP address is at or near the rate limit of ${server}`
  const { architectures, pullsLeft } = await inspectImage(name, architecture, settings, signal).catch(error => {
    const status = error instanceof RegistryError ? error.status : undefined
    expect(status !== 429, rateLimitMessage, rateLimitAdvice)
    expect(
      status !== 401 || !settings.login,
      `${server} refuses the login`,
      'Check user and passwordFile, and the names of its images.',
    )
    expect(
      !(error instanceof AddressRefused),
      `${server}, or a filter of this network, refuses this machine's address (HTTP 403)`,
      'If the hosts share that address, their pulls will fail: ' +
        'use another network, or a mirror in upstream.registries (docs/guides/network.md).',
    )
    expect(status !== 401 && status !== 403, `The image ${name} is private, or does not exist`, 'Check its name.')
    const { cause, next } = explainRequestError(error)
    throw new CheckFailed(`Cannot check the images of ${server} from this machine: ${cause}`, next)
  })
  if (architectures.length === 0) {
    expect(!settings.mirror, `The mirror ${server} lacks images`, `Hosts will ask ${registry} for them.`)
    throw new AndamioError({
      code: 'base-image-unknown',
      message: `The image ${name} does not exist`,
      next: 'Correct its name or tag.',
    })
  }
  if (!architectures.includes(architecture))
    throw new AndamioError({
      code: 'image-platform',
      message: `The image ${name} does not exist for ${architecture}`,
      cause: `it has ${architectures.join(', ')}`,
      next: 'Use another image, or hosts of an architecture that the image supports.',
    })
  expect(pullsLeft === undefined || pullsLeft >= minPullsLeft, rateLimitMessage, rateLimitAdvice)
  return pullsLeft === undefined ? architecture : `${architecture}, ${pullsLeft} pulls left`
}

/** Our images of programs that conda-forge has only for amd64, and how to do without each. */
const amd64Only = new Map([
  [
    'images/helm',
    "Remove the system helm from the inventory: `kubeconfig --merge` lets this machine's Helm use the lab.",
  ],
  ['images/ingress', 'Remove images.buildLocally from the inventory: nodes then pull the official image.'],
])

async function checkBuilds(run: Run, architecture: string): Promise<string> {
  const { lab } = run
  const view = run.view(sharedTarget)
  const builds = allImages(view)
  for (const [path, next] of architecture === 'amd64' ? [] : amd64Only) {
    const image = builds.find(({ folder }) => folder === fileURLToPath(new URL(`../../../${path}`, import.meta.url)))
    if (!image) continue
    const message = `The image ${image.name} cannot be built for ${architecture}`
    throw new AndamioError({
      code: 'image-platform',
      message,
      cause: 'conda-forge has its program only for amd64',
      next,
    })
  }
  if (buildsInLab(view) && lab.hosts.every(host => plannedOs(lab, host)?.codename === 'jammy'))
    await requireBuildTools(builds, buildEnvironmentOf(run)).catch((error: Error) => {
      throw new AndamioError({
        code: 'builder-unfit',
        message: 'Hosts with Ubuntu 22.04 cannot build images, and neither can this machine',
        cause: error.message,
        next: 'Use Ubuntu 24.04 or Debian 12, or install Docker and Go here.',
      })
    })
  return counted(builds.length, 'image')
}
