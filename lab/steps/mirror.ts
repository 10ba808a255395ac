import { availableParallelism } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { AndamioError, usageError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import type { LabHosts, MirrorArchive } from '../../engine/inventory/lab.ts'
import { cacheFolder } from '../../engine/play/folders.ts'
import { sharedTarget, throwIfBlocked } from '../../engine/play/hosts.ts'
import { playResources } from '../../engine/play/play.ts'
import { inventoryView } from '../../engine/play/role.ts'
import type { Run } from '../../engine/play/run.ts'
import { hasHosts } from '../../engine/play/run-parts.ts'
import { defineStep, type Step } from '../../engine/play/step.ts'
import { releaseOf } from '../../engine/provider/apt-sources.ts'
import { counted } from '../../engine/report/text.ts'
import { onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { expandHome } from '../../engine/state/home.ts'
import { type BuildEnvironment, buildEnvironmentFact, buildsFor, withBuiltImage } from '../../kube/images/build.ts'
import { type ImageContext, imageContext } from '../../kube/images/context.ts'
import { ImageCache } from '../../kube/images/image-cache.ts'
import { crdsFileIn, downloadCrds, gatewayCrdsFact, readCrds } from '../../kube/manifest/gateway/crds.ts'
import { labRegistry } from '../../kube/registry/identity.ts'
import { desiredVersion } from '../../kube/source.ts'
import { selectedApp } from '../../kube/systems/system.ts'
import { apt } from '../../mirror/apt.ts'
import { describeArchiveLocation, importPublished, isUrl, mayContainMissing } from '../../mirror/archive/published.ts'
import { stepsForBase } from '../../mirror/base-images.ts'
import { buildMirror, goForImages, stepsToBuild } from '../../mirror/build-mirror.ts'
import { checkMachine, requirePlatform } from '../../mirror/debian.ts'
import { gatewayCrds } from '../../mirror/gateway-api.ts'
import { crictlProgram, kubernetesPrograms } from '../../mirror/go-modules.ts'
import { haproxySteps } from '../../mirror/haproxy.ts'
import { hostImageOf, hostImages } from '../../mirror/host-image.ts'
import { kernel } from '../../mirror/kernel.ts'
import { extraStepsForVersion } from '../../mirror/kubernetes-versions.ts'
import { findRestorableSteps, linkStepsIntoLab, restoreStepsToCache } from '../../mirror/lab-links.ts'
import { expectedSeconds, expectedTime, interruptHint } from '../../mirror/progress.ts'
import { describeOrigins, findOrigins, withoutDownloads } from '../../mirror/releases/downloads.ts'
import type { MirrorStep } from '../../mirror/step.ts'
import { folderOf, isBuilt } from '../../mirror/step-key.ts'
import { everyStep, mirrorSteps } from '../../mirror/steps.ts'
import { allImages, imagesForLab } from '../../roles/images/role.ts'
import { servesGatewayApi } from '../../systems/ingress/system.ts'
import { chooseHypervisor, withLabKernel } from './hypervisor.ts'

/** Imports or builds the missing parts of the mirror that the inventory uses. Prints nothing if it uses none. */
export function mirror(): Step {
  const title = 'Build the mirror'
  return defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      run.setFact(buildEnvironmentFact, buildEnvironmentOf(run))
      await chooseHypervisor(run, () => provideMirror(run, title))
      await provideMirror(run, title)
      if (servesGatewayApi(run.view(sharedTarget))) await provideGatewayCrds(run)
    },
  })
}

async function provideMirror(run: Run, title: string): Promise<void> {
  const steps = await withOptionalSteps(run, mirrorStepsFor(run))
  if (steps.length === 0) return
  const restorable = await findRestorableSteps(cacheFolder(), run.stateFolder, steps)
  const others = steps.filter(step => !restorable.includes(step))
  const archive = await findArchiveToImport(run)
  if (archive) await announceImport(run, archive)
  else await announceBuild(run, others)
  const resource = mirrorResource(run, steps, archive, restorable)
  await playResources(run, title, sharedTarget, [{ resource, role: 'mirror' }])
  if (!run.options.check) await linkStepsIntoLab(cacheFolder(), run.stateFolder, steps)
}

