/**
 * One pipeline for systems and apps: read (read/, folders.ts), normalize and identify (catalog.ts), order (order.ts),
 * apply (manifest.ts), wait (ready.ts), prune (prune.ts).
 */

import type { AnyResource } from '../../engine/resource/resource.ts'
import { kindOf } from '../api/kinds.ts'
import type { ClusterWriter } from '../api/writer.ts'
import type { Bundle, Catalog, Declared } from './catalog.ts'
import { objectHealth, unreadableManifest } from './health.ts'
import { Watch } from './judge/cluster.ts'
import type { PruneOptions } from './leftovers.ts'
import { type ApplyOptions, manifest } from './manifest.ts'
import { apiExtensions, orderSteps } from './order.ts'
import { manifestsPruned, pruneWorkloads } from './prune.ts'
import { assertNoMistakes } from './read/parsed.ts'
import { type Clock, manifestReady } from './ready.ts'
import { rebindVolumes } from './rebind.ts'
import { withServersEnded } from './servers-ended.ts'
import { isAwaited } from './status.ts'

interface Options extends ApplyOptions {
  /** Seconds until the objects of one stage must be ready; if unset, they are not waited for. */
  readonly readySeconds?: number
  /** Limits the resources to this system, and to the objects of other systems that it refers to. */
  readonly only?: string | undefined
  /** If unset, nothing is pruned. */
  readonly prune?: PruneOptions | undefined
}

type SystemResource = AnyResource & { readonly system?: string | undefined }

/** The system or app whose objects a resource applies or awaits. */
export const systemOf = ({ system }: SystemResource): string | undefined => system

/** For `status`: the objects that could be read, and the mistakes of the others. */
export const declaredObjects = (catalog: Catalog): readonly AnyResource[] => [
  ...catalog.objects.map(declared => resourceOf(declared, catalog)),
  ...catalog.mistakes.map(unreadableManifest),
]

const resourceOf = (declared: Declared, catalog: Catalog, options?: ApplyOptions): AnyResource => ({
  ...manifest(declared, catalog, options),
  health: objectHealth(declared),
})

/** The resources that apply the objects, wait for them and prune, in order. Throws if there are mistakes. */
export function manifestResources(
  catalog: Catalog,
  { readySeconds, only, prune, ...applying }: Options = {},
): readonly AnyResource[] {
  assertNoMistakes(catalog.mistakes)
  const isSelected = ({ bundle }: Declared): boolean => only === undefined || bundle.system === only
  const included = new Set(catalog.objects.filter(isSelected))
  if (only !== undefined) {
    for (const declared of included) for (const needed of catalog.dependenciesOf(declared)) included.add(needed)
    for (const listing of listAppListings(catalog, only)) included.add(listing)
  }

  const names = new Set<string>()
  const freeCapacity = async (on: ClusterWriter) => prune && pruneWorkloads(on, catalog, prune)
  const unblock = (on: ClusterWriter) => rebindVolumes(on, catalog)
  const watch = new Watch({ limitSeconds: readySeconds ?? 0, hasChanged: true })
  // Apps that start together are awaited together: the waits between two applies share one limit.
  let clock: Clock = {}
  const resources = orderSteps(catalog).flatMap((step): readonly SystemResource[] => {
    if ('apply' in step) {
      if (!included.has(step.apply)) return []
      clock = {}
      return [{ ...resourceOf(step.apply, catalog, applying), batch: step.batch, system: step.apply.bundle.system }]
    }
    const { name, bundle, objects } = step.wait
    const awaited = objects.filter(declared => isSelected(declared) && isAwaited(declared.object))
    if (awaited.length === 0 || readySeconds === undefined) return []
    // Two systems may have folders of the same name.
    const id = names.has(name) ? `${bundle.system}/${name}` : name
    names.add(id)
    const waiting = {
      catalog,
      limitSeconds: readySeconds,
      watch,
      clock: bundle.numbered ? {} : clock,
      freeCapacity,
      unblock,
    }
    const alone = isIndependentApp(bundle, catalog) && failingAlone
    return [{ ...manifestReady(id, awaited, waiting), ...alone, system: bundle.system }]
  })
  const all = [...withServersEnded(resources, catalog), ...(prune ? [manifestsPruned(catalog, prune)] : [])]
  return all.map(resource => ({ ...resource, isBlockedBy: failed => dependsOn(resource, systemOf(failed), catalog) }))
}

/** The objects of the systems that an app requires which list some of its own: admission policies, and marked ones. */
function listAppListings({ bundles, objects }: Catalog, app: string): readonly Declared[] {
  const required = bundles.find(({ system }) => system === app)?.requires ?? []
  const listsApps = ({ ref, object }: Declared): boolean =>
    kindOf(ref).includes('AdmissionPolicy') || 'andamio.dev/lists-apps' in (object.metadata.annotations ?? {})
  return objects.filter(one => one.bundle.numbered && required.includes(one.bundle.system ?? '') && listsApps(one))
}

/** Without the pods of an app that extends the API, other requests fail too. */
const isIndependentApp = (bundle: Bundle, { objects }: Catalog): boolean =>
  !bundle.numbered &&
  bundle.name === bundle.system &&
  !objects.some(declared => declared.bundle === bundle && apiExtensions.includes(kindOf(declared.ref)))

const failingAlone: Pick<AnyResource, 'failsAlone' | 'isSettled'> = {
  failsAlone: ({ code }) => code === 'workload-failed' || code === 'wait-timeout',
  // A pod that was ready and has crashed since is left to the verdict on its app, which names the cause.
  isSettled: () => true,
}

/** What belongs to no app depends on all: the previous pods of a failed rollout may need what a prune would delete. */
function dependsOn(resource: AnyResource, failed: string | undefined, catalog: Catalog): boolean {
  const system = systemOf(resource)
  return system === undefined || system === failed || requiresApp(catalog, system, failed ?? '')
}

/** Whether a system requires this app, or has custom resources for it. */
export const requiresApp = (catalog: Catalog, system: string, app: string): boolean =>
  system !== app &&
  catalog.objects.some(
    ({ bundle, ref }) =>
      bundle.system === system && (bundle.requires?.includes(app) || catalog.crdOf(ref)?.bundle.system === app),
  )
