/** Chooses among the ways to deploy a project, by what they contain. */

import { basename, dirname, relative } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { usageError } from '../../../engine/errors.ts'
import type { Failure } from '../../../engine/report/events.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { isFolder } from '../../../kube/images/context.ts'
import { indexBy } from '../../../kube/manifest/catalog.ts'
import { findBases, readManifestFile } from '../../../kube/manifest/read/files.ts'
import { findSubcharts } from '../../../kube/manifest/read/helm.ts'
import type { ParsedObject } from '../../../kube/manifest/read/parsed.ts'
import { isDownloadFailure, type Progress } from '../../../kube/manifest/read/renderers.ts'
import { containersIn, repositoryOf } from '../../../kube/systems/images.ts'
import { readObjects } from '../read/app.ts'
import type { Applied } from '../read/declared-builds.ts'
import {
  type FoundDockerfile,
  hasJoinedName,
  isWellKnown,
  matchForProposals,
  scoreMatch,
} from '../read/dockerfile-matching.ts'
import type { Deployment } from '../read/manifest-search.ts'
import { filesAt, identify, objectsIn } from '../read/manifest-search.ts'
import { isInside } from '../read/project.ts'
import { isOmittedBy } from '../read/secrets-and-configmaps.ts'
import { type Answer, answersOf } from './answers.ts'
import { findInstall, type Install } from './helm-installs.ts'
import { leaveOutOtherExercises } from './other-exercises.ts'
import { findUnlisted } from './spare-manifests.ts'
import { chooseVariants, type Variant, type VariantChoice } from './workload-variants.ts'

export interface Candidate {
  readonly deployment: Deployment
  /** The name of the app's entry, which is also the default Helm release name. */
  readonly name: string
  /** For a chart. */
  readonly install: Install | undefined
  readonly documents: readonly ParsedObject[]
  readonly objects: readonly AnyObject[]
  readonly mistakes: readonly Failure[]
  /** Of files and objects that are skipped, although they look like a part of the app. */
  readonly warnings: readonly string[]
  /** The names of the Dockerfiles that match the candidate's images. */
  readonly builds: readonly string[]
}

/** A chosen candidate, whose `deployment` is the choice from which it came. */
export interface Part extends Candidate {
  /** What the entry deploys: one variant of each workload, and the files that a kustomization needs beside it. */
  readonly written: Deployment
  readonly variants?: VariantChoice
  /** Manifests that are not deployed: in the chosen folders, and for the first part also elsewhere. */
  readonly leftOut: readonly string[]
  /** Files that are deployed besides, each with the object for which it was added. */
  readonly added?: readonly { readonly file: string; readonly has: string }[]
  /** For plain manifests and kustomizations. That of a chart is in `install`. */
  readonly namespace?: string | undefined
  /** What the user leaves out, as in `omit`. */
  readonly omitted?: readonly string[]
}

export interface Project {
  readonly root: string
  readonly name: string
  readonly dockerfiles: readonly FoundDockerfile[]
  /** Turns any text into the name of an app. */
  nameApp(text: string): string
  readonly progress: Progress
  /** How the user installs a chart, by its folder. */
  readonly installs: ReadonlyMap<string, Install>
}

export interface Choice {
  /** The chosen candidates, which together run most of the project's own images. */
  readonly parts: readonly Candidate[]
  /** Alternatives that have errors, and might otherwise have been chosen. */
  readonly unreadable: readonly Candidate[]
}

/** Ties are decided by the order of `choices`. */
export async function chooseParts(project: Project, choices: readonly Deployment[]): Promise<Choice> {
  const subcharts = choices.flatMap(choice => ('chart' in choice ? findSubcharts(choice.chart) : []))
  const ownImages = new Set(project.dockerfiles.map(({ name }) => name)).size
  const candidates: Candidate[] = []
  for (const choice of choices) {
    const chart = 'chart' in choice ? choice.chart : undefined
    if (chart && subcharts.includes(chart)) continue
    const candidate = await read(project, choice, chart ? project.nameApp(basename(chart)) : project.name)
    // No other candidate can score higher, and reading them may need downloads.
    if (!chart && isValid(candidate) && candidate.builds.length === ownImages && hasPods(candidate))
      return { parts: [candidate], unreadable: listUnreadable(candidates, [candidate]) }
    candidates.push(candidate)
  }
  const [best = []] = candidates.map(first => addParts(first, candidates)).sort((one, other) => rate(other) - rate(one))
  const parts: Candidate[] = []
  for (const part of best) {
    const isTaken = parts.some(({ name }) => name === part.name)
    const name = best.length === 1 ? project.name : isTaken ? `${part.name}-${parts.length + 1}` : part.name
    parts.push(name === part.name ? part : await read(project, part.deployment, name))
  }
  return { parts, unreadable: listUnreadable(candidates, best) }
}

