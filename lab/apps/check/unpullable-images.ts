/** Finds app images that cannot be pulled. A finding is an error only if it also holds on the machine that pulls. */

import { setMaxListeners } from 'node:events'
import { join } from 'node:path'
import { withTimeout } from '../../../engine/connection/failures.ts'
import { explainRequestError } from '../../../engine/connection/proxy.ts'
import { errorIf } from '../../../engine/errors.ts'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { nearestImage } from '../../../kube/images/base-images.ts'
import { BuildCache } from '../../../kube/images/build-cache.ts'
import { registryOf } from '../../../kube/images/build-failures.ts'
import { normalizeImageName } from '../../../kube/images/dockerfile.ts'
import { ImageCache } from '../../../kube/images/image-cache.ts'
import { listLoadedNames } from '../../../kube/images/loaded.ts'
import { hasHostsOnThisMachine, PublicImageCache } from '../../../kube/images/public-cache.ts'
import { hasBuildahMirror, hasPulled } from '../../../kube/images/pulled-bases.ts'
import { type Declared, indexBy } from '../../../kube/manifest/catalog.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { containerFields, podSpecOf, valuesAt } from '../../../kube/manifest/references.ts'
import { RegistryError } from '../../../kube/registry/client.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import {
  inspectImage,
  isInternalRegistry,
  mayAskRegistries,
  type PullSettings,
} from '../../../kube/registry/inspect.ts'
import { repositoryOf, systemImages } from '../../../kube/systems/images.ts'
import { systemsOf } from '../../../kube/systems/system.ts'
import { isAirGapped, originsFrom } from '../../../kube/upstream.ts'
import { readAccess, type UpstreamAccess } from '../../../kube/upstream-access.ts'
import { platformOf } from '../../../roles/images/role.ts'
import { findPlatform } from '../../inventory/platform.ts'
import { imageOf } from '../read/dockerfile.ts'
import type { Finding } from './finding.ts'
import { type AppImageUse, isLoaded, namesOf } from './image-origins.ts'
import { mustStart } from './scheduling.ts'

/** Timeout for all requests together. */
const limitSeconds = 5

type Availability =
  | { readonly is: 'missing' | 'private' }
  | { readonly is: 'offered'; readonly pullsLeft?: number | undefined }
  | { readonly is: 'foreign'; readonly architectures: readonly string[] }
  | { readonly is: 'unreachable' | 'unknown'; readonly why: string }

/** Selects the images to look up in registries. With `source: upstream`, upstream-checks.ts covers base images. */
export function selectExternalImages(
  { options, lab, stateFolder }: Run,
  uses: readonly AppImageUse[],
): readonly AppImageUse[] {
  if (!options.traits?.buildsLab || !mayAskRegistries()) return []
  const loaded = listLoadedNames(stateFolder)
  return uses
    .filter(use => !isLoaded(use, loaded))
    .filter(
      ({ isNeeded, isMirrored, reference }) => isNeeded && !isMirrored && !isInternalRegistry(registryOf(reference)),
    )
    .filter(({ dockerfile }) => !dockerfile || lab.source === 'mirror')
}

/** Queries the registries for the images that the lab lacks. `reader` shows which ones an existing cluster has. */
export async function findUnavailableImages(
  run: Run,
  uses: readonly AppImageUse[],
  reader?: ClusterReader,
): Promise<readonly Finding[]> {
  const outside = selectExternalImages(run, uses)
  if (outside.length === 0) return []
  if (run.lab.source === 'upstream') await findPlatform(run)
  const access = readAccess(run.view(run.hosts.inGroup('cluster')[0] ?? sharedTarget))
  const lacking = await selectMissing(run, outside, reader)
  const queried =
    run.lab.source === 'upstream' && isAirGapped(originsFrom(run.lab.vars.upstream))
      ? lacking.filter(use => registryOf(use.reference) in access.registries)
      : lacking
  const results = await queryRegistries(run, queried, access)
  const checked = queried.map(use => ({
    use,
    result: adjustForPuller(run.lab, use, results.get(queryKeyOf(use)), access),
  }))
  const causes = indexBy(checked, ({ use, result }) => {
    if (result.is === 'offered') return []
    return [result.is === 'unreachable' || result.is === 'unknown' ? result.is : use.reference]
  })
  const unavailable = [...causes.values()].flatMap(group => {
    const groupUses = group.map(({ use }) => use)
    return group[0] ? describe(group[0].result, group[0].use, groupUses, run.lab) : []
  })
  return [...unavailable, ...findRateLimits(run.lab, queried, results, access)]
}

