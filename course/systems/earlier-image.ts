import { commandFor } from '../../engine/inventory/command-for.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import type { Pod } from '../../kube/api/objects.ts'
import { imageContext } from '../../kube/images/context.ts'
import { platformOf } from '../../roles/images/role.ts'

/** Whether a pod runs another build of a folder in images/ than the current one. Up to 0.7.0, some had no shell. */
export function hasEarlierImage(run: Run, pod: Pod, folder: string): boolean {
  const { tag } = imageContext(folder, platformOf(run.view(sharedTarget)))
  return !pod.spec.containers[0]?.image?.endsWith(`:${tag}`)
}

/** Ends the result of a check that has not run its programs in the pod. */
export const describeEarlierImage = ({ lab }: Run, programs: string): string =>
  ` (the lab keeps an earlier image, which may lack ${programs}; to replace it: ${commandFor(lab, 'up', '--update')})`
