import { stat } from 'node:fs/promises'
import { basename } from 'node:path'
import { hashOfFile } from '../../../engine/archive/hash-of-file.ts'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { calledAs } from '../../../engine/inventory/called-as.mjs'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { refuseUnwritable } from '../../../engine/report/file.ts'
import { counted, megabytes } from '../../../engine/report/text.ts'
import { quote } from '../../../engine/shell/quote.ts'
import { writeFileAtomically } from '../../../engine/state/atomic.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { findMirrorBaseImage } from '../../../kube/images/base-images.ts'
import { buildsFor, withBuiltImage } from '../../../kube/images/build.ts'
import { registryOf } from '../../../kube/images/build-failures.ts'
import type { ImageContext } from '../../../kube/images/context.ts'
import type { ImageCache } from '../../../kube/images/image-cache.ts'
import { shortenName } from '../../../kube/images/loaded.ts'
import { PublicImageCache } from '../../../kube/images/public-cache.ts'
import { currentVersions } from '../../../kube/lab-versions.ts'
import { isInternalRegistry } from '../../../kube/registry/inspect.ts'
import type { PublicImage } from '../../../kube/registry/public-images.ts'
import { desiredVersion } from '../../../kube/source.ts'
import { writeArchive } from '../../../mirror/archive/export.ts'
import { importArchive } from '../../../mirror/archive/import.ts'
import { forEachWithProgress } from '../../../mirror/archive/progress.ts'
import { buildMirror } from '../../../mirror/build-mirror.ts'
import type { BuildOptions } from '../../../mirror/build-step.ts'
import { importedFile } from '../../../mirror/earlier-parts.ts'
import { gatewayCrds } from '../../../mirror/gateway-api.ts'
import { crictlProgram } from '../../../mirror/go-modules.ts'
import { stepsForVersion } from '../../../mirror/kubernetes-versions.ts'
import { everyStep } from '../../../mirror/steps.ts'
import { allImages, platformOf } from '../../../roles/images/role.ts'
import { findPlatform } from '../../inventory/platform.ts'
import { chooseBuild, downloadAddOnsToExport } from '../../steps/sources/add-ons.ts'
import { listKernelsToExport } from '../../steps/sources/hypervisor.ts'
import {
  buildEnvironmentOf,
  mirrorStepsFor,
  optionalStepsOf,
  planMirror,
  provisionerImage,
} from '../../steps/sources/mirror.ts'
import { partsOfRun } from '../../steps/sources/parts.ts'
import { explainFailedFetch } from '../../steps/sources/public-images.ts'
import { listPulledByApps, pullSettingsOf } from '../../steps/sources/pulled-images.ts'

/** Builds everything that the inventory's lab would build on this machine, and writes it to one file. */
export const exportMirror = (file: string): Step =>
  archiveStep('Export the mirror', async (run, options) => {
    await refuseUnwritable(file, /^mirror\.json/)
    const ofPods = await pullPublicImages(run, options)
    await downloadAddOnsToExport(run, options)
    const versions = { ...currentVersions, kubernetes: desiredVersion(run.view(sharedTarget)) }
    const tools = run.lab.source === 'mirror' ? [crictlProgram] : []
    const wanted = new Set([
      ...listKernelsToExport(run),
      ...mirrorStepsFor(run),
      ...optionalStepsOf(run.lab),
      gatewayCrds,
      ...tools,
    ])
    const steps = stepsForVersion(versions.kubernetes, [...wanted])
    // An archive has the current parts, whichever the exporter's own lab has.
    partsOfRun(run).use(undefined)
    await buildMirror(options, steps)
    const images = listImages(run, provisionerImage())
    const pulled = [...ofPods, ...(await pullBases(run, options))]
    const publicImages = [...new Map(pulled.map(image => [`${image.name} ${image.platform}`, image])).values()]
    const addImages = async (cache: ImageCache) => {
      await forEachWithProgress({ task: 'Building images', unit: 'images', concurrency: 1 }, images, options, context =>
        withBuiltImage(context, image => cache.save(context, image), buildEnvironmentOf(run)),
      )
      return images.map(({ name, tag }) => ({ name, tag }))
    }
    await writeArchive(file, { steps, versions, addImages, publicImages }, options)
    const { size } = await stat(file)
    const sha256 = await hashOfFile(file, 'sha256', 'hex')
    return [
      `Wrote ${file}: ${counted(steps.length, 'part')} and ${counted(images.length + publicImages.length, 'image')}, ${megabytes(size)}.`,
      `SHA-256: ${sha256}`,
      `On the other machines: ${calledAs('mirror')} --import ${quote(basename(file))}`,
      'Or put it on a web server, and add this to the inventory on those machines:',
      'mirror:',
      `  archive: https://YOUR-SERVER/${encodeURIComponent(basename(file))}`,
      `  sha256: ${sha256}`,
    ]
  })

