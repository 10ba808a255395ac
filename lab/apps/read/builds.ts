/** Decides which images of an app are built, and from what. */

import { existsSync, statSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { usageError } from '../../../engine/errors.ts'
import type { AppEntry, ArchiveEntry, ImageEntry } from '../../../engine/inventory/app-entry.ts'
import { adviseOnMissing, findMisnamed } from '../../../engine/inventory/near-names.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { readJson } from '../../../engine/state/atomic.ts'
import { type ArchivedImage, invalidArchive, scanArchive } from '../../../kube/images/archive.ts'
import { type AppImage, type ImageBuild, isFolder, readBuild, repositoryName } from '../../../kube/images/context.ts'
import { hasSource, listIgnoreFiles } from '../../../kube/images/context-files.ts'
import { isGenerated, normalizeImageName } from '../../../kube/images/dockerfile.ts'
import { withFileErrors } from '../../../kube/manifest/read/files.ts'
import { type ParsedObject, showPath, toParseFailure } from '../../../kube/manifest/read/parsed.ts'
import { cacheFile, type Progress } from '../../../kube/manifest/read/renderers.ts'
import { containerFields } from '../../../kube/manifest/references.ts'
import { type Container, containersIn, imageUsesIn, keyFor, repositoryOf } from '../../../kube/systems/images.ts'
import { accountOf, byLikelihood, groupByKey, type Proposal, proposeBuilds } from './build-candidates.ts'
import { toBuild } from './dockerfile.ts'
import {
  type FoundDockerfile,
  findContext,
  findDockerfiles,
  isWellKnown,
  matchDockerfiles,
  missingSources,
} from './dockerfile-matching.ts'
import { formatImage, formatScalar } from './entry-yaml.ts'
import { adviseOnScriptBuild, type Prebuild } from './prebuild.ts'
import type { Findings } from './project.ts'
import { readEntries } from './project.ts'

interface AppSource {
  readonly name: string
  /** With absolute paths. */
  readonly entry: AppEntry
  /** The folder of the inventory. */
  readonly base: string
  readonly prebuild: readonly Prebuild[]
}

/** Returns the builds and archives of an app, keyed by the image names in its manifests. */
export async function planBuilds(
  app: AppSource,
  documents: readonly ParsedObject[],
  findings: Findings,
  progress?: Progress,
): Promise<Readonly<Record<string, AppImage>>> {
  const { folder = '', images = {}, pull = [] } = app.entry
  const containers = documents.flatMap(({ object }) => containersIn(object))
  const isComplete = findings.mistakes.length === 0
  const dockerfiles = folder ? findDockerfiles(folder) : []
  const settled = dockerfiles
    .filter(file => !file.isProposal)
    .map(file => ({ ...file, declared: file.declared.filter(build => !build.isProposal) }))
  const found = groupByKey(matchDockerfiles(containers, settled), containers, [...Object.keys(images), ...pull])
  const discover = (key: string): ImageEntry => {
    const file = chooseDockerfile(key, found.get(key)?.toSorted(byLikelihood) ?? [], findings)
    return { context: findContext(file, folder), dockerfile: file.path }
  }
  const keys = [...Object.keys(images), ...found.keys()]
  for (const image of pull.filter(name => keyFor(name, Object.keys(images))))
    findings.mistakes.push({
      code: 'app-invalid',
      message: `The image ${image} is under both \`images\` and \`pull\``,
      place: `${findings.place}.pull`,
      next: 'Remove it from `pull` to build it, or from `images` to pull it.',
    })
  const builds: Record<string, AppImage> = {}
  for (const key of keys) {
    try {
      const name = repositoryName(basename(key).startsWith(app.name) ? basename(key) : `${app.name}-${basename(key)}`)
      const image = images[key] ?? discover(key)
      if ('archive' in image) {
        const saved = await findInArchive(key, image, progress)
        builds[key] = { name, ...image, ...saved }
        if (
          saved.tags.length > 0 &&
          !saved.tags.some(tag => basename(repositoryOf(tag)) === basename(repositoryOf(key)))
        )
          findings.warnings.push(
            `${showPath(image.archive)} holds ${saved.tags.join(', ')}, which will run as ${key}. Save the image under that name`,
          )
        findings.notes.push(`loads ${key} from ${showPath(image.archive)}`)
        continue
      }
      const generated = app.prebuild.flatMap(({ creates }) => creates)
      const build = { ...toBuild(name, image), ...(generated.length > 0 && { generated }) }
      builds[key] = build
      findings.warnings.push(...checkBuild(key, build, source => adviseOnScriptBuild(app, build, source)))
      findings.notes.push(describeBuild(key, build))
    } catch (error) {
      findings.mistakes.push(...toParseFailure(error).mistakes)
    }
  }
  const uses = documents.flatMap(({ object, place }) => imageUsesIn(object).map(use => ({ ...use, place })))
  const proposals = proposeBuilds(folder, uses, dockerfiles)
  const hasWarned = checkPulled(app, uses, keys, proposals, findings, findOnlyUnused(dockerfiles, builds, folder))
  if (!isComplete) return builds
  for (const key of keys) checkUse(key, keys, uses, findings)
  findings.warnings.push(...findDroppedOptions(app, builds, proposals))
  const [unused] = dockerfiles
  const lacksImage = documents.some(({ object }) => containerFields(object).length > containersIn(object).length)
  if (unused && keys.length === 0 && !app.entry.pull && !hasWarned && !lacksImage) {
    const own = uses.find(({ image }) => !isWellKnown(image))
    const build = { context: dirname(unused.path), dockerfile: unused.path }
    const advice = own
      ? `If it builds ${own.image}, add images: { ${formatImage(repositoryOf(own.image), build, app.base)} }. To pull all images,`
      : "Check that these are the app's manifests; if so,"
    findings.warnings.push(
      `nothing is built, although the project has ${showPath(unused.path)}. ${advice} add pull: []`,
    )
  }
  return builds
}

const describeBuild = (key: string, { dockerfile, folder, target }: ImageBuild): string =>
  `builds ${key} from ${showPath(dockerfile)} in ${showPath(folder)}${target ? `, stage ${target}` : ''}`

/** Folders that a copy of a project usually lacks. */
const rarelyShared = /node_modules|venv|\.git/i

/** Throws if `docker build` would fail before it runs anything. Returns warnings. `advise` may know a missing source. */
export function checkBuild(
  key: string,
  build: ImageBuild,
  advise?: (source: string) => string | undefined,
): readonly string[] {
  const { folder, dockerfile } = build
  const alternativeAdvice = `set another \`context\` for ${key} under \`images:\`, or write \`pull: [${formatScalar(key)}]\` in place of its build. If the app does not need its pods, take their files out of \`manifests:\`.`
  const invalid = (
    message: string,
    place: string,
    next = `Create it, or ${alternativeAdvice}`,
    more: Partial<Failure> = {},
  ) => usageError({ code: 'image-folder', message, place, next, ...more })
  if (!isFolder(folder))
    throw invalid(`The build context of ${key} is not a folder`, showPath(folder), adviseOnCapitals(folder))
  const { copies: all } = readBuild(build, 'linux/amd64')
  const copies = all.map(copy => ({ ...copy, sources: copy.sources.filter(source => !isGenerated(build, source)) }))
  const at = (line: number) => `${showPath(dockerfile)}:${line}`
  const missing = copies.flatMap(({ sources, line }) => missingSources(sources, folder).map(path => ({ path, line })))
  if (missing[0])
    throw invalid(
      `The Dockerfile copies ${[...new Set(missing.map(({ path }) => path))].join(', ')}, which its context ${showPath(folder)} lacks`,
      at(missing[0].line),
      adviseOnCapitals(join(folder, missing[0].path)) ??
        adviseOnMissing(join(folder, missing[0].path)) ??
        advise?.(missing[0].path) ??
        `${adviseBuildTool(missing[0].path) ?? 'Create it, or name the command that does under `prebuild:`'}, or ${alternativeAdvice}`,
      missing.some(({ path }) => rarelyShared.test(path)) ? { mayWorkElsewhere: true } : {},
    )
  const unmatched = all
    .filter(({ sources }) => sources.length > 0)
    .filter(({ sources }) => !sources.some(source => hasSource(folder, source) || isGenerated(build, source)))
    .map(
      ({ sources, line }) =>
        `${at(line)}: nothing in ${showPath(folder)} matches ${sources.join(', ')}, so the build may fail. ${adviseBuildTool(sources.join(' ')) ?? 'Create such a file, or remove the line'}`,
    )
  // Docker builds without such a file too, so a project that works may rely on that.
  const ignoreFiles = listIgnoreFiles(folder, dockerfile)
  const [misnamed] = ignoreFiles.some(existsSync)
    ? []
    : ignoreFiles.flatMap(file => findMisnamed(dirname(file), [basename(file)]) ?? [])
  return misnamed ? [...unmatched, `${misnamed.message}. ${misnamed.next}`] : unmatched
}

/** The existing path that differs from this one at most in its capitals. */
function findIgnoringCase(path: string): string | undefined {
  if (existsSync(path)) return path
  const parent = findIgnoringCase(dirname(path))
  const entry = parent && readEntries(parent).find(({ name }) => name.toLowerCase() === basename(path).toLowerCase())
  return entry ? join(parent, entry.name) : undefined
}

function adviseOnCapitals(path: string): string | undefined {
  const actual = findIgnoringCase(path)
  return actual && actual !== path
    ? `There is ${showPath(actual)}, and capitals count here, unlike on Windows. Write that name.`
    : undefined
}

/** Where build tools put their output by default. */
const outputs = [
  [/(^|\/)target\/.*\.[jwe]ar\b/, 'Maven (mvn package)'],
  [/(^|\/)target\/(?!release|debug)/, "the project's build, such as make or mvn package,"],
  [/(^|\/)build\/libs\//, 'Gradle (./gradlew build)'],
  [/(^|\/)(dist|build)(\/|$)/, "the project's build, such as npm run build,"],
] as const

function adviseBuildTool(source: string): string | undefined {
  const tool = outputs.find(([output]) => output.test(source))?.[1]
  return tool && `Run ${tool} first or name it under \`prebuild:\``
}

/** An archive is read again only when it has changed. */
async function findInArchive(key: string, { archive }: ArchiveEntry, progress?: Progress): Promise<ArchivedImage> {
  const { dev, ino, size, ctimeMs } = withFileErrors(archive, path => statSync(path))
  const index = await cacheFile(`archives/${dev}-${ino}-${size}-${ctimeMs}.json`, async scratch => {
    progress?.(`Reading ${showPath(archive)}`)
    await writeFile(join(scratch, 'index'), JSON.stringify(await scanArchive(archive)))
    return join(scratch, 'index')
  })
  const all = readJson<readonly ArchivedImage[]>(index) ?? []
  const [image, another] = all.length === 1 ? all : all.filter(({ tags }) => tags.some(tag => keyFor(tag, [key])))
  if (image && !another) return image
  const names = all.flatMap(({ tags }) => tags).join(', ')
  throw invalidArchive(archive, `${image ? 'several' : 'none'} of its images (${names}) are called ${key}`)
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
  const replaced = images.filter(image => keyFor(image, [key]) && keyFor(image, keys) === key)
  if (replaced.length > 1)
    findings.warnings.push(
      `${replaced.join(' and ')} all become the same built image. If they should differ, give each tag its own entry under images`,
    )
  if (replaced.length === 0) findings.notes.push(`no manifest has the image ${key}`)
}

type Proposals = ReadonlyMap<string, readonly Proposal[]>

/** Warns of builds whose entries omit a target or build arguments that the project declares. */
function findDroppedOptions(
  { base }: AppSource,
  builds: Readonly<Record<string, AppImage>>,
  proposals: Proposals,
): readonly string[] {
  return [...proposals].flatMap(([image, candidates]) => {
    const key = keyFor(image, Object.keys(builds)) ?? ''
    const build = builds[key]
    if (!build || 'archive' in build || build.target || build.args) return []
    const proposal = candidates.find(({ dockerfile }) => dockerfile === build.dockerfile)
    if (!proposal?.target && !proposal?.args) return []
    const isShared = [...proposals.keys()].some(other => other !== image && keyFor(other, Object.keys(builds)) === key)
    const fix = formatImage(isShared ? image : key, { ...proposal, context: build.folder }, base)
    const { declaredIn, target, args = {} } = proposal
    return `${showPath(declaredIn)}: ${image} is built without ${[...(target ? [`the target ${target}`] : []), ...Object.keys(args)].join(', ')}. Write images: { ${fix} }, or args: {} to silence this warning`
  })
}

/** The build of the only Dockerfile that no image is built from. */
function findOnlyUnused(
  dockerfiles: readonly FoundDockerfile[],
  builds: Readonly<Record<string, AppImage>>,
  folder: string,
): ImageEntry | undefined {
  const used = Object.values(builds).flatMap(build => ('archive' in build ? [] : build.dockerfile))
  const [file, another] = dockerfiles.filter(({ path, isVariant }) => !isVariant && !used.includes(path))
  if (!file || another) return undefined
  try {
    return { context: findContext(file, folder), dockerfile: file.path }
  } catch {
    // A Dockerfile that cannot be read is not worth suggesting.
    return undefined
  }
}

/** Reports unbuilt images that look like the project's own or have an invalid name. Returns whether there are any. */
function checkPulled(
  { entry: { pull = [] }, base }: AppSource,
  uses: readonly (Container & { readonly place: string })[],
  built: readonly string[],
  proposals: Proposals,
  { mistakes, unbuilt }: Findings,
  unused: ImageEntry | undefined,
): boolean {
  const pulled = uses.filter(({ image }) => !keyFor(image, built))
  const reported = new Set<string>()
  for (const { place, ...use } of pulled) {
    const { image } = use
    if (keyFor(image, pull) || reported.has(image)) continue
    const [proposal] = proposals.get(image) ?? []
    const hasOtherTags = uses.some(other => other.image !== image && repositoryOf(other.image) === repositoryOf(image))
    const name = hasOtherTags ? image : repositoryOf(image)
    const key = JSON.stringify(name)
    const build = proposal ?? (/^(localhost\b|127\.)/.test(image) ? unused : undefined)
    const fix = `images: { ${build ? formatImage(name, build, base) : `${key}: FOLDER`} }`
    const sign = proposal ? `${showPath(proposal.dockerfile)} fits it` : findSignOfOwnImage(use, built)
    if (normalizeImageName(image) === undefined)
      mistakes.push({
        code: 'app-invalid',
        message: `${JSON.stringify(image)} is not the name of an image, and nothing builds it`,
        place,
        next: `Correct the name, or set its build context: ${fix}`,
      })
    else if (sign)
      unbuilt.set(image, {
        warning: `${place}: nothing builds ${image}, although ${sign}. Add ${fix}, or pull: [${key}]`,
        fix,
      })
    else continue
    reported.add(image)
  }
  return reported.size > 0
}

/** Says why an image that nothing builds seems to be the project's own. */
function findSignOfOwnImage({ image, imagePullPolicy }: Container, built: readonly string[]): string | undefined {
  if (isWellKnown(image)) return undefined
  if (imagePullPolicy === 'Never') return 'its imagePullPolicy is Never'
  if (/^([^/]*$|localhost\b|127\.)/.test(image)) return 'it has the name of a local image'
  const sibling = built.find(key => accountOf(key) === accountOf(image))
  return sibling === undefined ? undefined : `it shares the registry account of ${sibling}`
}
