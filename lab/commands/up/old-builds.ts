// Only a run that pushes an image removes old ones, so a converged run neither asks nor changes anything for it.
import { AndamioError } from '../../../engine/errors.ts'
import { playList } from '../../../engine/play/play-roles.ts'
import type { Run } from '../../../engine/play/run.ts'
import { defineStep, type Step, withPlay } from '../../../engine/play/step.ts'
import { stopIfFailed } from '../../../engine/play/stop.ts'
import type { Change } from '../../../engine/report/events.ts'
import { task } from '../../../engine/resource/task.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { expectPresent } from '../../../kube/nodes/target.ts'
import {
  type Build,
  collectNodeScript,
  collectRegistryScript,
  findUsedBuilds,
  namedIn,
  readBuildLog,
  writeBuildLog,
} from '../../../kube/registry/builds.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import { registry } from '../../../kube/registry/target.ts'
import { imagesForLab } from '../../../roles/images/role.ts'
import { manifestObjects } from '../../../roles/manifests/role.ts'
import { registry as registryRole } from '../../../roles/registry/role.ts'
import { isRestore } from '../../steps/export-move.ts'
import { hasChangedLab } from '../../steps/network-repair.ts'
import { findBackedUpBuilds } from '../backup/history.ts'

const title = 'Remove old builds'

/** A collection lists all workloads and interrupts pushes, which not every edit should wait for. */
const pushesPerCollection = 10

/** Of each image, used or not, so that undoing an edit needs no build. */
const newestKept = 3

const limitSeconds = 1800

type Tagged = Pick<Build, 'name' | 'tag'>

const show = ({ name, tag }: Tagged): string => `${name}:${tag}`

const without = (builds: readonly Build[], others: readonly Tagged[]): Build[] =>
  builds.filter(build => !others.some(other => show(other) === show(build)))

/** Comes between the pushes and the manifests, where the cluster is still as check mode sees it. */
export const removeOldBuilds = (): Step =>
  defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      const changed = run.changedOn(registry.name)
      // What a restore pushes gets no record, because its backup may need it again.
      if (changed.size === 0 || isRestore(run)) return
      const current = imagesForLab(run.view(registry.name))
      const pushed = current.filter(({ name }) => changed.has(`image\0${labRegistry.name}/${name}`))
      const log = await readBuildLog(run.stateFolder)
      const earlier = without(log.builds, pushed)
      const builds = [...earlier, ...(run.options.check ? [] : await describePushed(run, pushed))]
      const pushes = log.pushesSinceCollection + pushed.length
      if (!run.options.check) await writeBuildLog(run.stateFolder, { builds, pushesSinceCollection: pushes })
      // The plan for a lab that is stopped or needs a repair cannot know which builds are used.
      if (pushes < pushesPerCollection || run.isPartial || run.options.onlyRoles || hasChangedLab(run)) return
      const unused = await findUnused(run, withoutNewest(without(earlier, current)))
      if (unused.length > 0) await removeBuilds(run, unused)
      if (!run.options.check)
        await writeBuildLog(run.stateFolder, { builds: without(builds, unused), pushesSinceCollection: 0 })
    },
  })

const digestOf = async (run: Run, { name, tag }: Tagged) =>
  expectPresent(await run.api(registry), 'The registry').reader.digestOf(name, tag)

async function describePushed(run: Run, pushed: readonly Tagged[]): Promise<readonly Build[]> {
  const builds = pushed.map(async ({ name, tag }) => {
    const digest = await digestOf(run, { name, tag })
    return digest.is === 'present' ? [{ name, tag, digest: digest.state, time: new Date().toISOString() }] : []
  })
  return (await Promise.all(builds)).flat()
}

const withoutNewest = (builds: readonly Build[]): readonly Build[] =>
  builds.filter(
    (build, index) => builds.slice(index + 1).filter(({ name }) => name === build.name).length >= newestKept,
  )

/** None if anything that may need a build cannot be read. */
async function findUnused(run: Run, builds: readonly Build[]): Promise<readonly Build[]> {
  if (builds.length === 0) return []
  try {
    const { reader } = expectPresent(await run.api(cluster), 'The cluster')
    const unused = without(builds, [
      ...(await findUsedBuilds(reader, builds)),
      ...namedIn(manifestObjects(run.view(cluster.name)), builds),
      ...(await findBackedUpBuilds(run, builds)),
    ])
    // A user may have pushed over a tag. One that is gone may have left its layers, in an interrupted run.
    const ours = unused.map(async build => {
      const digest = await digestOf(run, build)
      return digest.is === 'absent' || (digest.is === 'present' && digest.state === build.digest) ? [build] : []
    })
    return (await Promise.all(ours)).flat()
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    run.remind(`Old builds stay in the registry, because it is unknown which are used: ${error.message}`)
    return []
  }
}

async function removeBuilds(run: Run, builds: readonly Build[]): Promise<void> {
  async function runOn(host: string, script: string): Promise<void> {
    const on = await run.hostWriter(host)
    on.waiting('the removal of old builds', limitSeconds)
    await on.run(script, { what: 'remove old builds', timeoutSeconds: limitSeconds })
  }
  // Other kubelets remove unused images when their disk fills. Those in containers see the disk of the whole machine.
  const nodes = run.lab.provider === 'docker' ? run.hostsIn('cluster') : []
  const changes = builds.map(
    (build): Change => ({ attribute: show(build), before: 'unused', after: null, deletes: true }),
  )
  const resource = task({ kind: 'old-builds', id: labRegistry.name }, registry, changes, async () => {
    for (const host of run.hostsIn(labRegistry.group).slice(0, 1))
      await runOn(host, collectRegistryScript(run.view(host).varsOf(registryRole).folder, builds))
    await Promise.all(nodes.map(node => runOn(node, collectNodeScript(builds))))
  })
  await withPlay(run, title, [registry.name], () =>
    playList(run, title, registry.name, false, async () => [{ resource, role: registryRole.name }]),
  )
  stopIfFailed(run)
}