export async function refinePart(project: Project, candidate: Candidate, applied: Applied): Promise<Part> {
  const { deployment, name } = candidate
  if ('chart' in deployment || !isValid(candidate)) return { ...candidate, written: deployment, leftOut: [] }
  const { manifests, leftOut: unapplied } = leaveOutOtherExercises(
    project.root,
    deployment.manifests,
    applied,
    project.dockerfiles,
  )
  const variants = chooseVariants(manifests, project.dockerfiles)
  const leftOut = findUnlisted(manifests)
  if (!variants && unapplied.length === 0) return { ...candidate, written: deployment, leftOut }
  const written = { manifests: variants?.manifests ?? manifests }
  const reading = await read(project, written, name)
  const others = variants?.groups.flatMap(group => group.others) ?? []
  const isAmong = (list: readonly Variant[], object: AnyObject) =>
    list.some(({ workload }) => isDeepStrictEqual(workload, object))
  const chosen = variants?.groups.map(group => group.chosen) ?? []
  const documents = reading.documents.filter(({ object }) => isAmong(chosen, object) || !isAmong(others, object))
  return {
    ...reading,
    documents,
    objects: documents.map(({ object }) => object),
    deployment,
    written,
    ...(variants && { variants }),
    leftOut: [...unapplied, ...leftOut, ...(variants?.leftOut ?? [])],
  }
}

export async function revisePart(project: Project, part: Part, answers: readonly Answer[]): Promise<Part> {
  const { deployment, name } = part
  const answer = answersOf(answers, 'install').findLast(
    ({ chart }) => 'chart' in deployment && chart === deployment.chart,
  )
  const { namespace } = answersOf(answers, 'namespace').find(({ app }) => app === name) ?? {}
  const known = answer?.install ?? part.install
  const install = known && namespace ? { ...known, fields: { ...known.fields, namespace } } : known
  const reading =
    'chart' in deployment && install && install !== part.install
      ? await read({ ...project, installs: new Map([[deployment.chart, install]]) }, deployment, name)
      : { ...part, namespace }
  const added = answersOf(answers, 'add').filter(({ app }) => app === name)
  const omitted = answersOf(answers, 'omit').flatMap(({ app, patterns }) => (app === name ? patterns : []))
  const documents = [...reading.documents, ...added.flatMap(({ file }) => readManifestFile(file).objects)].filter(
    ({ object }) => !omitted.some(pattern => isOmittedBy(pattern, object)),
  )
  return { ...part, ...reading, documents, objects: documents.map(({ object }) => object), added, omitted }
}

function listUnreadable(candidates: readonly Candidate[], chosen: readonly Candidate[]): readonly Candidate[] {
  // A chart that is not rendered shows none of its images.
  const mayWin = (other: Candidate) => 'chart' in other.deployment || countBuilds([other]) >= countBuilds(chosen)
  return candidates.filter(other => !isValid(other) && !chosen.includes(other) && mayWin(other))
}

async function read(
  { root, dockerfiles, progress, installs }: Project,
  deployment: Deployment,
  name: string,
): Promise<Candidate> {
  const install =
    'chart' in deployment ? (installs.get(deployment.chart) ?? findInstall(root, deployment.chart)) : undefined
  const reading = await readObjects(name, { ...deployment, ...install?.fields }, progress)
  // Each further attempt would run into the same limit.
  const refusal = reading.mistakes.find(({ code }) => code === 'submission-refused')
  if (refusal) throw usageError(refusal)
  const objects = reading.objects.map(({ object }) => object)
  const isRendered = objects.length > 0 || reading.mistakes.length === 0
  const containers = containersIn(isRendered ? objects : readUnrendered(deployment))
  const matches = matchForProposals(containers, dockerfiles)
  const files = containers.flatMap(
    each => matches.get(each.image)?.find(file => scoreMatch(file, each) > 0 || hasJoinedName(each.image, file)) ?? [],
  )
  const builds = [...new Set(files.map(file => file.name))]
  const warnings = reading.notes.flatMap(({ place, message, severity }) =>
    severity === 'warning' ? `${place}: ${message}` : [],
  )
  return {
    deployment,
    name,
    install,
    documents: reading.objects,
    objects,
    mistakes: reading.mistakes,
    warnings,
    builds,
  }
}

