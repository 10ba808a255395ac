// Which of a lab's images get their program from its makers. A plan assumes that the downloads succeed.

import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { readJson } from '../../../engine/state/atomic.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { type ImageContext, imageContext } from '../../../kube/images/context.ts'
import { releasedBuildOf } from '../../../kube/images/released.ts'
import { imageId } from '../../../kube/lab-versions.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import type { Contents } from '../../../mirror/archive/format.ts'
import { readPublishedContents } from '../../../mirror/archive/published.ts'
import type { BuildOptions } from '../../../mirror/build-step.ts'
import { importedFile } from '../../../mirror/earlier-parts.ts'
import {
  type AddOn,
  addOnOf,
  downloadAddOns,
  giveUp,
  isDownloaded,
  isPending,
} from '../../../mirror/releases/add-ons.ts'
import { findOrigins } from '../../../mirror/releases/origins.ts'
import { images, listBundledImages } from '../../../roles/images/role.ts'
import { imageCacheOf, partsOfRun } from './parts.ts'

const registryHostOf = ({ lab }: Run): string => lab.groups.get(labRegistry.group)?.[0] ?? sharedTarget

/** Chooses between an image's released build and its fallback. Returns any other image as it is. */
export function chooseBuild(run: Run, image: ImageContext): ImageContext {
  const released = releasedBuildOf(image)
  const addOn = released && addOnOf(released)
  if (!addOn || !released.fallback) return image
  // Only the lab's own registry has its images recorded.
  if (run.lab.source !== 'mirror' || run.view(registryHostOf(run)).varsOf(images).registry !== '') return image
  const kept = findKeptTag(run, released)
  if (kept) return kept === released.tag ? released : released.fallback
  const isAvailable = imageCacheOf('mirror').has(released) || isDownloaded(addOn, cacheFolder())
  return isAvailable || isPending(addOn, cacheFolder()) ? released : released.fallback
}

/**
 * The tag that the lab has, or gets from an archive. An update keeps only the tag of `image` itself. Traefik's fallback
 * is never kept, because it has known vulnerabilities.
 */
function findKeptTag(run: Run, image: ImageContext): string | undefined {
  const { stored, isUpdate } = partsOfRun(run)
  const { name } = image
  const isCached = (key: Pick<ImageContext, 'name' | 'tag'>): boolean => imageCacheOf('mirror').has(key)
  const tag = stored?.images[imageId(image)]?.tag
  const hasRegistry = (run.hosts.found.get(registryHostOf(run))?.is ?? 'absent') !== 'absent'
  return [
    ...(tag && (hasRegistry || isCached({ name, tag })) ? [{ name, tag }] : []),
    ...((run.lab.mirror && readPublishedContents(run.lab.mirror, cacheFolder())?.images) ?? []),
    ...[image, ...(readJson<Contents>(importedFile(cacheFolder()))?.images ?? [])].filter(isCached),
  ].find(kept => kept.name === name && (isUpdate ? kept.tag === image.tag : kept.tag !== image.fallback?.tag))?.tag
}

/** The downloads for the images that this run would build. */
export function listAddOnDownloads(run: Run): readonly AddOn[] {
  if (run.lab.source !== 'mirror') return []
  return listBundledImages(run.view(registryHostOf(run))).built.flatMap(bundled => {
    const image = chooseBuild(run, bundled)
    const addOn = addOnOf(image)
    return addOn && isPending(addOn, cacheFolder()) && !findKeptTag(run, image) ? [addOn] : []
  })
}

const hasBuiltFallback = ({ image }: AddOn): boolean => imageCacheOf('mirror').has(imageContext(image, 'linux/amd64'))

/** A fallback that is built already stays while its release is unavailable. That is no change, also in a plan. */
export async function keepBuiltFallbacks(run: Run): Promise<void> {
  for (const addOn of listAddOnDownloads(run)) {
    const { fallback } = addOn.release
    if (!fallback || !hasBuiltFallback(addOn)) continue
    const [origin] = await findOrigins([addOn], run.signal)
    if (!origin || 'files' in origin) continue
    giveUp(addOn, cacheFolder())
    run.emit({
      type: 'notice',
      level: 'warning',
      text: `${addOn.name} cannot be downloaded: ${origin.reason}. ${fallback}`,
    })
  }
}

/** A failure is worth a question only if it makes this machine build an image. */
export async function provideAddOns(run: Run, options: BuildOptions): Promise<void> {
  const wanted = listAddOnDownloads(run)
  const hasFallbacks = wanted.every(hasBuiltFallback)
  await downloadAddOns(wanted, hasFallbacks ? { ...options, offerRetry: undefined } : options)
}

/** An archive gets the builds that an update would give to the exporter's lab. */
export async function downloadAddOnsToExport(run: Run, options: BuildOptions): Promise<void> {
  partsOfRun(run).isUpdate = true
  await provideAddOns(run, options)
}
