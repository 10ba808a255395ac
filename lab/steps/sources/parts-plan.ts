// Which parts and images a run gives its lab, and which of them must be built.

import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { currentVersions, imageId, type LabVersions } from '../../../kube/lab-versions.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import { pinnedVersion } from '../../../kube/source.ts'
import { selectedApp } from '../../../kube/systems/system.ts'
import { minorOf, mirroredPatches } from '../../../kube/versions.ts'
import { readPublishedSets } from '../../../mirror/archive/published.ts'
import { stepsToBuild } from '../../../mirror/build-mirror.ts'
import { applyChoice, chooseParts } from '../../../mirror/choose-parts.ts'
import { type PartSet, readImportedSets, unrecordedSets, unrecordedTraefik } from '../../../mirror/earlier-parts.ts'
import { findPart } from '../../../mirror/lab-links.ts'
import { type LabParts, thisRelease } from '../../../mirror/lab-parts.ts'
import type { MirrorStep } from '../../../mirror/step.ts'
import { partOf } from '../../../mirror/step-key.ts'
import { kernelSteps } from '../../../mirror/steps.ts'
import { listBundledImages, withRecordedTag } from '../../../roles/images/role.ts'
import { chooseBuild } from './add-ons.ts'
import { imageCacheOf, partsOfRun } from './parts.ts'

/** Steps for the default versions. */
export interface Wanted {
  /** They depend on the images that the lab gets. */
  readonly required: (images: LabParts['images']) => readonly MirrorStep[]
  /** Recorded if they are built. */
  readonly optional: readonly MirrorStep[]
}

export interface PartsPlan {
  readonly record: LabParts
  /** The required steps, in the lab's versions. */
  readonly steps: readonly MirrorStep[]
  /** Those that neither the cache nor the lab's links have. */
  readonly missing: readonly MirrorStep[]
}

/** A lab prefers its own parts, then those of an archive, then the current ones. Reads only. */
export async function planParts(run: Run, wanted: Wanted): Promise<PartsPlan> {
  const { stored, isUpdate, restoredVersion = currentVersions.kubernetes } = partsOfRun(run)
  const current = isUpdate ? await planFrom(run, wanted, []) : undefined
  if (current?.missing.length === 0) return current
  const usable = (sets: readonly PartSet[]) => sets.filter(({ release }) => !isUpdate || release === thisRelease)
  const preferred = [
    ...(stored && !isUpdate ? [stored] : []),
    ...usable(run.lab.mirror ? readPublishedSets(run.lab.mirror, cacheFolder()) : []),
  ]
  const imported = usable(readImportedSets(cacheFolder()))
  // The inventory's archive is fetched only if something is missing.
  const plan = await planFrom(run, wanted, preferred, run.lab.mirror ? [] : imported)
  const fallbacks = [...imported, ...(restoredVersion === currentVersions.kubernetes ? [] : unrecordedSets)]
  return plan.missing.length > 0 && fallbacks.length > 0 ? planFrom(run, wanted, [...preferred, ...fallbacks]) : plan
}

