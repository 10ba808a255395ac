// The images that the apps' pods pull, for the lab's cache and for a class archive.

import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { registryOf } from '../../../kube/images/build-failures.ts'
import { isLabImage, listLoadedNames, qualifyName } from '../../../kube/images/loaded.ts'
import { PublicImageCache, withoutIdleTag } from '../../../kube/images/public-cache.ts'
import { isStorable } from '../../../kube/images/public-in-registry.ts'
import { podSpecOf } from '../../../kube/manifest/references.ts'
import { isInternalRegistry, type PullSettings } from '../../../kube/registry/inspect.ts'
import { imageUsesIn, keyFor } from '../../../kube/systems/images.ts'
import { systemsOf } from '../../../kube/systems/system.ts'
import { readAccess } from '../../../kube/upstream-access.ts'
import { listAddonImages, platformOf } from '../../../roles/images/role.ts'
import { startsPods } from '../../apps/check/scheduling.ts'

export interface PulledImage {
  readonly name: string
  /** False if only workloads without pods use it. */
  readonly isNeeded: boolean
}

/** The name under which the caches have a container's image. */
export const toName = (written: string): string => withoutIdleTag(qualifyName(written) ?? '')

/** The images that the apps pull from registries on the internet. Some may be private. */
export function listPulledByApps(run: Run): readonly PulledImage[] {
  const view = run.view(sharedTarget)
  const loaded = listLoadedNames(run.stateFolder)
  const uses = systemsOf(view).flatMap(({ use: { documents = [], builds = {} } }) =>
    documents.flatMap(({ object }) =>
      imageUsesIn(object)
        .filter(({ image }) => keyFor(image, Object.keys(builds)) === undefined)
        .map(({ image }) => ({ name: toName(image), isNeeded: !podSpecOf(object) || startsPods(object) })),
    ),
  )
  return [...Map.groupBy(uses, ({ name }) => name)]
    .filter(([name]) => isStorable(name) && !isInternalRegistry(registryOf(name)))
    .filter(([name]) => !loaded.includes(name) && !isLabImage(name, listAddonImages(view)))
    .map(([name, same]) => ({ name, isNeeded: same.some(({ isNeeded }) => isNeeded) }))
}

export const pullSettingsOf = (run: Run, name: string): PullSettings =>
  readAccess(run.view(run.hosts.inGroup('cluster')[0] ?? sharedTarget)).registries[registryOf(name)] ?? {}

/** Those that this machine's cache lacks. */
export function listUncached(run: Run): readonly string[] {
  const cache = new PublicImageCache(cacheFolder(), run.signal)
  return listPulledByApps(run).flatMap(({ name }) => (cache.find(name, platformOf(run.view(sharedTarget))) ? [] : name))
}
