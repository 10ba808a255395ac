// `up --update` gives an existing lab this release's parts and images. The lab keeps its version of Kubernetes.

import { usageError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Options } from '../../../engine/play/arguments/options.ts'
import { decide, requireConsent } from '../../../engine/play/consent/consent.ts'
import { hasHosts } from '../../../engine/play/context.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget, stopHosts } from '../../../engine/play/steps/hosts.ts'
import type { HostLoss } from '../../../engine/report/events.ts'
import { imageId } from '../../../kube/lab-versions.ts'
import { podDataLosses } from '../../../kube/manifest/losses.ts'
import { systemImages } from '../../../kube/systems/images.ts'
import { systemsOf } from '../../../kube/systems/system.ts'
import { flannelOf } from '../../../kube/versions.ts'
import type { LabParts } from '../../../mirror/lab-parts.ts'
import { kernelSteps } from '../../../mirror/steps.ts'
import { platformOf } from '../../../roles/images/role.ts'
import { labObjects } from '../../../roles/manifests/role.ts'
import { listKeptImages } from '../../migrations/03-image-tags.ts'
import { partsOfRun } from './parts.ts'

/** Runs before `mirror`, which chooses the parts. */
export function requestUpdate({ limit, only, skip, out, plan, values }: Options): Step {
  const [flag] = Object.entries({ limit, only, skip, out, plan, app: values.app }).find(([, value]) => value) ?? []
  if (flag)
    throw usageError({
      message: `--update cannot be used with --${flag}`,
      cause: 'an update concerns the whole lab, and is not part of a saved plan',
      next: `Leave out --${flag}. To see what would change, give --update --check.`,
    })
  return defineStep({
    title: 'Ask for the current parts',
    async perform(run: Run): Promise<void> {
      partsOfRun(run).isUpdate = true
      const text = `The update is not complete, and up alone returns to the earlier images. To finish it: ${commandFor(run.lab, 'up', '--update')}`
      run.ending.remindIfEndedEarly(() => (partsOfRun(run).hasUpdateBegun ? { text } : undefined))
    },
  })
}

/** The keys whose values differ, among those that both have. */
const changedKeys = <T>(before: Record<string, T>, after: Record<string, T>): readonly string[] =>
  Object.keys(after).filter(key => key in before && before[key] !== after[key])

const tagsOf = ({ images }: LabParts): Record<string, string> =>
  Object.fromEntries(Object.entries(images).map(([id, { tag }]) => [id, tag]))

/** Names the workloads that get another image. */
function listReplacedPods({ lab }: Run, before: LabParts, after: LabParts): readonly string[] {
  const imagesOf = (parts: LabParts): Record<string, string> => ({
    ...(!lab.manualCluster && { flannel: flannelOf(parts.source, parts.versions.flannel) }),
    ...tagsOf(parts),
    ...parts.officialImages,
  })
  return changedKeys(imagesOf(before), imagesOf(after)).map(id => id.replace(/ .*/, ''))
}

/** The data that exists only in the pods of systems with a new image. Reads the manifests, as the lab may be stopped. */
function listPodLosses(run: Run, before: LabParts, after: LabParts): readonly HostLoss[] {
  const ids = changedKeys(tagsOf(before), tagsOf(after))
  if (ids.length === 0 || !hasHosts(run.hosts)) return []
  const view = run.view(sharedTarget)
  const systems = systemImages(systemsOf(view), platformOf(view))
    .filter(({ context }) => ids.includes(imageId(context)))
    .map(({ system }) => system)
  if (systems.length === 0) return []
  return labObjects(view)
    .objects.filter(({ bundle }) => systems.includes(bundle.system ?? ''))
    .flatMap(({ object }) => podDataLosses(object))
}

function listRestartedHosts(run: Run, before: LabParts, after: LabParts): readonly string[] {
  const isReplaced = kernelSteps.some(({ name }) => name in after.parts && before.parts[name] !== after.parts[name])
  return isReplaced
    ? [...run.hosts.found].flatMap(([host, { is }]) => (is === 'running' || is === 'unknown' ? host : []))
    : []
}

const withoutUpdate = 'Without --update, the lab keeps its parts.'

/** Says what the update interrupts and destroys, and asks before its first change: the build, which may take long. */
export async function confirmUpdate(run: Run, next: LabParts): Promise<void> {
  const { stored, isUpdate } = partsOfRun(run)
  if (!stored || !isUpdate) return
  const hosts = listRestartedHosts(run, stored, next)
  const pods = [...new Set([...listReplacedPods(run, stored, next), ...(await listKeptImages(run))])]
  const restarts = hosts.length > 0 ? `${hosts.join(', ')} with a new kernel` : 'no host'
  const text = `The update restarts ${restarts}, and replaces ${pods.length > 0 ? `the pods of ${pods.join(', ')}` : 'no pod'}.`
  const losses = listPodLosses(run, stored, next)
  const { check } = run.options
  if (check) run.ending.remind(text)
  else if (decide(run.options, 'loss') === 'yes' || hosts.length + pods.length === 0)
    run.emit({ type: 'notice', level: 'info', text })
  else if (losses.length === 0)
    await requireConsent(
      run,
      { about: 'loss', text },
      { message: 'Nothing was updated', next: `Run the same command again and answer yes. ${withoutUpdate}` },
    )
  await run.gate.consent(losses, { reason: text, next: `Copy these files out first. ${withoutUpdate}` })
  partsOfRun(run).hasUpdateBegun = !check
}

/** Stops all hosts together, so that no pod is evicted. The provider then starts them with the new kernel. */
export async function stopForUpdate(run: Run): Promise<void> {
  const { stored, chosen, isUpdate } = partsOfRun(run)
  const hosts = stored && chosen ? listRestartedHosts(run, stored, chosen) : []
  if (hosts.length === 0) return
  if (isUpdate) {
    // A backup at the prompt has taken the lease and opened sessions, which would not survive the restart.
    await run.lease?.release()
    await run.hosts.disconnect()
    return stopHosts({ last: 'storage', isRestart: true }).perform(run)
  }
  if (!stored?.release) {
    const restart = `${commandFor(run.lab, 'stop')} && ${commandFor(run.lab, 'up')}`
    run.ending.remind(`The earlier kernel of ${hosts.join(', ')} may lose writes, and runs until a restart: ${restart}`)
  }
}
