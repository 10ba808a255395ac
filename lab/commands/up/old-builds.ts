// Garbage collection of old builds. It runs after every tenth push, and when the registry's disk is nearly full.

import { AndamioError } from '../../../engine/errors.ts'
import { stopIfFailed } from '../../../engine/play/ending/stop.ts'
import { playList } from '../../../engine/play/plays/play-roles.ts'
import { defineStep, type Step, withPlay } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import type { Change } from '../../../engine/report/events.ts'
import { keyOf } from '../../../engine/resource/converge.ts'
import { task } from '../../../engine/resource/task.ts'
import { quote } from '../../../engine/shell/quote.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { expectPresent } from '../../../kube/nodes/target.ts'
import {
  type Build,
  excludeBuilds,
  findReferencedBuilds,
  findUsedBuilds,
  nodeGcScript,
  readBuildLog,
  registryGcScript,
  updateBuildLog,
  uploadRemovalFact,
  uploadRemovalScript,
} from '../../../kube/registry/builds.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import { registry } from '../../../kube/registry/target.ts'
import { imagesForLab } from '../../../roles/images/role.ts'
import { manifestObjects } from '../../../roles/manifests/role.ts'
import { registry as registryRole } from '../../../roles/registry/role.ts'
import { storeKeptTags } from '../../migrations/03-image-tags.ts'
import { hasChangedLab } from '../../steps/cluster/network-repair.ts'
import { isRestore } from '../../steps/storage/export-move.ts'
import { tryReadOn } from '../../steps/storage/host-data.ts'
import { findBackedUpBuilds } from '../backup/history.ts'
import { listNearlyFullDisks } from '../status/disks.ts'

const title = 'Remove old builds'

/** Garbage collection lists all workloads and interrupts pushes, so it is too slow to run for every edit. */
const pushesPerCollection = 10

/** Builds kept per image, used or not, so that undoing an edit needs no rebuild. */
const newestKept = 3

const limitSeconds = 1800

const collection = { kind: 'old-builds', id: labRegistry.name }

/** Runs before the pushes, which would fail on a full disk. */
export const prepareRegistry = (): Step =>
  defineStep({
    title: 'Make room in the registry',
    async perform(run: Run): Promise<void> {
      const [host] = run.lab.groups.get(labRegistry.group) ?? []
      const { builds } = await readBuildLog(run.stateFolder)
      if (!host) return
      // If this fails too, the next run finds the disk nearly full.
      run.facts.set(uploadRemovalFact, () => removeUploads(run, host).catch(() => undefined))
      // An app's interrupted push may have left an upload, even if no build is old.
      if (!run.lab.apps && withoutNewest(builds).length === 0) return
      if ((await listNearlyFullDisks(run, host, quote(folderOn(run, host)))).length === 0) return
      const uploads = sh`find ${folderOn(run, host)} -path '*/_uploads/*' -name data -size +0 -print -quit`
      await collectGarbage(run, { hasUploads: Boolean((await tryReadOn(run, host, uploads))?.trim()) })
    },
  })

async function removeUploads(run: Run, host: string): Promise<void> {
  const on = await run.hosts.writer(host)
  await on.run(uploadRemovalScript(folderOn(run, host)), { what: 'remove the uploads of a failed push' })
}

/**
 * Runs after the pushes. Before manifests are applied, it finds the same builds as check mode. `--watch` has no plan to
 * agree with, and runs it `afterManifests`.
 */
export const removeOldBuilds = ({ afterManifests = false }: { readonly afterManifests?: boolean } = {}): Step =>
  defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      await storeKeptTags(run)
      // Builds pushed by a restore leave the log and are never collected, because the backup may need them again.
      if (isRestore(run) && !run.options.check)
        return updateBuildLog(run.stateFolder, ({ builds }) => ({ builds: withoutCurrent(run, builds) }))
      const prefix = keyOf({ kind: 'image', id: `${labRegistry.name}/` })
      const pushes = [...run.results.changedOn(registry.name)].filter(key => key.startsWith(prefix))
      if (pushes.length === 0 || isRestore(run)) return
      const { pushesSinceCollection } = await readBuildLog(run.stateFolder)
      const isDue = pushesSinceCollection + (run.options.check ? pushes.length : 0) >= pushesPerCollection
      if (isDue) await collectGarbage(run, { afterManifests })
    },
  })

