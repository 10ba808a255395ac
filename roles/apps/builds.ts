/** Decides which images of an app are built, and from what. */
import { basename, resolve } from 'node:path'
import { usageError } from '../../engine/errors.ts'
import type { AppEntry, ImageEntry } from '../../engine/inventory/app-entry.ts'
import { didYouMean } from '../../engine/suggest.ts'
import { type ImageBuild, isFolder, readBuild, repositoryName } from '../../kube/images/context.ts'
import { completeName } from '../../kube/images/dockerfile.ts'
import { failedReading, type ReadObject, showPath } from '../../kube/manifest/read/reading.ts'
import { type Container, containersIn, keyFor, repositoryOf } from '../systems/images.ts'
import {
  type FoundDockerfile,
  findContext,
  findDockerfiles,
  isWellKnown,
  matchDockerfiles,
  missingSources,
} from './dockerfiles.ts'
import type { Findings } from './project.ts'

/** The candidates for each image that the entry leaves open, the likeliest first, by its key under `images:`. */
export function discoverImages(
  root: string,
  containers: readonly Container[],
  decided: readonly string[] = [],
): ReadonlyMap<string, readonly FoundDockerfile[]> {
  const matches = matchDockerfiles(containers, findDockerfiles(root))
  const open = [...matches].filter(([image]) => keyFor(image, decided) === undefined)
  return new Map(
    open.map(([image, files]) => {
      // Some projects keep all their images in one repository: ana/shop:web, ana/shop:api.
      const tags = containers.map(other => other.image).filter(other => repositoryOf(other) === repositoryOf(image))
      const needsTag = tags.some(other => matches.get(other)?.[0] !== files[0] || keyFor(other, decided))
      return [needsTag ? image : repositoryOf(image), files.toSorted(byLikelihood)]
    }),
  )
}

/** A copy of the project may lie inside it. */
const byLikelihood = (one: FoundDockerfile, other: FoundDockerfile): number =>
  +one.isVariant - +other.isVariant || one.path.split('/').length - other.path.split('/').length

/** Throws if `docker build` would fail before it runs anything. */
export function checkBuild(key: string, build: ImageBuild): void {
  const { folder, dockerfile } = build
  const refuse = (message: string, place: string) =>
    usageError({
      code: 'image-folder',
      message,
      place: showPath(place),
      next: `Create it, set another \`context\` for ${key} under \`images:\`, or list the image under \`pull:\`.`,
    })
  if (!isFolder(folder)) throw refuse(`The build context of ${key} is not a folder`, folder)
  const missing = missingSources(readBuild(build, 'linux/amd64').sources, folder)
  if (missing.length > 0)
    throw refuse(`The Dockerfile copies ${missing.join(', ')}, which its context ${showPath(folder)} lacks`, dockerfile)
}

/** The builds of an app whose entry has absolute paths, by the names that its objects have for the images. */
export function planBuilds(
  app: string,
  { folder, images = {}, pull = [] }: AppEntry,
  documents: readonly ReadObject[],
  findings: Findings,
): Readonly<Record<string, ImageBuild>> {
  const containers = documents.flatMap(({ object }) => containersIn(object))
  const isComplete = findings.mistakes.length === 0
  const found = folder === undefined ? [] : [...discoverImages(folder, containers, [...Object.keys(images), ...pull])]
  const builds: Record<string, ImageBuild> = {}
  const add = (key: string, choose: () => ImageEntry): void => {
    try {
      const { context, dockerfile = 'Dockerfile', ...options } = choose()
      const name = repositoryName(basename(key).startsWith(app) ? basename(key) : `${app}-${basename(key)}`)
      const build = { name, folder: context, dockerfile: resolve(context, dockerfile), ...options }
      builds[key] = build
      checkBuild(key, build)
      findings.notes.push(`builds ${key} from ${showPath(build.dockerfile)} in ${showPath(context)}`)
    } catch (error) {
      findings.mistakes.push(...failedReading(error).mistakes)
    }
  }
  for (const [key, image] of Object.entries(images)) add(key, () => image)
  for (const [key, files] of found)
    add(key, () => {
      const file = chooseDockerfile(key, files, findings)
      return { context: findContext(file, folder ?? ''), dockerfile: file.path }
    })
  const keys = [...Object.keys(images), ...found.map(([key]) => key)]
  if (isComplete) for (const key of keys) checkUse(key, keys, containers, findings)
  checkPulled(documents, keys, pull, findings)
  return builds
}

/** A plain `Dockerfile` wins over its variants, as it does for `docker build`. */
function chooseDockerfile(key: string, files: readonly FoundDockerfile[], findings: Findings): FoundDockerfile {
  const [first, second] = files
  const paths = files.map(({ path }) => showPath(path))
  if (!first || first.isVariant === second?.isVariant)
    throw usageError({
      code: 'app-ambiguous',
      message: `Several Dockerfiles fit the image ${key}`,
      place: findings.place,
      cause: paths.join(', '),
      next: `Choose one: images: { ${JSON.stringify(key)}: { context: FOLDER, dockerfile: FILE } }`,
    })
  if (second) findings.notes.push(`other Dockerfiles for ${key}: ${paths.slice(1).join(', ')}`)
  return first
}

function checkUse(key: string, keys: readonly string[], containers: readonly Container[], findings: Findings): void {
  const images = [...new Set(containers.map(({ image }) => image))]
  const replaced = images.filter(image => keyFor(image, keys) === key)
  if (replaced.length > 1) findings.warnings.push(`${replaced.join(' and ')} all become the same built image`)
  if (replaced.length === 0)
    findings.warnings.push(
      `no container has the image ${key}; ${didYouMean(key, images.map(repositoryOf), 'the manifests have')}`,
    )
}

/** Reports the images that nothing builds, and those among them that no node can pull. */
function checkPulled(
  documents: readonly ReadObject[],
  built: readonly string[],
  pull: readonly string[],
  { mistakes, warnings, notes }: Findings,
): void {
  const pulled = new Map(
    documents.flatMap(({ object, place }) =>
      containersIn(object).flatMap(({ image }) => (keyFor(image, built) ? [] : [[image, place] as const])),
    ),
  )
  if (pulled.size > 0) notes.push(`pulls ${[...pulled.keys()].join(', ')}`)
  for (const [image, place] of pulled) {
    if (keyFor(image, pull)) continue
    const fix = `images: { ${JSON.stringify(repositoryOf(image))}: FOLDER }`
    if (completeName(image) === undefined)
      mistakes.push({
        code: 'app-invalid',
        message: `${JSON.stringify(image)} is not the name of an image, and no Dockerfile was found for it`,
        place,
        next: `Correct the name, or say where it is built: ${fix}`,
      })
    else if (/^([^/]*$|localhost\b|127\.)/.test(image) && !isWellKnown(image))
      warnings.push(`${place}: nothing builds ${image}. Unless a registry has it, add ${fix}`)
  }
}