/** Pulls the apps' public images into this machine's cache, and warns of the others. Throws `registry-unreachable`. */
async function pullPublicImages(run: Run, options: BuildOptions): Promise<readonly PublicImage[]> {
  const cache = new PublicImageCache(options.cacheFolder, run.signal)
  const platform = platformOf(run.view(sharedTarget))
  const names = listPulledByApps(run).map(({ name }) => name)
  const pulled: PublicImage[] = []
  async function pull(name: string): Promise<void> {
    const image = await cache.fetch(name, platform, pullSettingsOf(run, name)).catch(error => {
      run.signal.throwIfAborted()
      throw notPulled(name, error)
    })
    const warning = `The archive lacks ${shortenName(name)}, which is no public image for ${platform}. Each lab pulls it.`
    if (image) pulled.push(image)
    else run.ending.warn(warning)
  }
  if (names.length > 0)
    await forEachWithProgress({ task: 'Pulling images', unit: 'images', concurrency: 1 }, names, options, pull)
  return pulled
}

const notPulled = (name: string, error: unknown): AndamioError =>
  new AndamioError({
    code: 'registry-unreachable',
    message: `The image ${shortenName(name)} could not be pulled for the archive`,
    place: 'this machine',
    cause: explainFailedFetch(error),
    next: 'Run the command again later, or set a login or a mirror in upstream.registries (docs/guides/network.md).',
  })

/** The public base images that the mirror lacks. Only an edit needs them, so one that cannot be pulled is left out. */
async function pullBases(run: Run, { cacheFolder }: BuildOptions): Promise<readonly PublicImage[]> {
  const cache = new PublicImageCache(cacheFolder, run.signal)
  const pulled: PublicImage[] = []
  for (const image of listImages(run))
    for (const { reference, platform = image.platform } of image.bases) {
      if (findMirrorBaseImage(reference) || isInternalRegistry(registryOf(reference))) continue
      const base = await cache.fetch(reference, platform, pullSettingsOf(run, reference)).catch(() => undefined)
      if (base) pulled.push(base)
    }
  return pulled
}

/** Adds an archive to the cache, and reports what the inventory's lab would still have to build. */
export const importMirror = (file: string): Step =>
  archiveStep('Import the mirror', async (run, options) => {
    const images = buildEnvironmentOf(run).cache as ImageCache
    const added = await importArchive(file, { steps: everyStep, images }, options)
    writeFileAtomically(importedFile(options.cacheFolder), JSON.stringify(added.manifest))
    const plan = await planMirror(run)
    partsOfRun(run).use(plan.record)
    const missing = [
      ...plan.missing.map(({ name }) => name),
      ...listImages(run).flatMap(image =>
        [image, image.fallback ?? image].some(build => images.has(build)) ? [] : `image ${image.name}`,
      ),
    ]
    return [
      `Added ${counted(added.steps, 'part')} and ${counted(added.images, 'image')} to ${options.cacheFolder}.`,
      missing.length === 0
        ? `Nothing is left to build. Next: ${commandFor(run.lab, 'up')}`
        : `The archive was made from another inventory or other sources, so up must still build: ${missing.join(', ')}.`,
    ]
  })

/** The lab's images, and their base images. */
function listImages(run: Run, ...extraImages: readonly ImageContext[]): readonly ImageContext[] {
  const all = [...allImages(run.view(sharedTarget)), ...extraImages]
    .map(image => chooseBuild(run, image))
    .flatMap(buildsFor)
  return [...new Map(all.map(image => [`${image.name}:${image.tag}`, image])).values()]
}

const archiveStep = (title: string, work: (run: Run, options: BuildOptions) => Promise<readonly string[]>): Step =>
  defineStep({
    title,
    offline: true,
    async perform(run: Run): Promise<void> {
      if (process.platform !== 'linux' || process.arch !== 'x64')
        throw usageError({
          code: 'mirror-needs-x86-64-linux',
          message: `The mirror's programs run on x86-64 Linux, and this is ${process.platform}/${process.arch}`,
          next: 'Use an inventory with `source: upstream`, such as docker or ec2: it needs no mirror.',
        })
      if (run.lab.source !== 'mirror')
        throw usageError({
          message: 'This lab takes its packages and images from upstream, not from a mirror',
          place: run.lab.file,
          next: 'Set `source: mirror` in the inventory, or leave out --inventory.',
        })
      await findPlatform(run)
      const lines = await work(run, { cacheFolder: cacheFolder(), emit: run.emit, signal: run.signal })
      run.emit({ type: 'notice', level: 'info', text: lines.join('\n') })
    },
  })