/** Warns of each registry whose rate limit has fewer pulls left than the lab may need. */
function findRateLimits(
  lab: LabHosts,
  uses: readonly AppImageUse[],
  results: ReadonlyMap<string, Availability>,
  access: UpstreamAccess,
): readonly Finding[] {
  const limited = uses.flatMap(use => {
    const result = results.get(queryKeyOf(use))
    // Without a login the limit belongs to an address, and instances have their own.
    const isShared = lab.provider !== 'ec2' || settingsFor(use, access).login !== undefined
    return isShared && result?.is === 'offered' && result.pullsLeft !== undefined ? { use, left: result.pullsLeft } : []
  })
  const workers = lab.groups.get('workers')?.length || 1
  // The lab's registry fetches a public image once. What the plan has found with a login may be private.
  const isCached = (use: AppImageUse): boolean =>
    hasRegistry(lab) && (!settingsFor(use, access).login || use.reference.startsWith('docker.io/library/'))
  const countPulls = (same: readonly AppImageUse[]): number =>
    Math.min(
      same.every(isCached) ? 1 : workers,
      same.reduce((pods, use) => pods + countPullers(use), 0),
    )
  return [...Map.groupBy(limited, ({ use }) => registryOf(use.reference)).values()].flatMap((group): Finding | [] => {
    const uses = group.map(({ use }) => use)
    const left = Math.min(...group.map(({ left }) => left))
    const needed = Map.groupBy(uses, queryKeyOf)
      .values()
      .reduce((sum, same) => sum + countPulls(same), 0)
    if (left >= needed || !uses[0]) return []
    const { declared, path } = uses[0]
    return {
      declared,
      path,
      severity: 'warning',
      message: `The rate limit of ${registriesOf(uses)} has too few pulls left for ${namesOf(uses)}: ${left} of ${needed}`,
      next: 'Set a login or a mirror in upstream.registries (docs/guides/network.md), or run the command later.',
    }
  })
}

/** A build pulls once, and so does each node that gets a pod. */
function countPullers({ dockerfile, declared: { object } }: AppImageUse): number {
  if (dockerfile) return 1
  return object.kind === 'DaemonSet' ? Number.POSITIVE_INFINITY : Number(fieldAt(object, ['spec', 'replicas']) ?? 1)
}

/**
 * Images of `localhost` that are neither built nor loaded. The author's machine had a registry there, and a node has
 * none, unless the user has prepared the hosts, or a pod or a Service of the lab takes that port.
 */
export function findLocalhostImages(
  run: Run,
  uses: readonly AppImageUse[],
  objects: readonly AnyObject[],
): readonly Finding[] {
  const { lab, stateFolder } = run
  const local = uses.filter(
    ({ reference, dockerfile, isNeeded }) => isNeeded && !dockerfile && /^(localhost|127\.0\.0\.1)[:/]/.test(reference),
  )
  if (local.length === 0 || lab.provider === 'static' || lab.roles || lab.playbook) return []
  const pods = objects.map(podSpecOf)
  const ports = [
    ...objects.flatMap(object => valuesAt(object, 'spec.ports.nodePort')),
    ...pods.flatMap(pod =>
      valuesAt(pod, `containers.ports.${fieldAt(pod, ['hostNetwork']) ? 'containerPort' : 'hostPort'}`),
    ),
  ]
  const { registries } = readAccess(run.view(run.hosts.inGroup('cluster')[0] ?? sharedTarget))
  const loaded = listLoadedNames(stateFolder)
  return local.flatMap((use): Finding | [] => {
    const { declared, path, written, reference } = use
    const registry = registryOf(reference)
    if (isLoaded(use, loaded) || registry in registries || ports.includes(Number(registry.split(':')[1]))) return []
    return {
      declared,
      path,
      unknownImage: written,
      message: `${written} cannot be pulled: nothing builds it, and no node has a registry at ${registry}`,
      next: `Build it under apps.${declared.bundle.name}: \`images: { ${JSON.stringify(repositoryOf(written))}: FOLDER }\``,
      severity: 'error',
      isResolved: async reader => (await selectMissing(run, [use], reader)).length === 0,
    }
  })
}

