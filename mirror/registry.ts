import { join } from 'node:path'
import { images, kubernetesImages, versions } from '../kube/versions.ts'
import { corednsProgram, etcdPrograms, flannelCniProgram, flannelProgram, kubernetesPrograms } from './go-modules.ts'
import { imagePrograms, pauseProgram, registryProgram } from './image-programs.ts'
import { type Image, type LayerContent, packLayer } from './images/image.ts'
import { pushImage, withRegistry } from './images/temporary-registry.ts'
import type { MirrorStep, StepWork } from './step.ts'

interface ExtraImage {
  readonly step: MirrorStep
  imageFrom(folder: string): Image
}

/** Store of a docker-registry (its `rootdirectory`) with all images of a cluster under their upstream names. */
export const registryFor = (kubernetes: string, extra: readonly ExtraImage[] = []): MirrorStep => ({
  name: 'registry',
  summary: `${Object.keys(images).length + extra.length} images in a registry, under their upstream names`,
  needs: [
    ...[kubernetesPrograms, etcdPrograms, corednsProgram, flannelProgram, flannelCniProgram],
    ...[pauseProgram, imagePrograms, registryProgram],
    ...extra.map(({ step }) => step),
  ],
  debianPackages: [],
  coldSeconds: 8,
  inputs: async () => ['revision 1', JSON.stringify({ ...images, ...kubernetesImages(kubernetes) })],
  build: work =>
    pushImages(work, [
      ...imagesFrom(work, kubernetes),
      ...extra.map(({ step, imageFrom }) => imageFrom(work.outputOf(step))),
    ]),
})

export const registry = registryFor(versions.kubernetes.version)

/** Adds images to the store in `work.out`. */
async function pushImages(work: StepWork, all: readonly Image[]): Promise<void> {
  const program = join(work.outputOf(registryProgram), 'docker-registry')
  await withRegistry(work, program, work.out, async client => {
    for (const [done, image] of all.entries()) {
      work.progress(`packing ${image.reference}`, { done, total: all.length, unit: 'images' })
      const layers = []
      for (const content of image.layers) layers.push(await packLayer(work, content))
      await pushImage(client, image, layers)
    }
  })
}

/** Each image contains only its static programs, plus any tools that they call. */
const imagesFrom = (work: StepWork, kubernetes: string): readonly Image[] => [
  programImage(images.pause, { '/pause': join(work.outputOf(pauseProgram), 'pause') }),
  ...kubernetesImagesFrom(work, kubernetes),
  etcdImageFrom(images.etcd, work.outputOf(etcdPrograms)),
  corednsImageFrom(images.coredns, work.outputOf(corednsProgram)),
  programImage(images.flannel, { '/opt/bin/flanneld': join(work.outputOf(flannelProgram), 'flanneld') }, [
    netfilter(work),
  ]),
  // Flannel's manifest runs `cp -f /flannel /opt/cni/bin/flannel` in this image.
  programImage(images.flannelCniPlugin, { '/flannel': join(work.outputOf(flannelCniProgram), 'flannel') }, [
    { root: join(work.outputOf(imagePrograms), 'copy') },
  ]),
]

const netfilter = (work: StepWork): LayerContent => ({ root: join(work.outputOf(imagePrograms), 'netfilter') })

const inPath = (folder: string, ...names: readonly string[]): Readonly<Record<string, string>> =>
  Object.fromEntries(names.map(name => [`/usr/local/bin/${name}`, join(folder, name)]))

function kubernetesImagesFrom(work: StepWork, version: string): readonly Image[] {
  const { apiServer, controllerManager, scheduler, proxy } = kubernetesImages(version)
  const folder = work.outputOf(kubernetesPrograms)
  return [
    programImage(apiServer, inPath(folder, 'kube-apiserver')),
    programImage(controllerManager, inPath(folder, 'kube-controller-manager')),
    programImage(scheduler, inPath(folder, 'kube-scheduler')),
    programImage(proxy, inPath(folder, 'kube-proxy'), [netfilter(work)]),
  ]
}

export const etcdImageFrom = (reference: string, folder: string): Image =>
  programImage(reference, inPath(folder, 'etcd', 'etcdctl', 'etcdutl'))

export const corednsImageFrom = (reference: string, folder: string): Image =>
  programImage(reference, { '/coredns': join(folder, 'coredns') })

/** An image whose entry point is the first of `files`. */
function programImage(
  reference: string,
  files: Readonly<Record<string, string>>,
  baseLayers: readonly LayerContent[] = [],
): Image {
  return { reference, layers: [...baseLayers, { files }], entrypoint: Object.keys(files).slice(0, 1) }
}
