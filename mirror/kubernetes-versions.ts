// The steps for a version of Kubernetes other than the default. They have the names of those that they replace.
import { componentVersionsOf, corednsImage, etcdImage, mirroredPatches, versions } from '../kube/versions.ts'
import { aptFor } from './apt.ts'
import { corednsProgramOf, etcdProgramsOf, kubernetesProgramsOf } from './go-modules.ts'
import { corednsImageFrom, etcdImageFrom, registryFor } from './registry.ts'
import { type MirrorStep, replaceSteps } from './step.ts'

interface Variant {
  readonly replaced: readonly MirrorStep[]
  /** The registry keeps the default etcd and CoreDNS too, which run until an upgrade has replaced them. */
  readonly added: readonly MirrorStep[]
}

function variantOf(version: string): Variant {
  const { etcd, etcdBefore = etcd, coredns } = componentVersionsOf(version)
  const others = (product: 'etcd' | 'coredns', ...wanted: readonly string[]) =>
    [...new Set(wanted)].filter(one => one !== versions[product].version)
  const images = [
    ...others('etcd', etcdBefore, etcd).map(one => ({
      step: etcdProgramsOf(one),
      imageFrom: (folder: string) => etcdImageFrom(etcdImage(one), folder),
    })),
    ...others('coredns', coredns).map(one => ({
      step: corednsProgramOf(one),
      imageFrom: (folder: string) => corednsImageFrom(corednsImage(one), folder),
    })),
  ]
  return {
    replaced: [kubernetesProgramsOf(version), aptFor(version), registryFor(version, images)],
    added: images.map(({ step }) => step),
  }
}

const variants: ReadonlyMap<string, Variant> = new Map(
  mirroredPatches.filter(patch => patch !== versions.kubernetes.version).map(patch => [patch, variantOf(patch)]),
)

/** Turns steps for the default version into those for this one. */
export function stepsForVersion(version: string, steps: readonly MirrorStep[]): readonly MirrorStep[] {
  const variant = variants.get(version)
  if (!variant) return steps
  const added = steps.some(({ name }) => name === 'registry') ? variant.added : []
  return replaceSteps([...added, ...steps], step => variant.replaced.find(({ name }) => name === step.name))
}
