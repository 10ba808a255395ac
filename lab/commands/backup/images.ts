// What `backup` and `restore` do with the images of `andamio image`.
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { play } from '../../../engine/play/plays/play.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import type { HostLoss } from '../../../engine/report/events.ts'
import { readSection } from '../../../kube/backup/archive.ts'
import { imagesSection, unpackImages } from '../../../kube/backup/loaded-images.ts'
import { type LoadedImage, readLoaded, replaceImages, shortenName, writeLoaded } from '../../../kube/images/loaded.ts'
import { isStored, linksScript } from '../../../kube/images/loaded-in-registry.ts'
import { expectPresent } from '../../../kube/nodes/target.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import { registry } from '../../../roles/registry/role.ts'
import { registryFolderOn } from '../../steps/sources/loaded-images.ts'
import { playTasks } from './common.ts'
import type { Gap } from './coverage.ts'
import type { RestorePlan } from './restore-checks.ts'

export const registryHostOf = ({ lab }: Pick<Run, 'lab'>): string | undefined => lab.groups.get(labRegistry.group)?.[0]

/** The loaded images that the lab's registry has, and a gap for each of the others. */
export async function findLoadedImages(run: Run): Promise<{ images: readonly LoadedImage[]; gaps: readonly Gap[] }> {
  const [{ images }, host] = [readLoaded(run.stateFolder), registryHostOf(run)]
  if (images.length === 0) return { images, gaps: [] }
  const isRunning = host !== undefined && run.hosts.found.get(host)?.is === 'running'
  const links = isRunning
    ? expectPresent(await run.reach().readOn(host, linksScript(registryFolderOn(run, host))), "The lab's registry")
    : ''
  const gapOf = (name: string): Gap => ({
    what: `the image ${name}`,
    ...(isRunning
      ? {
          message: "the lab's registry has lost it",
          next: `Build or load it again, or run: ${commandFor(run.lab, 'image', 'remove', name)}`,
        }
      : { message: "the registry's host is not running", next: `Start it: ${commandFor(run.lab, 'up')}` }),
  })
  return {
    images: images.filter(image => isStored(links, image)),
    gaps: images.flatMap(image => (isStored(links, image) ? [] : gapOf(shortenName(image.name)))),
  }
}

type ImagesPlan = Pick<RestorePlan, 'backup' | 'replacesImages'>

/** The images that were loaded again after the backup. Those with other names stay. */
export function findImageLosses(run: Pick<Run, 'lab' | 'stateFolder'>, plan: ImagesPlan): readonly HostLoss[] {
  const [saved = [], host] = [plan.backup.loadedImages, registryHostOf(run)]
  if (!host || !plan.replacesImages || saved.length === 0) return []
  return readLoaded(run.stateFolder)
    .images.filter(image => saved.some(({ name, digest }) => name === image.name && digest !== image.digest))
    .map(({ name }) => ({
      host,
      what: `the present image ${shortenName(name)}`,
      detail: 'which differs from that of the backup',
      consent: 'yes',
    }))
}

/** Without `replaces`, it adds only new names. The nodes are configured for those before the images are restored. */
export async function recordImages(run: Run, { backup }: ImagesPlan, { replaces = false } = {}): Promise<void> {
  if (!backup.loadedImages || !registryHostOf(run)) return
  const record = readLoaded(run.stateFolder)
  const added = backup.loadedImages.filter(({ name }) => replaces || !record.images.some(one => one.name === name))
  await writeLoaded(
    run.stateFolder,
    replaceImages(
      record,
      added.map(({ name }) => name),
      added,
    ),
  )
}

/** Puts the images into the registry. The plays of `up` then copy them to the nodes. */
export async function restoreImages(run: Run, plan: ImagesPlan): Promise<void> {
  const { backup, replacesImages } = plan
  const names = backup.loadedImages?.map(({ name }) => shortenName(name)) ?? []
  if (names.length === 0) return
  const host = registryHostOf(run)
  if (!host) return run.ending.remind(`Not restored: the inventory has no registry for the images ${names.join(', ')}.`)
  if (!run.options.check) await play('Start the registry', { on: labRegistry.group, roles: [registry] }).perform(run)
  async function perform(target: string): Promise<void> {
    const on = await run.hosts.writer(target)
    await unpackImages(on, registryFolderOn(run, target), () => readSection(backup, imagesSection))
    await recordImages(run, plan, { replaces: replacesImages })
  }
  const changes = names.map(attribute => ({ attribute, before: null, after: `of ${backup.time}` }))
  await playTasks(run, 'Restore the loaded images', [
    { target: host, kind: 'restore', id: 'loaded images', changes, perform: () => perform(host) },
  ])
}
