import { mirroredPatches } from '../kube/versions.ts'
import { apt, aptKeys } from './apt.ts'
import { baseImageSteps } from './base-images.ts'
import { gatewayCrds } from './gateway-api.ts'
import * as go from './go-modules.ts'
import { debianGo } from './go-toolchain.ts'
import { haproxySteps } from './haproxy.ts'
import { hostImages } from './host-image.ts'
import { imagePrograms, pauseProgram, registryProgram } from './image-programs.ts'
import { kernel } from './kernel.ts'
import { stepsForVersion } from './kubernetes-versions.ts'
import { qemuKernel } from './qemu-kernel.ts'
import { registry, withUpgradeSteps } from './registry.ts'
import type { MirrorStep } from './step.ts'

/** All steps for a lab of Debian 12; each after those that it needs. */
export const mirrorSteps: readonly MirrorStep[] = withUpgradeSteps([
  kernel,
  ...[go.cniPluginPrograms, go.containerdPrograms, go.corednsProgram, go.etcdPrograms, go.flannelCniProgram],
  ...[go.flannelProgram, go.kubernetesPrograms, go.runcProgram],
  aptKeys,
  pauseProgram,
  imagePrograms,
  registryProgram,
  apt,
  registry,
  hostImages.bookworm.lab,
  haproxySteps.bookworm,
])

/** What a first `up` builds. A later one does not add crictl, so `andamio mirror` must not leave it out. */
export const firstLabSteps: readonly MirrorStep[] = [...mirrorSteps, go.crictlProgram]

/** Every step for the default versions, including steps that only some labs need. */
export const everyStep: readonly MirrorStep[] = [
  ...new Set([
    ...mirrorSteps,
    ...Object.values(hostImages).flatMap(flavours => Object.values(flavours)),
    ...Object.values(haproxySteps),
    ...baseImageSteps,
    qemuKernel,
    debianGo,
    go.crictlProgram,
    gatewayCrds,
  ]),
]

export const kernelSteps: readonly MirrorStep[] = everyStep.filter(({ needsRestart }) => needsRestart)

/** The same for all versions of Kubernetes, so names repeat. */
export const stepsOfAllVersions: readonly MirrorStep[] = [
  ...new Set(mirroredPatches.flatMap(patch => stepsForVersion(patch, everyStep))),
]
