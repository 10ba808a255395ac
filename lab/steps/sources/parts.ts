// Keeps a lab on its recorded parts, versions and images. A run that changes them records that once it has succeeded.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { AndamioError } from '../../../engine/errors.ts'
import { hasHosts } from '../../../engine/play/context.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { surveyFact } from '../../../kube/control-plane/survey.ts'
import { ImageCache } from '../../../kube/images/image-cache.ts'
import { mixedBuildsFact } from '../../../kube/images/mixed-builds.ts'
import { currentVersions, imageId, type LabSoftware, softwareFact, softwareOf } from '../../../kube/lab-versions.ts'
import { readBuildLog } from '../../../kube/registry/builds.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import { pinnedVersion } from '../../../kube/source.ts'
import { kubernetesMinors, minorOf, mirroredPatches } from '../../../kube/versions.ts'
import {
  followChoice,
  type LabParts,
  partsFile,
  readLabParts,
  thisRelease,
  writeLabParts,
} from '../../../mirror/lab-parts.ts'
import { kernelSteps } from '../../../mirror/steps.ts'
import { imagesForLab } from '../../../roles/images/role.ts'
import { registry } from '../../../roles/registry/role.ts'
import { readOrInferParts, storeInferredParts } from '../../migrations/02-parts-record.ts'

type PartsInUse = LabSoftware & Partial<Pick<LabParts, 'parts'>>

const damageWarning = 'parts'

/** Holds a run's choice of parts. Roles, the provider and the mirror's servers all see `inUse`, and only `use` sets it. */
class PartsChoice {
  /** What this run gives the lab, and records once it has succeeded. */
  chosen?: LabParts
  isUpdate?: boolean
  /** The user has agreed to the update, so the lab may have changed. */
  hasUpdateBegun?: boolean
  /** The version of Kubernetes in the backup from which a new lab is restored. */
  restoredVersion?: string
  readonly #run: Run
  #record: { readonly stored?: LabParts | undefined; readonly isDamaged?: true } | undefined
  #inUse: PartsInUse | undefined

  constructor(run: Run) {
    this.#run = run
  }

  /** What the lab had before this run; undefined for a new lab. */
  get stored(): LabParts | undefined {
    this.#record ??= { stored: readStored(this.#run) }
    return this.#record.stored
  }

  /** Undefined stands for the parts of this release. */
  get inUse(): PartsInUse | undefined {
    return this.#inUse
  }

