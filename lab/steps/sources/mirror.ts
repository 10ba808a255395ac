import { existsSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { LabHosts, MirrorArchive } from '../../../engine/inventory/lab.ts'
import { hasHosts } from '../../../engine/play/context.ts'
import { playResources } from '../../../engine/play/plays/play.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { RoleView } from '../../../engine/play/roles/role.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget, throwIfBlocked } from '../../../engine/play/steps/hosts.ts'
import { releaseOf } from '../../../engine/provider/apt-sources.ts'
import { counted } from '../../../engine/report/text.ts'
import { onOperator, present, type Resource } from '../../../engine/resource/resource.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { expandHome } from '../../../engine/state/home.ts'
import { type BuildEnvironment, buildEnvironmentFact, buildsFor, withBuiltImage } from '../../../kube/images/build.ts'
import { BuildQueue } from '../../../kube/images/build-queue.ts'
import { type ImageContext, imageContext } from '../../../kube/images/context.ts'
import { crdsFileIn, downloadCrds, gatewayCrdsFact, readCrds } from '../../../kube/manifest/gateway/crds.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import { selectedApp } from '../../../kube/systems/system.ts'
import { readAccess } from '../../../kube/upstream-access.ts'
import { apt } from '../../../mirror/apt.ts'
import {
  describeArchiveLocation,
  importPublished,
  isUrl,
  mayContainMissing,
  readPublishedSets,
} from '../../../mirror/archive/published.ts'
import { stepsForBase } from '../../../mirror/base-images.ts'
import { buildMirror, goForImages, stepsToBuild } from '../../../mirror/build-mirror.ts'
import { checkMachine, requirePlatform } from '../../../mirror/debian.ts'
import { readImportedSets, unrecordedSets } from '../../../mirror/earlier-parts.ts'
import { gatewayCrds } from '../../../mirror/gateway-api.ts'
import { crictlProgram, kubernetesPrograms } from '../../../mirror/go-modules.ts'
import { haproxySteps } from '../../../mirror/haproxy.ts'
import { hostImageOf, hostImages } from '../../../mirror/host-image.ts'
import { estimateImages, type ImageCost } from '../../../mirror/image-time.ts'
import { kernel } from '../../../mirror/kernel.ts'
import { restoreKeptParts } from '../../../mirror/lab-links.ts'
import { type LabParts, partFolder } from '../../../mirror/lab-parts.ts'
import { expectedSeconds, expectedTime, interruptHint } from '../../../mirror/progress.ts'
import { addOnOf, addReleasedProgram, isDownloaded } from '../../../mirror/releases/add-ons.ts'
import { createRetryOffer } from '../../../mirror/releases/downloads.ts'
import {
  describeOrigins,
  findOrigins,
  isUnreachable,
  type Origin,
  withoutDownloads,
} from '../../../mirror/releases/origins.ts'
import type { MirrorStep } from '../../../mirror/step.ts'
import { folderOf } from '../../../mirror/step-key.ts'
import { everyStep, mirrorSteps } from '../../../mirror/steps.ts'
import { allImages, buildsInLab, imagesForLab, listBundledImages, withRecordedTag } from '../../../roles/images/role.ts'
import { servesGatewayApi } from '../../../systems/ingress/system.ts'
import { refuseAgentOnOldKernel } from '../../migrations/07-old-kernel.ts'
import { chooseBuild, keepBuiltFallbacks, listAddOnDownloads, provideAddOns } from './add-ons.ts'
import { chooseHypervisor, withLabKernel } from './hypervisor.ts'
import { imageCacheOf, partsOfRun, recordParts, useParts } from './parts.ts'
import { type PartsPlan, planParts, type Wanted } from './parts-plan.ts'
import { listUncached } from './pulled-images.ts'
import { confirmUpdate, stopForUpdate } from './update.ts'

/** Imports or builds the missing parts of the mirror that the inventory uses. Prints nothing if it uses none. */
export function mirror(): Step {
  const title = 'Build the mirror'
  return defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      run.facts.set(buildEnvironmentFact, buildEnvironmentOf(run))
      await chooseHypervisor(run, () => provideMirror(run, title))
      await provideMirror(run, title)
      if (servesGatewayApi(run.view(sharedTarget))) await provideGatewayCrds(run)
    },
  })
}

