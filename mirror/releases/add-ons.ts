// The makers' programs for the images of Traefik, metrics-server and MetalLB. Their fallback is the image's own build.
import { existsSync, readFileSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import { areDownloadsOff } from '../../engine/connection/downloads-setting.ts'
import { AndamioError } from '../../engine/errors.ts'
import { hashOf } from '../../engine/state/hash.ts'
import { type ImageContext, repositoryName } from '../../kube/images/context.ts'
import { releasedBuildOf, releasedVersionOf } from '../../kube/images/released.ts'
import type { BuildOptions } from '../build-step.ts'
import { existingPart, type MirrorStep } from '../step.ts'
import { pathOfPart } from '../step-key.ts'
import { type Product, type ReleasedPrograms, releaseOf } from './catalog.ts'
import { downloadReleases } from './downloads.ts'

/** A part that only a download can fill. It is needed until its image is built, so no lab or archive keeps it. */
export interface AddOn extends MirrorStep {
  /** Its folder in images/. */
  readonly image: string
  readonly part: string
  readonly release: ReleasedPrograms
}

function defineAddOn(image: string, product: Product, program: string, manifest: string): AddOn {
  const release = {
    ...releaseOf(product, releasedVersionOf(image)),
    programs: [program],
    readFlags: () => readFlags(manifest, image),
  }
  const part = `${product}/${hashOf([release.url])}`
  return { ...existingPart(product, part), image, part, release }
}

export const addOns: readonly AddOn[] = [
  defineAddOn('ingress', 'traefik', 'traefik', 'ingress/31-traefik.yaml'),
  defineAddOn('metrics', 'metrics-server', 'metrics-server', 'metrics/11-metrics.yaml'),
  defineAddOn('load-balancers/controller', 'metallb-controller', 'controller', 'load-balancers/33-load-balancers.yaml'),
  defineAddOn('load-balancers/speaker', 'metallb-speaker', 'speaker', 'load-balancers/33-load-balancers.yaml'),
]

/** All flags that a template may give to the image's container, with 1 for each of its expressions. */
function readFlags(manifest: string, image: string): readonly string[] {
  const template = readFileSync(new URL(`../../manifests/${manifest}`, import.meta.url), 'utf8')
  const container = template.split(`it.image('${image}')`)[1] ?? ''
  const [, , args = ''] = /^( +)args:(.*?)^\1\w/ms.exec(container) ?? []
  return args.replace(/<%=.*?%>/g, '1').match(/(?<=^ +- )-\S+|(?<=\[|, )-[^\s,\]]+/gm) ?? []
}

/** The add-on whose program belongs into exactly this build. */
export const addOnOf = (image: ImageContext): AddOn | undefined =>
  releasedBuildOf(image) === image ? addOns.find(addOn => repositoryName(addOn.image) === image.name) : undefined

export const isDownloaded = ({ part }: AddOn, cacheFolder: string): boolean => existsSync(pathOfPart(cacheFolder, part))

/** The paths of the parts that this process has tried to download. */
const attempted = new Set<string>()

/** Whether its download is still to be tried. */
export const isPending = (addOn: AddOn, cacheFolder: string): boolean =>
  !isDownloaded(addOn, cacheFolder) && !attempted.has(pathOfPart(cacheFolder, addOn.part)) && !areDownloadsOff()

/** For the rest of this process, its image gets the fallback. */
export const giveUp = ({ part }: AddOn, cacheFolder: string): void => void attempted.add(pathOfPart(cacheFolder, part))

export async function downloadAddOns(wanted: readonly AddOn[], options: BuildOptions): Promise<void> {
  const pending = wanted.filter(addOn => isPending(addOn, options.cacheFolder))
  await downloadReleases(pending, options)
  for (const addOn of pending) giveUp(addOn, options.cacheFolder)
}

/** For `BuildEnvironment`. Throws `image-build-failed` if the image's tag stands for a release that cannot be had. */
export async function addReleasedProgram(image: ImageContext, into: string, options: BuildOptions): Promise<boolean> {
  const addOn = addOnOf(image)
  if (!addOn) return false
  await downloadAddOns([addOn], options)
  if (isDownloaded(addOn, options.cacheFolder)) {
    await cp(pathOfPart(options.cacheFolder, addOn.part), into, { recursive: true })
    return true
  }
  if (!image.fallback) return false
  throw new AndamioError({
    code: 'image-build-failed',
    message: `The lab's image ${image.name} is in neither the registry nor the cache, and its program was not downloaded`,
    place: addOn.release.url,
    next: `${areDownloadsOff() ? 'Unset ANDAMIO_DOWNLOADS' : 'Check the network'}, and run the same command again.`,
  })
}
