import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import type { Pod } from '../../../kube/api/objects.ts'
import { isLabImage, listLoadedNames, shortenName } from '../../../kube/images/loaded.ts'
import { listImageUsers } from '../../../kube/images/users.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import { officialImages } from '../../../kube/versions.ts'
import type { Cause } from './causes.ts'

/** One warning for each image that pods cannot get, and that may be the user's own. */
export function findMissingImages(
  { lab, stateFolder }: Pick<Run, 'lab' | 'stateFolder'>,
  pods: readonly Pod[],
): readonly Cause[] {
  if (lab.manualCluster || !lab.groups.get(labRegistry.group)?.length) return []
  const waiting = listImageUsers(pods).filter(
    ({ name, isMissing }) => isMissing && !name.includes('@') && !isLabImage(name, Object.values(officialImages)),
  )
  return [...new Map(waiting.map(user => [user.name, user])).values()].map(({ name, namespace, workload }) => {
    const image = shortenName(name)
    return {
      severity: 'warning',
      part: `image ${image}`,
      message: `${workload} in ${namespace} cannot get the image ${image}`,
      next: listLoadedNames(stateFolder).includes(name)
        ? `It is loaded, and the kubelet tries again within 5 minutes. If its node lacks it: ${commandFor(lab, 'up')}`
        : [
            'If it is a public image, check its name and the network. If it is yours, build or load it:',
            commandFor(lab, 'image', 'build', '-t', image, 'FOLDER'),
            commandFor(lab, 'image', 'load', image),
          ].join('\n'),
    }
  })
}
