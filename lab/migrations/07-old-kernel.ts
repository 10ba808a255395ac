// The User Mode Linux of releases up to 0.10.0 cannot label connections, so today's policy agent would enforce nothing.
import { AndamioError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { imageContext } from '../../kube/images/context.ts'
import { imageId } from '../../kube/lab-versions.ts'
import { hasConntrackLabels, kernel } from '../../mirror/kernel.ts'
import { findPart } from '../../mirror/lab-links.ts'
import type { LabParts } from '../../mirror/lab-parts.ts'
import type { MirrorStep } from '../../mirror/step.ts'

/** A lab that has an earlier agent keeps it, so this stops only one that gets its first NetworkPolicy. */
export function refuseAgentOnOldKernel(run: Run, { parts, images }: LabParts, steps: readonly MirrorStep[]): void {
  const part = steps.some(({ name }) => name === kernel.name) && parts[kernel.name]
  const tag = images[imageId({ name: 'policies', platform: 'linux/amd64' })]?.tag
  const folder = part && tag && findPart(cacheFolder(), run.stateFolder, part)
  if (!folder || hasConntrackLabels(folder) || tag !== imageContext('policies', 'linux/amd64').tag) return
  throw new AndamioError({
    code: 'version-unsupported',
    message: "The lab's kernel is too old to enforce NetworkPolicies",
    cause: 'it comes from an earlier release of andamio, and has no conntrack labels',
    next: `To give the hosts the current kernel, with a restart: ${commandFor(run.lab, 'up', '--update')}`,
  })
}