/** `spareSets` give no parts, but the images that would otherwise have to be built. */
async function planFrom(
  run: Run,
  { required, optional }: Wanted,
  sets: readonly PartSet[],
  spareSets: readonly PartSet[] = [],
): Promise<PartsPlan> {
  const { stored } = partsOfRun(run)
  const exists = (part: string): boolean => findPart(cacheFolder(), run.stateFolder, part) !== undefined
  // A current kernel in the cache fits every set, so only the lab's own comes before it.
  const unbuilt = await stepsToBuild(cacheFolder(), kernelSteps)
  const isBuiltKernel = (name: string) => kernelSteps.some(step => step.name === name && !unbuilt.includes(step))
  const offered = sets.map(set =>
    set === stored
      ? set
      : { ...set, parts: Object.fromEntries(Object.entries(set.parts).filter(([name]) => !isBuiltKernel(name))) },
  )
  const choice = chooseParts(offered, requiredVersion(run), exists)
  const locate = (steps: readonly MirrorStep[]) =>
    Promise.all(applyChoice(choice, steps).map(async step => ({ step, part: await partOf(cacheFolder(), step) })))
  const chosenImages = chooseImages(run, sets, spareSets)
  const [needed, extra] = await Promise.all([locate(required(chosenImages.images)), locate(optional)])
  const used = [...needed, ...extra.filter(({ part }) => exists(part))].map(({ step, part }) => [step.name, part])
  // This run may need only some of the lab's parts.
  const others = Object.entries(choice.parts).filter(([name, part]) => stored?.parts[name] === part)
  return {
    steps: needed.map(({ step }) => step),
    missing: needed.filter(({ part }) => !exists(part)).map(({ step }) => step),
    record: {
      release: thisRelease,
      source: run.lab.source,
      versions: findKeptUpstreamVersions(run, choice.versions.kubernetes) ?? choice.versions,
      createdWith: stored?.createdWith ?? choice.versions,
      parts: Object.fromEntries([...others, ...used]),
      ...chosenImages,
    },
  }
}

/** A lab of upstream has no parts that would keep its versions. They change with an update or an upgrade. */
function findKeptUpstreamVersions(run: Run, kubernetes: string): LabVersions | undefined {
  const { stored, isUpdate } = partsOfRun(run)
  const staysUpstream = stored?.source === 'upstream' && run.lab.source === 'upstream'
  const keepsMinor = staysUpstream && !isUpdate && minorOf(stored.versions.kubernetes) === minorOf(kubernetes)
  return keepsMinor ? { ...stored.versions, kubernetes } : undefined
}

const isForOneApp = (run: Run): boolean => selectedApp(run.view(sharedTarget)) !== undefined

/** Undefined if the lab may have any version of Kubernetes. */
function requiredVersion(run: Run): string | undefined {
  const { stored, restoredVersion } = partsOfRun(run)
  const pinned = isForOneApp(run) ? undefined : pinnedVersion(run.view(sharedTarget))
  const kept = stored?.versions.kubernetes ?? restoredVersion
  const isOffered = run.lab.source === 'upstream' || stored?.source === 'mirror' || mirroredPatches.includes(kept ?? '')
  return pinned ?? (isOffered ? kept : undefined)
}

function chooseImages(
  run: Run,
  sets: readonly PartSet[],
  spareSets: readonly PartSet[],
): Pick<LabParts, 'images' | 'officialImages'> {
  const { stored, isUpdate } = partsOfRun(run)
  const own = isUpdate ? undefined : stored
  const [host] = run.lab.groups.get(labRegistry.group) ?? []
  if (isForOneApp(run) || !host) return { images: own?.images ?? {}, officialImages: own?.officialImages ?? {} }
  const hasRegistry = (run.hosts.found.get(host)?.is ?? 'absent') !== 'absent'
  const { built, official } = listBundledImages(run.view(host))
  const cache = imageCacheOf(run.lab.source)
  const images = built.map(current => {
    const chosen = chooseBuild(run, current)
    if (chosen.fallback) return [imageId(current), { tag: chosen.tag, sources: chosen.tag }]
    const isRecorded = own !== undefined && imageId(current) in own.images
    const buildIn = (set: PartSet) => withRecordedTag(set.images, current)
    // Where the image has been built before, its sources may have been edited.
    const spares = spareSets.map(buildIn).filter(({ name, tag }) => cache.listTags(name).every(one => one === tag))
    const builds = isRecorded ? [buildIn(own)] : [...sets.map(buildIn), ...spares]
    const { tag } = builds.find(image => (isRecorded && hasRegistry) || cache.has(image)) ?? current
    return [imageId(current), { tag, sources: current.tag }]
  })
  const keptOfficial = (path: string): string | undefined =>
    own?.officialImages[path] === unrecordedTraefik ? undefined : own?.officialImages[path]
  return {
    images: Object.fromEntries(images),
    officialImages: Object.fromEntries(official.map(([path, current]) => [path, keptOfficial(path) ?? current])),
  }
}