async function provideMirror(run: Run, title: string): Promise<void> {
  await keepBuiltFallbacks(run)
  const plan = await planMirror(run)
  refuseAgentOnOldKernel(run, plan.record, plan.steps)
  useParts(run, plan.record)
  if (plan.steps.length === 0) {
    await confirmUpdate(run, plan.record)
    // With a backup's files and no record, an interrupted restore would pass for a lab of 0.6.0.
    if (partsOfRun(run).restoredVersion) await recordParts(run)
    return
  }
  const archive = await findArchiveToImport(run)
  if (archive) await announceImport(run, archive)
  else await announceBuild(run, withOptionalSteps(run, plan))
  await confirmUpdate(run, plan.record)
  await playResources(run, title, sharedTarget, [{ resource: mirrorResource(run, plan, archive), role: 'mirror' }])
  await recordParts(run)
  await stopForUpdate(run)
}

const wantedBy = (run: Run): Wanted => ({
  required: images => mirrorStepsFor(run, images),
  optional: run.lab.source === 'mirror' ? [...optionalStepsOf(run.lab), crictlProgram] : [],
})

/** The parts that this run would use, and those that it would have to import or build. Reads only. */
export const planMirror = (run: Run): Promise<PartsPlan> => planParts(run, wantedBy(run))

/** In check mode the mirror may not have the CRDs yet; they then stay unknown. */
async function provideGatewayCrds(run: Run): Promise<void> {
  const folder = await partFolder(cacheFolder(), run.stateFolder, gatewayCrds)
  if (existsSync(folder)) run.facts.set(gatewayCrdsFact, await readCrds(crdsFileIn(folder)))
  else if (run.lab.source === 'upstream' && (hasHosts(run.hosts) || !run.options.check))
    run.facts.set(gatewayCrdsFact, await readCrds(await downloadCrds()))
}

/** HAProxy packages, which the lab needs only if it grows. Without them, hosts download from Debian. */
export const optionalStepsOf = (lab: LabHosts): readonly MirrorStep[] =>
  lab.source === 'mirror' ? [...new Set(lab.hosts.map(host => haproxySteps[releaseOf(lab, host)]))] : []

const buildsPackages = ({ missing }: PartsPlan): boolean => missing.some(({ name }) => name === apt.name)

/** Adds the optional steps to the first build, which needs the internet anyway, so the mirror later works offline. */
export const withOptionalSteps = ({ lab }: Run, plan: PartsPlan): readonly MirrorStep[] => [
  ...plan.missing,
  ...(buildsPackages(plan) ? optionalStepsOf(lab).filter(({ name }) => !(name in plan.record.parts)) : []),
]

/** The lab works without crictl, so a failure is only reported. */
async function buildNodeTools({ emit, signal }: Run): Promise<void> {
  await buildMirror({ cacheFolder: cacheFolder(), emit, signal }, [crictlProgram]).catch((error: unknown) => {
    if (!(error instanceof AndamioError) || signal.aborted) throw error
    emit({ type: 'notice', level: 'info', text: `The nodes get no crictl: ${error.message}` })
  })
}

/** The volume provisioner's image, which every app with a PersistentVolumeClaim needs. */
export const provisionerImage = (): ImageContext => imageContext('volumes', 'linux/amd64')

/**
 * Builds what a first app may need while Go's build cache still has the Kubernetes packages. Go evicts them after five
 * days without use, and the image then takes minutes instead of seconds.
 */
async function prepareForApps(run: Run): Promise<void> {
  const { emit, signal } = run
  try {
    await buildMirror({ cacheFolder: cacheFolder(), emit, signal }, [gatewayCrds])
    await withBuiltImage(provisionerImage(), async () => undefined, buildEnvironmentOf(run))
  } catch (error) {
    if (!(error instanceof AndamioError) || signal.aborted) throw error
    emit({ type: 'notice', level: 'info', text: `Build postponed until an app needs it: ${error.message}` })
  }
}

