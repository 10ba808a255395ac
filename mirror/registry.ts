import { join } from 'node:path'
import {
  componentVersionsOf,
  corednsImage,
  etcdImage,
  images,
  kubernetesImages,
  kubernetesMinors,
  previousMinorOf,
  versions,
} from '../kube/versions.ts'
import {
  corednsProgram,
  corednsProgramOf,
  etcdPrograms,
  etcdProgramsOf,
  flannelCniProgram,
  flannelProgram,
  kubernetesPrograms,
} from './go-modules.ts'
import { imagePrograms, pauseProgram, registryProgram } from './image-programs.ts'
import { type Image, type LayerContent, packLayer } from './images/image.ts'
import { pushImage, withRegistry } from './images/temporary-registry.ts'
import type { MirrorStep, StepWork } from './step.ts'

interface ExtraImage {
  readonly step: MirrorStep
  imageFrom(folder: string): Image
}

/**
 * What an upgrade to this version pulls besides its own images: the previous CoreDNS, whose pods a drain moves before
 * kubeadm replaces them, and etcd's interim patch.
 */
function upgradeImagesOf(kubernetes: string): readonly ExtraImage[] {
  const coredns = kubernetesMinors[previousMinorOf(kubernetes)]?.coredns
  const { etcdBefore } = componentVersionsOf(kubernetes)
  const extra: ExtraImage[] = []
  if (coredns)
    extra.push({
      step: corednsProgramOf(coredns, `coredns-${coredns}`),
      imageFrom: folder => corednsImageFrom(corednsImage(coredns), folder),
    })
  if (etcdBefore)
    extra.push({
      step: etcdProgramsOf(etcdBefore, `etcd-${etcdBefore}`),
      imageFrom: folder => etcdImageFrom(etcdImage(etcdBefore), folder),
    })
  return extra
}

/** Store of a docker-registry (its `rootdirectory`) with all images of a cluster under their upstream names. */
export function registryFor(kubernetes: string): MirrorStep {
  const extra = upgradeImagesOf(kubernetes)
  return {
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
  }
}

export const registry = registryFor(versions.kubernetes.version)

/** Only the steps of `upgradeImagesOf` have a version in their name. */
const isUpgradeStep = ({ name }: MirrorStep): boolean => /^go-(coredns|etcd)-/.test(name)

/** Gives a list exactly the upgrade steps that its registry is built from. An existing registry needs none. */
export const withUpgradeSteps = (steps: readonly MirrorStep[]): readonly MirrorStep[] =>
  steps.filter(step => !isUpgradeStep(step)).flatMap(step => [...step.needs.filter(isUpgradeStep), step])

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
  etcdImageFrom(etcdImage(componentVersionsOf(kubernetes).etcd), work.outputOf(etcdPrograms)),
  corednsImageFrom(corednsImage(componentVersionsOf(kubernetes).coredns), work.outputOf(corednsProgram)),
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

const etcdImageFrom = (reference: string, folder: string): Image =>
  programImage(reference, inPath(folder, 'etcd', 'etcdctl', 'etcdutl'))

const corednsImageFrom = (reference: string, folder: string): Image =>
  programImage(reference, { '/coredns': join(folder, 'coredns') })

/** An image whose entry point is the first of `files`. */
function programImage(
  reference: string,
  files: Readonly<Record<string, string>>,
  baseLayers: readonly LayerContent[] = [],
): Image {
  return { reference, layers: [...baseLayers, { files }], entrypoint: Object.keys(files).slice(0, 1) }
}