/** Leaves out the images that a node or this machine has pulled, and the base images of images that are already built. */
async function selectMissing(
  run: Run,
  uses: readonly AppImageUse[],
  reader: ClusterReader | undefined,
): Promise<readonly AppImageUse[]> {
  const [pods = [], nodes = []] = await Promise.all(
    ['Pod', 'Node'].map(kind => reader?.list({ apiVersion: 'v1', kind })),
  )
  const present = listPulledImages(pods, nodes)
  const view = run.view(sharedTarget)
  const cache = new ImageCache(join(cacheFolder(), 'images', run.lab.source))
  const buildCache = new BuildCache(join(cacheFolder(), 'layers', run.lab.source))
  const publicCache = hasHostsOnThisMachine(run.lab) ? new PublicImageCache(cacheFolder(), run.signal) : undefined
  const lacking: AppImageUse[] = []
  for (const use of uses) {
    const { declared, dockerfile, reference } = use
    const builds = dockerfile ? systemImages(systemsOf(view), platformOf(view), declared.bundle.system) : []
    const built = builds.filter(({ context }) => context.dockerfile === dockerfile).map(({ context }) => context)
    const isBuilt = built.every(image => cache.has(image) || present.some(name => name.endsWith(`:${image.tag}`)))
    const isPresent = dockerfile
      ? isBuilt || hasPulled(buildCache, reference, platformOf(view))
      : present.includes(reference)
    const isCached = (dockerfile || hasRegistry(run.lab)) && publicCache?.find(reference, platformOf(view))
    if (!isPresent && !isCached) lacking.push(use)
  }
  return lacking
}

const hasRegistry = (lab: LabHosts): boolean => Boolean(lab.groups.get(labRegistry.group)?.length)

/** The qualified names of the images that any node has. */
export const listPulledImages = (pods: readonly AnyObject[], nodes: readonly AnyObject[]): readonly string[] =>
  [...pods.flatMap(listPulled), ...nodes.flatMap(({ status }) => valuesAt(status, 'images.names')).map(String)].flatMap(
    name => normalizeImageName(name) ?? [],
  )

/** A container's status has an `imageID` once its image is on the node. */
function listPulled(pod: AnyObject): readonly string[] {
  const statuses = ['initContainerStatuses', 'containerStatuses'].flatMap(list => valuesAt(pod.status, list))
  const names = statuses.filter(status => fieldAt(status, ['imageID'])).map(status => fieldAt(status, ['name']))
  return containerFields(pod)
    .filter(({ value }) => names.includes(fieldAt(value, ['name'])))
    .map(imageOf)
}

const settingsFor = ({ reference }: AppImageUse, { registries }: UpstreamAccess): PullSettings =>
  registries[registryOf(reference)] ?? {}

const queryKeyOf = ({ dockerfile, reference }: AppImageUse): string => `${dockerfile ? 'base' : 'pod'} ${reference}`

/** If a server does not respond for its first image, its other images are not queried. */
async function queryRegistries(
  run: Run,
  uses: readonly AppImageUse[],
  access: UpstreamAccess,
): Promise<ReadonlyMap<string, Availability>> {
  const signal = withTimeout(run.signal, limitSeconds * 1000)
  setMaxListeners(0, signal)
  const architecture = platformOf(run.view(sharedTarget)).split('/')[1] ?? 'amd64'
  const query = (use: AppImageUse) => queryRegistry(use.reference, architecture, settingsFor(use, access), signal)
  const distinct = [...new Map(uses.map(use => [queryKeyOf(use), use])).values()]
  const byServer = indexBy(distinct, use => [settingsFor(use, access).mirror ?? registryOf(use.reference)])
  const results = new Map<string, Availability>()
  async function queryServer([first, ...others]: readonly AppImageUse[]): Promise<void> {
    if (!first) return
    const result = await query(first)
    results.set(queryKeyOf(first), result)
    await Promise.all(
      others.map(async use => results.set(queryKeyOf(use), 'why' in result ? result : await query(use))),
    )
  }
  await Promise.all([...byServer.values()].map(queryServer))
  run.signal.throwIfAborted()
  return results
}

const noConnection = ['ENOTFOUND', 'EAI_AGAIN', 'ENETUNREACH', 'EHOSTUNREACH', 'ECONNREFUSED']

async function queryRegistry(
  reference: string,
  architecture: string,
  settings: PullSettings,
  signal: AbortSignal,
): Promise<Availability> {
  try {
    const { architectures, pullsLeft } = await inspectImage(reference, architecture, settings, signal)
    if (architectures.length === 0) return { is: 'missing' }
    return architectures.includes(architecture) ? { is: 'offered', pullsLeft } : { is: 'foreign', architectures }
  } catch (error) {
    if (signal.aborted) return { is: 'unknown', why: `no answer within ${limitSeconds} s` }
    // ghcr.io answers 401 for a private repository, and 403 for a missing one.
    if (error instanceof RegistryError && [401, 403].includes(error.status)) return { is: 'private' }
    if (error instanceof RegistryError && error.status === 429) return { is: 'offered', pullsLeft: 0 }
    const { code = '' } = error as NodeJS.ErrnoException
    return noConnection.includes(code)
      ? { is: 'unreachable', why: code }
      : { is: 'unknown', why: explainRequestError(error).cause }
  }
}