/** Reports problems with the build or the hosts before the build starts, because it takes long. */
async function announceBuild(run: Run, steps: readonly MirrorStep[]): Promise<void> {
  const missing = await stepsToBuild(cacheFolder(), steps)
  const wanted = [...missing, ...listAddOnDownloads(run)]
  if (wanted.length > 0 && !run.options.check) {
    await throwIfBlocked(run)
    if (missing.length > 0) await checkMachine()
  }
  if (!run.options.traits?.buildsLab) return
  const origins = await findOrigins(wanted, run.signal)
  const toBuild = withoutDownloads(missing, origins)
  const images = planImages(run, origins)
  const isOffline = origins.length > 0 && origins.every(isUnreachable)
  const time =
    toBuild.length > 0 || images.coldSeconds >= minAnnouncedSeconds
      ? [describeBuildTime(run.lab, toBuild, availableParallelism(), !hasHosts(run.hosts) && !isOffline, images)]
      : []
  const text = [...time, ...describeOrigins(origins)].join(' ')
  if (text === '') return
  // A plan is long, and people read its end.
  run.emit({ type: 'notice', level: 'info', text, ...(run.options.check && { closing: true }) })
}

/** With a finished mirror, quicker images are not worth a sentence. */
const minAnnouncedSeconds = 60

type ImageWork = ImageCost & { readonly count: number }

/** The images that this machine builds for a new lab, after these downloads. */
export function planImages(run: Run, origins: readonly Origin[] = []): ImageWork {
  const isMissing = (image: ImageContext): boolean => !image.saved && !imageCacheOf(run.lab.source).has(image)
  const own = buildsInLab(run.view(sharedTarget)) ? [] : imagesToBuild(run).filter(isMissing)
  const builds = new Map(
    own
      .flatMap(buildsFor)
      .filter(isMissing)
      .map(image => [image.name, image]),
  )
  const cost = estimateImages([...builds.values()], image => {
    const addOn = run.lab.source === 'mirror' ? addOnOf(image) : undefined
    return !!addOn && (isDownloaded(addOn, cacheFolder()) || withoutDownloads([addOn], origins).length === 0)
  })
  return { count: own.length, ...cost }
}

async function announceImport(run: Run, archive: MirrorArchive): Promise<void> {
  if (!run.options.check) {
    await throwIfBlocked(run)
    requirePlatform()
  }
  if (run.options.traits?.buildsLab)
    run.emit({ type: 'notice', level: 'info', text: `The mirror is ${describeImport(archive)}.` })
}

export const describeImport = (archive: MirrorArchive): string =>
  `imported from ${describeArchiveLocation(archive)}, and only the missing parts are built`

/** The inventory's mirror archive, if it may have something that this run would otherwise build or pull. Reads only. */
export async function findArchiveToImport(run: Run): Promise<MirrorArchive | undefined> {
  const { mirror: named, file } = run.lab
  if (!named) return undefined
  const path = () => resolve(dirname(file), expandHome(named.archive))
  const archive = { archive: isUrl(named.archive) ? named.archive : path(), sha256: named.sha256.toLowerCase() }
  const pulled = run.lab.source === 'mirror' ? listUncached(run) : []
  const missing = { steps: (await planMirror(run)).missing, images: missingImages(run, archive), pulled }
  return (await mayContainMissing(archive, missing, cacheFolder())) ? archive : undefined
}

/** An archive has only images that were built on the mirror's base images. */
function missingImages(run: Run, archive: MirrorArchive): readonly ImageContext[] {
  if (run.lab.source !== 'mirror') return []
  const isMissing = (image: ImageContext) => !imageCacheOf('mirror').has(image)
  const [{ images = {} } = {}] = readPublishedSets(archive, cacheFolder())
  return imagesOfNewRegistry(run)
    .filter(isMissing)
    .map(image => withRecordedTag(images, image))
    .filter(isMissing)
}

/** Until the run has chosen its parts, this leaves out the images that an earlier build in the cache may replace. */
export function imagesToBuild(run: Run): readonly ImageContext[] {
  const { mirror, source } = run.lab
  if (partsOfRun(run).chosen || source !== 'mirror') return imagesOfNewRegistry(run)
  const published = mirror ? readPublishedSets(mirror, cacheFolder()) : []
  const sets = [...published, ...readImportedSets(cacheFolder()), ...unrecordedSets]
  return imagesOfNewRegistry(run).filter(
    image => !sets.some(({ images }) => imageCacheOf(source).has(withRecordedTag(images, image))),
  )
}

/** All images if the lab's registry does not run yet; none if it does, because it may have them. */
function imagesOfNewRegistry(run: Run): readonly ImageContext[] {
  const host = registryHost(run)
  if (host === undefined || !run.hosts.takesPart(host)) return []
  const found = run.hosts.found.get(host)?.is ?? 'absent'
  return found === 'absent' ? imagesForLab(run.view(host)).map(image => chooseBuild(run, image)) : []
}

