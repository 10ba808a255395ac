// Up to 0.8.0, the tag of a user's image did not cover modes, and up to 0.9.0 it covered andamio's own files and the
// umask. A lab keeps such an image, and so its pods, until a file or a mode changes, or until `up --update`.
import { lstatSync } from 'node:fs'
import { basename, join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { commandFor } from '../../engine/inventory/command-for.ts'
import { defineStep, type Step } from '../../engine/play/plays/step.ts'
import type { RoleView } from '../../engine/play/roles/role.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import { buildContext, type ImageContext, listHashed } from '../../kube/images/context.ts'
import { type ContextFolder, editorFile } from '../../kube/images/context-files.ts'
import { type Build, type BuildLog, readBuildLog, updateBuildLog } from '../../kube/registry/builds.ts'
import { labRegistry } from '../../kube/registry/identity.ts'
import { registry } from '../../kube/registry/target.ts'
import { systemImages } from '../../kube/systems/images.ts'
import { selectedApp, systemsOf } from '../../kube/systems/system.ts'
import { asInLab, imagesForLab, keptTagFact, platformOf } from '../../roles/images/role.ts'
import { partsOfRun, readTags } from '../steps/sources/parts.ts'

interface KnownBuilds extends Pick<BuildLog, 'current'> {
  readonly builds: readonly Omit<Build, 'digest'>[]
}

/** The lab's builds at the start of the run. An update has none. */
const logs = new WeakMap<Run, KnownBuilds>()

function useLog(run: Run, log: KnownBuilds): void {
  logs.set(run, log)
  run.facts.set(keptTagFact, (image: ImageContext) => chooseTag(log, image))
}

/** Precedes the steps of every playbook, so that all of them agree on the tags of the user's images. An update keeps none. */
export const keepUserImages = ({ isUpdate = false }: { readonly isUpdate?: boolean } = {}): Step =>
  defineStep({
    title: "Read the tags of the lab's images",
    offline: true,
    perform: async run => (isUpdate ? undefined : useLog(run, await readBuildLog(run.stateFolder))),
  })

/** A restore removes the lab's builds from the log, so only the registry shows that an earlier release has made them. */
export async function keepUnloggedImages(run: Run): Promise<void> {
  const [host] = run.lab.groups.get(labRegistry.group) ?? []
  if (!partsOfRun(run).stored || !host || !run.hosts.takesPart(host)) return
  for (const image of imagesForLab(run.view(host))) {
    const log = logs.get(run)
    const earlier = log && !findRecord(log, image) && tagOf080(image)
    if (!earlier || image.tag === earlier) continue
    const tags = (await readTags(run, host, image.name)) ?? []
    if (!tags.includes(earlier) || tags.includes(image.tag)) continue
    // Its time is not known, so any file may have changed since.
    useLog(run, {
      ...log,
      builds: [...log.builds, { name: image.name, tag: earlier, time: new Date(0).toISOString() }],
    })
  }
}

/** Records each image's tag beside today's tag of its sources, so that no later run computes an earlier one. */
export async function storeKeptTags(run: Run): Promise<void> {
  if (run.hosts.isPartial || run.options.onlyRoles) return
  const { builds, current = {} } = await readBuildLog(run.stateFolder)
  const view = run.view(registry.name)
  const known = logs.get(run)
  if (builds.length === 0 && !known?.builds.length) return
  const names = imagesForLab(view).flatMap(image => (known && hasUnknownModes(known, image) ? image.name : []))
  if (names.length > 0) {
    const { inventory, isImplied } = run.lab.asked ?? {}
    const update = commandFor({ asked: { inventory, isImplied } }, 'up', '--update')
    run.ending.warn(
      `An earlier release has built ${names.join(', ')}, and did not record the modes of the files. If you have changed a mode since then, build again: ${update}`,
    )
  }
  if (run.options.check) return
  const next = { ...current }
  for (const image of listUserImages(view))
    next[image.name] = { tag: asInLab(view, image).tag, sources: image.tag, withoutOwnFiles: true }
  if (!isDeepStrictEqual(next, current)) await updateBuildLog(run.stateFolder, () => ({ current: next }))
}

/** The names of the images that an update replaces. */
export async function listKeptImages(run: Run): Promise<readonly string[]> {
  const log = await readBuildLog(run.stateFolder)
  if (log.builds.length === 0 && !log.current) return []
  return listUserImages(run.view(sharedTarget)).flatMap(image =>
    chooseTag(log, image) === image.tag ? [] : image.name,
  )
}

const listUserImages = (view: RoleView): readonly ImageContext[] =>
  systemImages(systemsOf(view), platformOf(view), selectedApp(view)).flatMap(({ context }) =>
    context.tagWith ? context : [],
  )

const findRecord = ({ current = {} }: KnownBuilds, { name }: ImageContext) =>
  Object.hasOwn(current, name) ? current[name] : undefined

const tagOf080 = (image: ImageContext): string | undefined => image.tagWith?.()
const tagOf090 = (image: ImageContext): string | undefined => image.tagWith?.(mode => mode & 0o7777)

const withOwnFiles = new WeakMap<ImageContext['files'], ImageContext>()

/** The image as those releases saw it. Hashing an installation is slow, so only a lab with their records needs this. */
function readWithOwnFiles(image: ImageContext): ImageContext {
  const build: ImageContext & ContextFolder = { ...image, withOwnFiles: true }
  const earlier = withOwnFiles.get(image.files) ?? buildContext(build, image.platform)
  withOwnFiles.set(image.files, earlier)
  return earlier
}

function findEarlierBuild({ builds }: KnownBuilds, image: ImageContext) {
  const own = builds.filter(({ name }) => name === image.name)
  if (own.some(({ tag }) => tag === image.tag)) return own.find(({ tag }) => tag === tagOf080(image))
  return own.find(({ tag }) => tag === tagOf080(image) || tag === tagOf080(readWithOwnFiles(image)))
}

const hasChangedSince = (time: string, path: string): boolean =>
  Math.floor(lstatSync(path, { throwIfNoEntry: false })?.ctimeMs ?? 0) > Date.parse(time)

/** A new release in the project's folder replaces files that the earlier tag covers, so only their times can tell. */
function hasOnlyNewInstallation({ builds }: KnownBuilds, image: ImageContext, tag: string): boolean {
  const time = builds.find(build => build.name === image.name && build.tag === tag)?.time
  if (time === undefined) return false
  const sources = new Set(listHashed(image))
  const ignoreFiles = [`${image.dockerfile}.dockerignore`, join(image.folder, '.dockerignore')]
  const changed = [...listHashed(readWithOwnFiles(image)), image.dockerfile, ...ignoreFiles].filter(path =>
    hasChangedSince(time, path),
  )
  // The inventory has the options of the build.
  const isSource = (path: string): boolean =>
    sources.has(path) || [image.dockerfile, ...ignoreFiles].includes(path) || basename(path) === 'andamio.yaml'
  return changed.some(path => !editorFile.test(basename(path))) && !changed.some(isSource)
}

/** The tag of a user's image in a lab with this log. */
function chooseTag(log: KnownBuilds, image: ImageContext): string {
  const recorded = findRecord(log, image)
  if (!recorded) return findEarlierBuild(log, image)?.tag ?? image.tag
  const { tag, sources, withoutOwnFiles } = recorded
  if (sources === image.tag) return tag
  if (withoutOwnFiles) return image.tag
  const isUnchanged = sources === tagOf090(image) || sources === tagOf090(readWithOwnFiles(image))
  return isUnchanged || hasOnlyNewInstallation(log, image, tag) ? tag : image.tag
}

/**
 * Whether the lab is about to keep an image that may have other modes than its sources. Those releases recorded no
 * modes. chmod sets the ctime, but so do a copy, chown and touch.
 */
function hasUnknownModes(log: KnownBuilds, image: ImageContext): boolean {
  const earlier = image.tagWith && !findRecord(log, image) && findEarlierBuild(log, image)
  if (!earlier) return false
  return listHashed(image).some(path => hasChangedSince(earlier.time, path))
}