/** Adjusts this machine's result for the machine that pulls, which may have another route or credentials. */
function adjustForPuller(
  lab: LabHosts,
  use: AppImageUse,
  result: Availability | undefined,
  access: UpstreamAccess,
): Availability {
  if (!result || result.is === 'offered') return { is: 'offered' }
  const { mirror, login } = settingsFor(use, access)
  const isOfficial = use.reference.startsWith('docker.io/library/')
  if (result.is === 'unreachable') {
    const hasOwnRoute = mirror || (use.dockerfile ? hasBuildahMirror() : lab.source !== 'mirror' || access.proxy)
    // The inventory's archive is imported after this check, and may have the image.
    return hasOwnRoute || lab.mirror ? { is: 'unknown', why: `${result.why} on this machine` } : result
  }
  if (result.is === 'unknown' || result.is === 'foreign') return result
  if (mirror) return { is: 'unknown', why: `${mirror} does not serve the image` }
  // Registries hide private images from a request without their login.
  const mayLogIn = use.dockerfile || hasPullSecret(use.declared)
  if (mayLogIn && !isOfficial) return { is: 'offered' }
  return login && result.is === 'private' ? { is: 'unknown', why: 'the configured login was refused' } : result
}

/** A ServiceAccount of the app may also have `imagePullSecrets`. */
const hasPullSecret = ({ object, bundle }: Declared): boolean =>
  [podSpecOf(object), ...bundle.documents.map(document => document.object)].some(
    holder => valuesAt(holder, 'imagePullSecrets').length > 0,
  )

function describe(result: Availability, first: AppImageUse, uses: readonly AppImageUse[], lab: LabHosts): Finding {
  const { declared, path, place, written, reference, dockerfile } = first
  const isFatal = uses.some(use => use.dockerfile || mustStart(use.declared.object))
  const finding = { declared, path, ...(place && { place }), severity: errorIf(isFatal && result.is !== 'unknown') }
  const app = declared.bundle.name
  switch (result.is) {
    case 'unknown':
      return {
        ...finding,
        message: `It is unknown whether ${namesOf(uses)} can be pulled from ${registriesOf(uses)}: ${result.why}`,
        next: 'If a pull fails, see docs/guides/network.md.',
      }
    case 'unreachable':
      return {
        ...finding,
        message: `${namesOf(uses)} cannot be pulled: this machine does not reach ${registriesOf(uses)} (${result.why})`,
        next: ['Connect to the internet, or work offline:', ...listAlternatives(uses, app)].join('\n- '),
      }
    case 'foreign':
      return {
        ...finding,
        // Docker Desktop emulates other architectures.
        severity: errorIf(isFatal && lab.provider !== 'docker'),
        message: `The image ${written} exists only for ${result.architectures.join(', ')}`,
        next: 'Use another image, or hosts of that architecture.',
      }
    default: {
      const isPrivate = result.is === 'private'
      const build = `, or build it under apps.${app}: \`images: { ${repositoryOf(written)}: FOLDER }\``
      return {
        ...finding,
        unknownImage: written,
        message: `${registryOf(reference)} has no ${isPrivate ? 'public ' : ''}image ${written}`,
        next: `Correct its name or tag${isPrivate ? ', add `imagePullSecrets`' : ''}${dockerfile ? '.' : build}`,
      }
    }
  }
}

const registriesOf = (uses: readonly AppImageUse[]): string =>
  [...new Set(uses.map(use => registryOf(use.reference)))].join(', ')

/** What works without a registry: the mirror's base images in Dockerfiles, and archives in pods. */
function listAlternatives(uses: readonly AppImageUse[], app: string): readonly string[] {
  const [bases, podImages] = [uses.filter(use => use.dockerfile), uses.filter(use => !use.dockerfile)]
  const baseAdvice = [...indexBy(bases, use => [nearestImage(use.reference)])].map(([nearest, groupUses]) =>
    nearest
      ? `write \`FROM ${nearest}\`, the closest mirrored image, at ` +
        [...new Set(groupUses.map(({ place }) => place))].join(', ')
      : `the mirror has nothing like ${namesOf(groupUses)}: start \`FROM debian:13\` and install what you need`,
  )
  const others = [...indexBy(podImages, use => [nearestImage(use.reference)])].map(([nearest, groupUses]) => {
    const key = repositoryOf(groupUses[0]?.written ?? '')
    return nearest
      ? `build ${namesOf(groupUses)} \`FROM ${nearest}\`, the closest mirrored image, under apps.${app}: ` +
          `\`images: { ${key}: FOLDER }\``
      : `take ${namesOf(groupUses)} from \`docker save\`, under apps.${app}: \`images: { ${key}: { archive: FILE } }\``
  })
  return [...baseAdvice, ...others]
}