export const registryHost = ({ lab }: Run): string | undefined => lab.groups.get(labRegistry.group)?.[0]

/** `--source upstream` is suggested only if it saves at least this much time. */
const minSecondsSaved = 180

/** Reports how long building the missing parts and images takes here, and suggests a quicker source for a new lab. */
export function describeBuildTime(
  lab: LabHosts,
  missing: readonly MirrorStep[],
  cpus: number,
  suggestsUpstream = true,
  images: ImageWork = { count: 0, coldSeconds: 0 },
): string {
  const needed = mirrorStepsOf({ ...lab, source: 'upstream' })
  const missingWithUpstream = missing.filter(step => needed.includes(step))
  const time = `${expectedTime([...missing, images], cpus)} with ${counted(cpus, 'CPU')}, longer if the machine is busy`
  const work = [
    missing.length > 0 && `${counted(missing.length, 'part')} of the mirror`,
    images.count > 0 && counted(images.count, 'image'),
  ]
  const estimate = `${work.filter(Boolean).join(' and ')} must be built first. This takes ${time}. It needs the internet, and is done once. ${interruptHint}.`
  const saved = expectedSeconds(missing, cpus) - expectedSeconds(missingWithUpstream, cpus)
  if (!suggestsUpstream || saved < minSecondsSaved) return estimate
  const builds =
    missingWithUpstream.length === 0
      ? 'builds nothing'
      : `builds only ${missingWithUpstream.map(({ name }) => name).join(' and ')}`
  const rest = missingWithUpstream.length === 0 ? '' : ` (${expectedTime(missingWithUpstream, cpus)})`
  return `${estimate} Quicker: ${commandFor(lab, 'up', '--source', 'upstream')} ${builds}${rest} and takes packages and images from the internet.`
}

const forAnyHost = mirrorSteps.filter(step => step !== hostImages.bookworm.lab && step !== haproxySteps.bookworm)

/** Local hosts boot our own kernel and images, wherever their packages come from. */
export function mirrorStepsOf(lab: LabHosts): readonly MirrorStep[] {
  const { provider, source, file, hosts } = lab
  const packagesAndImages = [...forAnyHost, ...(lab.manualCluster ? [crictlProgram] : [])]
  if (provider === 'local') {
    const images = new Set(hosts.map(host => hostImageOf(lab, host)))
    return [...(source === 'mirror' ? packagesAndImages : [kernel]), ...images]
  }
  if (source === 'upstream') return []
  // The provider says whether its containers reach this machine.
  if (provider === 'docker') return packagesAndImages.filter(step => step !== kernel)
  throw usageError({
    code: 'mirror-not-reached',
    message: `Hosts of the provider ${provider} do not reach a mirror on this machine`,
    place: file,
    next: 'Set `source: upstream` in the inventory, or give --source upstream: this machine and the hosts then need to reach pkgs.k8s.io and download.docker.com, or a copy of them (docs/reference/inventory.md).',
  })
}

/**
 * The mirror steps for the inventory, for base images, and for CRDs. `up --app` needs only the last two. An image that
 * `recorded` keeps at an earlier build needs no base.
 */
export function mirrorStepsFor(run: Run, recorded: LabParts['images'] = {}): readonly MirrorStep[] {
  const steps = selectedApp(run.view(sharedTarget)) === undefined ? withLabKernel(run, mirrorStepsOf(run.lab)) : []
  if (run.lab.source === 'upstream') return steps
  const host = registryHost(run)
  const images = host === undefined ? [] : listBuildable(run.view(host), recorded).map(image => chooseBuild(run, image))
  const bases = images.flatMap(buildsFor).flatMap(({ bases }) => bases)
  const crds = servesGatewayApi(run.view(sharedTarget)) ? [gatewayCrds] : []
  return [...new Set([...steps, ...crds, ...bases.flatMap(({ reference }) => stepsForBase(reference))])]
}

function listBuildable(view: RoleView, recorded: LabParts['images']): readonly ImageContext[] {
  const earlier = listBundledImages(view).built.filter(image => withRecordedTag(recorded, image).currentTag)
  return allImages(view).filter(({ name }) => !earlier.some(image => image.name === name))
}