const hasCollected = (run: Run): boolean => run.results.changedOn(registry.name).has(keyOf(collection))

async function collectGarbage(run: Run, { hasUploads = false, afterManifests = false }): Promise<void> {
  if (hasCollected(run) || run.hosts.isPartial || run.options.onlyRoles) return
  // The plan for a lab that is stopped or needs a repair cannot know which builds are used. The names of built images
  // change with every push of an app, and are no repair.
  if (!afterManifests && hasChangedLab(run, 'built-names')) return
  const { builds } = await readBuildLog(run.stateFolder)
  // Nodes may keep a mixed build, so its record stays.
  const old = withoutNewest(withoutCurrent(run, builds)).filter(({ isMixed }) => !isMixed)
  const unused = await findUnused(run, old)
  if (unused.length > 0 || hasUploads) await removeBuilds(run, unused, hasUploads)
  const left = hasCollected(run) ? excludeBuilds(builds, unused) : builds
  if (!run.options.check) await updateBuildLog(run.stateFolder, () => ({ builds: left, pushesSinceCollection: 0 }))
}

const folderOn = (run: Run, host: string): string => run.view(host).varsOf(registryRole).folder

const withoutCurrent = (run: Run, builds: readonly Build[]) =>
  excludeBuilds(builds, imagesForLab(run.view(registry.name)))

const withoutNewest = (builds: readonly Build[]): readonly Build[] =>
  builds.filter(
    (build, index) => builds.slice(index + 1).filter(({ name }) => name === build.name).length >= newestKept,
  )

/** Returns no builds if the cluster or the registry cannot be read. */
async function findUnused(run: Run, builds: readonly Build[]): Promise<readonly Build[]> {
  if (builds.length === 0) return []
  try {
    const { reader } = expectPresent(await run.hosts.api(cluster), 'The cluster')
    const unused = excludeBuilds(builds, [
      ...(await findUsedBuilds(reader, builds)),
      ...findReferencedBuilds(manifestObjects(run.view(cluster.name)), builds),
      ...(await findBackedUpBuilds(run, builds)),
    ])
    // Skip tags that a user has overwritten. Include missing tags: an interrupted run may have left their layers.
    const ours = unused.map(async build => {
      const digest = await expectPresent(await run.hosts.api(registry), 'The registry').reader.digestOf(
        build.name,
        build.tag,
      )
      return digest.is === 'absent' || (digest.is === 'present' && digest.state === build.digest) ? [build] : []
    })
    return (await Promise.all(ours)).flat()
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    run.ending.remind(
      `Old builds stay in the registry, because the builds in use could not be determined: ${error.message}`,
    )
    return []
  }
}

async function removeBuilds(run: Run, builds: readonly Build[], hasUploads: boolean): Promise<void> {
  async function runOn(host: string, script: string): Promise<void> {
    const on = await run.hosts.writer(host)
    on.waiting('the removal of old builds', limitSeconds)
    await on.run(script, { what: 'remove old builds', timeoutSeconds: limitSeconds })
  }
  // A kubelet removes unused images when its disk fills, but in a container it sees the whole machine's disk.
  const nodes = run.lab.provider === 'docker' ? run.hosts.inGroup('cluster') : []
  const changes = builds.map(
    ({ name, tag }): Change => ({ attribute: `${name}:${tag}`, before: 'unused', after: null, deletes: true }),
  )
  if (hasUploads) changes.push({ attribute: 'uploads', before: 'incomplete', after: null, deletes: true })
  const removal = task(collection, registry, changes, async () => {
    for (const host of run.hosts.inGroup(labRegistry.group).slice(0, 1))
      await runOn(host, registryGcScript(folderOn(run, host), builds))
    await Promise.all(nodes.map(node => runOn(node, nodeGcScript(builds))))
  })
  // A failed removal must not keep an edit from being deployed.
  const resource = { ...removal, attempt: { block: Symbol(title), isFallback: false } }
  await withPlay(run, title, [registry.name], () =>
    playList(run, title, registry.name, false, async () => [{ resource, role: registryRole.name }]),
  )
  stopIfFailed(run)
  if (!hasCollected(run))
    run.ending.remind('Old builds could not be removed: see the warning above. A later run tries again.')
}
