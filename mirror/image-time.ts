// How long a lab's images take to build, in the unit of `MirrorStep.coldSeconds`. Go's caches are assumed to be empty.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ImageContext } from '../kube/images/context.ts'
import { goProgram } from '../kube/images/go-program.ts'
import type { MirrorStep } from './step.ts'

/** The time, and whether the builds need the Go module proxy and Debian's archive. */
export type ImageCost = Pick<MirrorStep, 'coldSeconds' | 'usesGo' | 'fromDebian'>

/** Rough figures, which add up to the six minutes that the images of `practice` took without downloads. */
const seconds = { packing: 3, baseImage: 15, goProgram: 10, kubernetesProgram: 35, kubernetesLibraries: 80 }

const usesKubernetes = ({ folder }: ImageContext): boolean =>
  [join(folder, 'go.mod'), join(folder, '../go.mod')]
    .filter(file => existsSync(file))
    .some(file => readFileSync(file, 'utf8').includes('k8s.io/client-go'))

export function estimateImages(
  images: readonly ImageContext[],
  isReleased: (image: ImageContext) => boolean,
): ImageCost {
  const compiled = images.filter(image => image.program === goProgram && !isReleased(image))
  const large = compiled.filter(usesKubernetes).length
  const coldSeconds =
    images.length * seconds.packing +
    images.flatMap(({ bases }) => bases).length * seconds.baseImage +
    compiled.length * seconds.goProgram +
    large * seconds.kubernetesProgram +
    (large > 0 ? seconds.kubernetesLibraries : 0)
  const fromDebian = images.some(({ dockerfile }) => /\bapt(-get)? /.test(readFileSync(dockerfile, 'utf8')))
  return { coldSeconds, usesGo: large > 0, fromDebian }
}
