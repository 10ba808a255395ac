import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { fillFileAtomically, readJson } from '../../engine/state/atomic.ts'
import { ImageCache } from '../../kube/images/image-cache.ts'
import { PublicImageCache } from '../../kube/images/public-cache.ts'
import type { PublicImage } from '../../kube/registry/public-images.ts'
import type { BuildOptions } from '../build-step.ts'
import { kernelChoiceFile } from '../kernel-source.ts'
import { thisRelease } from '../lab-parts.ts'
import type { MirrorStep } from '../step.ts'
import { folderOf, keyOf } from '../step-key.ts'
import { fileOf, forEachMember, imagesMember, type Manifest, manifestName, runTar } from './format.ts'
import { withStagingFolder } from './staging.ts'

interface Contents {
  /** The steps to export, which must already be built. */
  readonly steps: readonly MirrorStep[]
  /** The versions in the steps. Without them, only a release with the same keys can use the archive. */
  readonly versions?: Manifest['versions']
  /** Puts the images into the archive's cache, and returns their names. */
  addImages(cache: ImageCache): Promise<Manifest['images']>
  /** Images of this machine's cache. */
  readonly publicImages?: readonly PublicImage[]
}

/** Writes a mirror archive. The file appears only when it is complete. */
export function writeArchive(
  file: string,
  { steps, versions, addImages, publicImages = [] }: Contents,
  options: BuildOptions,
): Promise<void> {
  const { cacheFolder, signal } = options
  return withStagingFolder(options, async staging => {
    const imagesFolder = join(staging, imagesMember)
    await mkdir(imagesFolder)
    const archived = new PublicImageCache(imagesFolder, signal, { freeBytes: 0 })
    for (const image of publicImages) await archived.add(image, new PublicImageCache(cacheFolder, signal))
    const kernelChoice = readJson<Manifest['kernelChoice']>(kernelChoiceFile(cacheFolder))
    const manifest: Manifest = {
      format: 1,
      release: thisRelease,
      versions,
      steps: {},
      images: await addImages(new ImageCache(imagesFolder)),
      publicImages: publicImages.map(({ name, platform }) => ({ name, platform })),
      checksums: {},
      // The path of the source package holds only on this machine.
      kernelChoice: kernelChoice && { ...kernelChoice, archive: '' },
    }
    for (const step of steps) manifest.steps[step.name] = await keyOf(step, cacheFolder)
    const members = [...steps.map(({ name }) => name), imagesMember]
    await forEachMember('Packing the mirror', members, options, async member => {
      const step = steps.find(({ name }) => name === member)
      const folder = step ? await folderOf(cacheFolder, step) : imagesFolder
      const packed = join(staging, fileOf(member))
      // Much of it is compressed already, so higher levels gain little.
      await runTar(['--sparse', '--hard-dereference', '-I', 'gzip -1', '-cf', packed, '-C', folder, '.'], signal)
      manifest.checksums[member] = await hashOfFile(packed, 'sha256', 'hex')
    })
    await writeFile(join(staging, manifestName), `${JSON.stringify(manifest, undefined, 2)}\n`)
    await fillFileAtomically(file, partial =>
      runTar(['-cf', partial, '-C', staging, manifestName, ...members.map(fileOf)], signal),
    )
  })
}