/** How this run builds images: with base images of the mirror if that is the lab's source. */
export function buildEnvironmentOf(
  run: Pick<Run, 'emit' | 'signal'> &
    Partial<Pick<Run, 'stateFolder' | 'view'>> & { readonly lab: Pick<LabHosts, 'source'> },
): BuildEnvironment {
  const { lab, emit, signal, stateFolder } = run
  return {
    emit,
    signal,
    cache: imageCacheOf(lab.source),
    queue: new BuildQueue(),
    layerFolder: join(cacheFolder(), 'layers', lab.source),
    registries: () => (run.view ? readAccess(run.view(sharedTarget)).registries : {}),
    ...(lab.source === 'mirror' && {
      go: goForImages({ cacheFolder: cacheFolder(), emit, signal }),
      addReleasedProgram: (image, into) =>
        addReleasedProgram(image, into, { cacheFolder: cacheFolder(), emit, signal }),
      async baseFolder({ reference }) {
        const steps = stepsForBase(reference)
        const step = steps.at(-1)
        if (!step) return undefined
        const own = stateFolder && (await partFolder(cacheFolder(), stateFolder, step))
        if (own && existsSync(own)) return own
        // The mirror has only the bases of those images that `up` has planned to build.
        await buildMirror({ cacheFolder: cacheFolder(), emit, signal }, steps)
        return folderOf(cacheFolder(), step)
      },
    }),
  }
}

/** The mirror as a resource. Its state lists the unbuilt steps and `add-ons`, or `images` if only those need importing. */
function mirrorResource(
  run: Run,
  initial: PartsPlan,
  archive: MirrorArchive | undefined,
): Resource<readonly string[], undefined> {
  const offerRetry = createRetryOffer(run.signal, run.options)
  const options = { cacheFolder: cacheFolder(), emit: run.emit, signal: run.signal, offerRetry }
  // Which parts the archive lacks is known only after its download.
  const origin = archive ? 'imported or built' : 'built'
  const isKept = (name: string) => initial.steps.some(step => step.name === name && !initial.missing.includes(step))
  const originOf = (name: string) => (isKept(name) ? 'restored' : origin)
  let plan = initial
  function follow(next: PartsPlan): void {
    plan = next
    useParts(run, plan.record)
  }
  async function build(): Promise<void> {
    await provideAddOns(run, options)
    follow(await planMirror(run))
    const imageSeconds = planImages(run).coldSeconds
    const compiled = await buildMirror({ ...options, imageSeconds }, [
      ...new Set([...plan.steps, ...withOptionalSteps(run, plan)]),
    ])
    const { stored, isUpdate } = partsOfRun(run)
    if (buildsPackages(plan) && (!stored || isUpdate)) await buildNodeTools(run)
    follow(await planMirror(run))
    if (compiled.includes(kubernetesPrograms)) await prepareForApps(run)
  }
  let isArchiveUnreadable = false
  const isNeeded = async () => !isArchiveUnreadable && (await findArchiveToImport(run)) !== undefined
  /** With a complete mirror, the images can be built without the archive, even offline. */
  async function continueWithoutArchive(error: unknown): Promise<void> {
    const isUnreadable = error instanceof AndamioError && error.failure.code === 'mirror-archive-unreadable'
    if (!isUnreadable || plan.missing.length > 0) throw error
    isArchiveUnreadable = true
    const text = `${error.message}: ${error.failure.cause}. The images are built here instead.`
    run.emit({ type: 'notice', level: 'warning', text })
  }
  return {
    kind: 'mirror',
    id: 'kernel, packages and images',
    probe: onOperator(async () => {
      const steps = [...new Set([...plan.steps, ...withOptionalSteps(run, plan)])]
      const names = (await stepsToBuild(cacheFolder(), steps)).map(({ name }) => name)
      if (listAddOnDownloads(run).length > 0) names.push('add-ons')
      return present(names.length === 0 && (await isNeeded()) ? ['images'] : names)
    }),
    diff: current =>
      (current.is === 'present' ? current.state : []).map(name => ({
        attribute: name,
        before: null,
        after: name === 'add-ons' ? 'downloaded or built' : originOf(name),
      })),
    async apply() {
      await restoreKeptParts(cacheFolder(), run.stateFolder)
      follow(await planMirror(run))
      if (archive) {
        const destination = { steps: everyStep, images: imageCacheOf('mirror'), isNeeded }
        await importPublished(archive, destination, options).catch(continueWithoutArchive)
        follow(await planMirror(run))
        await announceBuild(run, plan.missing)
      }
      await build()
    },
  }
}