/** The objects in the files of a kustomization and of its bases. */
function readUnrendered(deployment: Deployment): readonly AnyObject[] {
  const folders = 'manifests' in deployment ? deployment.manifests.filter(isFolder) : []
  return objectsIn([...folders, ...folders.flatMap(findBases)].flatMap(filesAt))
}

/** Paths of a deployment, in different top folders of the project, that run the same image: they may be duplicates. */
export function findOverlappingFolders(root: string, deployment: Deployment): readonly string[] {
  const paths =
    'manifests' in deployment && deployment.manifests.length > 1 ? deployment.manifests.filter(isFolder) : []
  const imagesIn = (path: string) =>
    containersIn(readUnrendered({ manifests: [path] })).flatMap(({ image }) =>
      isWellKnown(image) ? [] : repositoryOf(image),
    )
  const topFolderOf = (path: string) => relative(root, path).split('/')[0]
  return [...indexBy(paths, imagesIn).values()].find(group => new Set(group.map(topFolderOf)).size > 1) ?? []
}

/**
 * Top folders that look like another exercise: beside the project's own images they run only unknown ones, no command
 * has `applied` them, and no other object names their Services.
 */
export function findUnrelatedFolders(
  root: string,
  { written, objects }: Part,
  isBuilt: (image: string) => boolean,
  applied: readonly string[],
): readonly string[] {
  if ('chart' in written || !containersIn(objects).some(({ image }) => isBuilt(image))) return []
  return written.manifests.filter(folder => {
    if (dirname(folder) !== root || !isFolder(folder) || applied.some(path => isInside(path, folder))) return false
    const own = readUnrendered({ manifests: [folder] })
    const images = containersIn(own).map(({ image }) => image)
    const others = JSON.stringify(objects.filter(object => !own.map(identify).includes(identify(object))))
    const isCalled = own.some(({ kind, metadata }) => kind === 'Service' && others.includes(metadata.name))
    return images.length > 0 && !isCalled && !images.some(image => isBuilt(image) || isWellKnown(image))
  })
}

const countBuilds = (parts: readonly Candidate[]): number => parts.flatMap(({ builds }) => builds).length
const isValid = ({ mistakes }: Candidate): boolean => mistakes.length === 0
const hasPods = ({ objects }: Candidate): boolean => containersIn(objects).length > 0
const needsDownload = ({ mistakes }: Candidate): boolean => mistakes.some(isDownloadFailure)

/** Scores by the number of project images, then by (possibly) having pods, then by having no errors. */
function rate(parts: readonly Candidate[]): number {
  const areValid = parts.every(isValid)
  return countBuilds(parts) * 4 + Number(parts.some(hasPods) || !areValid) * 2 + Number(areValid)
}

/** Adds candidates that overlap no chosen part: sibling charts, and those that run the project's images. */
function addParts(first: Candidate, candidates: readonly Candidate[]): readonly Candidate[] {
  const parts = [first]
  const parentOf = ({ deployment }: Candidate) => ('chart' in deployment ? dirname(deployment.chart) : undefined)
  for (const next of candidates.filter(other => other !== first)) {
    const isSibling = parentOf(next) !== undefined && parts.some(part => parentOf(part) === parentOf(next))
    const belongs = isSibling ? isValid(next) || needsDownload(next) : first.builds.length > 0 && next.builds.length > 0
    if (belongs && !parts.some(part => overlap(part, next))) parts.push(next)
  }
  return parts
}

function overlap(one: Candidate, other: Candidate): boolean {
  const contentsOf = ({ builds, objects }: Candidate) => [
    ...builds,
    ...objects.filter(({ kind }) => kind !== 'Namespace').map(identify),
  ]
  const contents = new Set(contentsOf(one))
  return contentsOf(other).some(item => contents.has(item))
}