/** In check mode the mirror may not have the CRDs yet; they then stay unknown. */
async function provideGatewayCrds(run: Run): Promise<void> {
  if (await isBuilt(cacheFolder(), gatewayCrds))
    run.setFact(gatewayCrdsFact, await readCrds(crdsFileIn(await folderOf(cacheFolder(), gatewayCrds))))
  else if (run.lab.source === 'upstream' && (hasHosts(run) || !run.options.check))
    run.setFact(gatewayCrdsFact, await readCrds(await downloadCrds()))
}

/** HAProxy packages, which the lab needs only if it grows. Without them, hosts download from Debian. */
export const optionalStepsOf = (lab: LabHosts): readonly MirrorStep[] =>
  lab.source === 'mirror' ? [...new Set(lab.hosts.map(host => haproxySteps[releaseOf(lab, host)]))] : []

/** Adds the optional steps to the first build, which needs the internet anyway, so the mirror later works offline. */
async function withOptionalSteps(
  { lab, stateFolder }: Run,
  steps: readonly MirrorStep[],
): Promise<readonly MirrorStep[]> {
  const isFirst =
    steps.includes(apt) &&
    (await stepsToBuild(cacheFolder(), [apt])).length >
      (await findRestorableSteps(cacheFolder(), stateFolder, [apt])).length
  return isFirst ? [...steps, ...optionalStepsOf(lab)] : steps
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
  if (missing.length === 0) return
  if (!run.options.check) {
    await throwIfBlocked(run)
    await checkMachine()
  }
  if (!run.options.traits?.buildsLab) return
  const origins = await findOrigins(missing, run.signal)
  const toBuild = withoutDownloads(missing, origins)
  const time = toBuild.length > 0 ? [describeBuildTime(run.lab, toBuild, availableParallelism(), !hasHosts(run))] : []
  run.emit({ type: 'notice', level: 'info', text: [...time, ...describeOrigins(origins)].join(' ') })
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

/** The inventory's mirror archive, if it may have something that this run would otherwise build. Reads only. */
export async function findArchiveToImport(run: Run): Promise<MirrorArchive | undefined> {
  const { mirror: named, file } = run.lab
  if (!named) return undefined
  const path = () => resolve(dirname(file), expandHome(named.archive))
  const archive = { archive: isUrl(named.archive) ? named.archive : path(), sha256: named.sha256.toLowerCase() }
  const missing = { steps: await stepsToBuild(cacheFolder(), mirrorStepsFor(run)), images: missingImages(run) }
  return (await mayContainMissing(archive, missing, cacheFolder())) ? archive : undefined
}

/** An archive has only images that were built on the mirror's base images. */
const missingImages = (run: Run): readonly ImageContext[] =>
  run.lab.source === 'mirror' ? imagesToBuild(run).filter(image => !imageCacheOf('mirror').has(image)) : []

/** All images if the lab's registry does not run yet; none if it does, because it may have them. */
export function imagesToBuild(run: Run): readonly ImageContext[] {
  const host = registryHost(run)
  if (host === undefined || !run.takesPart(host)) return []
  const found = run.found.get(host)?.is ?? 'absent'
  return found === 'absent' ? imagesForLab(run.view(host)) : []
}

export const registryHost = ({ lab }: Run): string | undefined => lab.groups.get(labRegistry.group)?.[0]

/** `--source upstream` is suggested only if it saves at least this much time. */
const minSecondsSaved = 180

/** Reports how long building the missing parts takes here, and suggests a quicker source for a new lab. */
export function describeBuildTime(lab: LabHosts, missing: readonly MirrorStep[], cpus: number, isNew = true): string {
  const needed = mirrorStepsOf({ ...lab, source: 'upstream' })
  const missingWithUpstream = missing.filter(step => needed.includes(step))
  const time = `${expectedTime(missing, cpus)} with ${counted(cpus, 'CPU')}, longer if the machine is busy`
  const estimate = `${counted(missing.length, 'part')} of the mirror must be built first. This takes ${time}, and is done once. ${interruptHint}.`
  const saved = expectedSeconds(missing, cpus) - expectedSeconds(missingWithUpstream, cpus)
  if (!isNew || saved < minSecondsSaved) return estimate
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
  const packagesAndImages = [
    ...forAnyHost,
    ...extraStepsForVersion(desiredVersion(inventoryView(lab, sharedTarget))),
    ...(lab.manualCluster ? [crictlProgram] : []),
  ]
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

/** The mirror steps for the inventory, for base images, and for CRDs. `up --app` needs only the last two. */
export function mirrorStepsFor(run: Run): readonly MirrorStep[] {
  const steps = selectedApp(run.view(sharedTarget)) === undefined ? withLabKernel(run, mirrorStepsOf(run.lab)) : []
  if (run.lab.source === 'upstream') return steps
  const host = registryHost(run)
  const images = host === undefined ? [] : allImages(run.view(host))
  const bases = images.flatMap(buildsFor).flatMap(({ bases }) => bases)
  const crds = servesGatewayApi(run.view(sharedTarget)) ? [gatewayCrds] : []
  return [...new Set([...steps, ...crds, ...bases.flatMap(({ reference }) => stepsForBase(reference))])]
}

/** How this run builds images: with base images of the mirror if that is the lab's source. */
export const buildEnvironmentOf = ({
  lab,
  emit,
  signal,
}: Pick<Run, 'emit' | 'signal'> & { readonly lab: Pick<LabHosts, 'source'> }): BuildEnvironment => ({
  emit,
  signal,
  cache: imageCacheOf(lab.source),
  layerFolder: join(cacheFolder(), 'layers', lab.source),
  ...(lab.source === 'mirror' && {
    go: goForImages({ cacheFolder: cacheFolder(), emit, signal }),
    async baseFolder({ reference }) {
      const step = stepsForBase(reference).at(-1)
      return step && folderOf(cacheFolder(), step)
    },
  }),
})

const imageCacheOf = (source: LabHosts['source']): ImageCache => new ImageCache(join(cacheFolder(), 'images', source))

/** The mirror as a resource. Its state lists the unbuilt steps, or `images` if only those need importing. */
function mirrorResource(
  run: Run,
  steps: readonly MirrorStep[],
  archive: MirrorArchive | undefined,
  restorable: readonly MirrorStep[],
): Resource<readonly string[], undefined> {
  const options = { cacheFolder: cacheFolder(), emit: run.emit, signal: run.signal }
  // Which parts the archive lacks is known only after its download.
  const origin = archive ? 'imported or built' : 'built'
  const originOf = (name: string) => (restorable.some(step => step.name === name) ? 'restored' : origin)
  let isUnreachable = false
  const isNeeded = async () => !isUnreachable && (await findArchiveToImport(run)) !== undefined
  /** With a complete mirror, the images can be built without the archive, even offline. */
  async function continueWithoutArchive(error: unknown): Promise<void> {
    const isUnreadable = error instanceof AndamioError && error.failure.code === 'mirror-archive-unreadable'
    if (!isUnreadable || (await stepsToBuild(cacheFolder(), steps)).length > 0) throw error
    isUnreachable = true
    const text = `${error.message}: ${error.failure.cause}. The images are built here instead.`
    run.emit({ type: 'notice', level: 'warning', text })
  }
  return {
    kind: 'mirror',
    id: 'kernel, packages and images',
    probe: onOperator(async () => {
      const names = (await stepsToBuild(cacheFolder(), steps)).map(({ name }) => name)
      return present(names.length === 0 && (await isNeeded()) ? ['images'] : names)
    }),
    diff: current =>
      (current.is === 'present' ? current.state : []).map(name => ({
        attribute: name,
        before: null,
        after: originOf(name),
      })),
    async apply() {
      await restoreStepsToCache(cacheFolder(), run.stateFolder, restorable)
      if (archive) {
        const destination = { steps: everyStep, images: imageCacheOf('mirror'), isNeeded }
        await importPublished(archive, destination, options).catch(continueWithoutArchive)
        await announceBuild(run, steps)
      }
      const compiled = await buildMirror(options, steps)
      if (compiled.includes(kubernetesPrograms)) await prepareForApps(run)
    },
  }
}