  use(parts: PartsInUse | undefined): void {
    this.#inUse = parts
    this.#run.facts.set(softwareFact, parts)
    followChoice(this.#run.stateFolder, this)
  }

  /** A damaged record stops only a run that builds the lab: `backup`, `stop` and `down` must still work. */
  load(): void {
    try {
      this.use(this.stored)
    } catch (error) {
      if (!(error instanceof AndamioError) || this.#run.options.traits?.buildsLab) throw error
      this.#run.ending.warn(`${error.message}: ${error.failure.place}. ${error.failure.next}`, { key: damageWarning })
      this.#record = { isDamaged: true }
      this.use(undefined)
    }
  }

  /** After a revert, which has replaced the record. */
  reload(): void {
    if (this.#record?.isDamaged) this.#run.ending.resolveWarning(damageWarning, 'The revert has replaced parts.json.')
    this.#record = { stored: readRecord(this.#run) }
    this.load()
  }
}

const choices = new WeakMap<Run, PartsChoice>()

export function partsOfRun(run: Run): PartsChoice {
  const choice = choices.get(run) ?? new PartsChoice(run)
  choices.set(run, choice)
  return choice
}

const readRecord = ({ stateFolder, lab }: Run): LabParts | undefined =>
  readOrInferParts(cacheFolder(), stateFolder, lab.provider === 'local')

function readStored(run: Run): LabParts | undefined {
  // A first run that has failed before it made hosts leaves a record, but no lab.
  const isLabWithoutHosts = existsSync(join(run.stateFolder, 'pki')) && existsSync(partsFile(run.stateFolder))
  if (!hasHosts(run.hosts) && !isLabWithoutHosts) return undefined
  const record = readRecord(run)
  if (!record || record.release === thisRelease) return record
  // The sources of images have changed with the release, which is no edit by the user.
  return { ...record, images: Object.fromEntries(Object.entries(record.images).map(([id, { tag }]) => [id, { tag }])) }
}

/** Lets the provider, the mirror's servers and the roles use these parts for the rest of the run. */
export function useParts(run: Run, parts: LabParts): void {
  partsOfRun(run).chosen = parts
  partsOfRun(run).use(parts)
}

/** Surrounds the steps of every playbook. */
export const withLabParts = (steps: readonly Step[], holdsLock = false): readonly Step[] => [
  defineStep({ title: "Read the lab's builds", offline: true, perform: readMixedBuilds }),
  defineStep({
    title: "Read the lab's versions",
    anyLab: true,
    async perform(run: Run): Promise<void> {
      partsOfRun(run).load()
      if (holdsLock) await storeInferredParts(run, partsOfRun(run).stored)
    },
  }),
  ...steps,
  defineStep({ title: "Record the lab's versions", anyLab: true, perform: recordSuccess }),
]

async function readMixedBuilds(run: Run): Promise<void> {
  const mixed = (await readBuildLog(run.stateFolder)).builds.filter(({ isMixed }) => isMixed)
  run.facts.set(mixedBuildsFact, mixed)
}

/**
 * Records the run's parts. For an update or an upgrade, it records the earlier ones, to which a failure returns. A
 * kernel that the hosts have booted stays, so that a broken app does not bring the old one back.
 */
export async function recordParts(run: Run, { hasBooted = false } = {}): Promise<void> {
  const { stored, chosen, isUpdate } = partsOfRun(run)
  if (run.options.check || !chosen) return
  const isPending = stored && (isUpdate || stored.versions.kubernetes !== chosen.versions.kubernetes)
  const booted = Object.entries(chosen.parts).filter(
    ([name]) => hasBooted && kernelSteps.some(step => step.name === name),
  )
  const record = isPending ? { ...stored, parts: { ...stored.parts, ...Object.fromEntries(booted) } } : chosen
  await writeLabParts(cacheFolder(), run.stateFolder, record)
}

/**
 * Follows the upgrade of the last node: the earlier version cannot return, even if an app fails later. Before that, the
 * earlier record is what refuses a run without the pin.
 */
export const recordUpgrade = (): Step =>
  defineStep({
    title: "Record the nodes' version",
    async perform(run: Run): Promise<void> {
      const { stored, chosen } = partsOfRun(run)
      if (!stored || !chosen || stored.versions.kubernetes === chosen.versions.kubernetes || !isComplete(run)) return
      const { release, images, officialImages } = stored
      await writeLabParts(cacheFolder(), run.stateFolder, { ...chosen, release, images, officialImages })
    },
  })

/** Whether the steps so far have been applied to the whole lab. */
const isComplete = (run: Run): boolean => !run.options.check && !run.hosts.isPartial && run.results.failures.size === 0

async function recordSuccess(run: Run): Promise<void> {
  const { chosen } = partsOfRun(run)
  if (!chosen || !isComplete(run) || !readLabParts(run.stateFolder)) return
  const view = run.view(sharedTarget)
  // Upstream's patch is known only from the nodes.
  const running = chosen.source === 'upstream' && !pinnedVersion(view) && view.lab.fact(surveyFact).value?.version
  const versions = { ...chosen.versions, ...(running && isOffered(run, running) && { kubernetes: running }) }
  await writeLabParts(cacheFolder(), run.stateFolder, { ...chosen, versions })
}

const isOffered = ({ lab }: Run, version: string): boolean =>
  lab.source === 'mirror'
    ? mirroredPatches.includes(version)
    : /^[\d.]+$/.test(version) && minorOf(version) in kubernetesMinors

/** A lab that is restored on new hosts gets the backup's version of Kubernetes, if its source has that version. */
export function keepVersionOfBackup(run: Run, kubernetes: string): void {
  const parts = partsOfRun(run)
  if (parts.stored || !isOffered(run, kubernetes)) return
  parts.restoredVersion = kubernetes
  parts.use({ ...softwareOf(run.view(sharedTarget)), versions: { ...currentVersions, kubernetes } })
}

export const imageCacheOf = (source: LabParts['source']): ImageCache =>
  new ImageCache(join(cacheFolder(), 'images', source))

/** An earlier image cannot be built again. The lab gets the current one if neither registry nor cache has it. */
export async function replaceLostImages(run: Run): Promise<void> {
  const { stored, chosen } = partsOfRun(run)
  const [host] = run.lab.groups.get(labRegistry.group) ?? []
  if (!chosen || !host || !run.hosts.takesPart(host)) return
  if (Object.values(chosen.images).every(({ tag, sources }) => tag === sources)) return
  const images = { ...chosen.images }
  for (const image of imagesForLab(run.view(host))) {
    const { currentTag, name, tag } = image
    const tags = currentTag && (await readTags(run, host, name))
    if (!currentTag || !tags) continue
    // Without a record, a newer tag is the user's own edit.
    const isEdited = stored && !stored.release && tags[0] !== tag
    if (isEdited || !(tags.includes(tag) || imageCacheOf(run.lab.source).has(image)))
      images[imageId(image)] = { tag: currentTag, sources: currentTag }
  }
  useParts(run, { ...chosen, images })
}

/** Newest first; undefined if the host does not answer. Reads the files, because the registry may not run yet. */
export async function readTags(run: Run, host: string, name: string): Promise<readonly string[] | undefined> {
  const folder = `${run.view(host).varsOf(registry).folder}/docker/registry/v2/repositories/${name}/_manifests/tags`
  const script = sh`[ ! -d ${folder} ] || ls -t ${folder}`
  const answer = await run
    .reach()
    .readOn(host, script)
    .catch(() => undefined)
  if (answer?.is === 'absent') return []
  return answer?.is === 'present' ? answer.state.split('\n') : undefined
}
