// The steps for a version of Kubernetes other than the default. They have the names of those that they replace.
import { componentVersionsOf, mirroredPatches, versions } from '../kube/versions.ts'
import { aptFor } from './apt.ts'
import { corednsProgramOf, etcdProgramsOf, kubernetesProgramsOf } from './go-modules.ts'
import { registryFor, withUpgradeSteps } from './registry.ts'
import { type MirrorStep, replaceSteps } from './step.ts'

function variantOf(version: string): readonly MirrorStep[] {
  const { etcd, coredns } = componentVersionsOf(version)
  const programs = [kubernetesProgramsOf(version), etcdProgramsOf(etcd), corednsProgramOf(coredns)]
  return [...programs, aptFor(version), registryFor(version)]
}

const variants: ReadonlyMap<string, readonly MirrorStep[]> = new Map(
  mirroredPatches.filter(patch => patch !== versions.kubernetes.version).map(patch => [patch, variantOf(patch)]),
)

/** Turns steps for the default version into those for this one. */
export function stepsForVersion(version: string, steps: readonly MirrorStep[]): readonly MirrorStep[] {
  const variant = variants.get(version)
  if (!variant) return steps
  return withUpgradeSteps(replaceSteps(steps, step => variant.find(({ name }) => name === step.name)))
}
