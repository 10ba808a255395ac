/** The builds that `init` writes into an entry. `up` only warns if an entry lacks them. */
import { basename, dirname, join, relative } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { ImageEntry } from '../../../engine/inventory/app-entry.ts'
import { decodeText } from '../../../engine/state/text-file.ts'
import { isFolder } from '../../../kube/images/context.ts'
import { readBuildFile } from '../../../kube/images/context-files.ts'
import { readAssignments, readDockerfile, readFrom } from '../../../kube/images/dockerfile.ts'
import { type Container, keyFor, repositoryOf } from '../../../kube/systems/images.ts'
import { constantOf, type DeclaredBuild } from './declared-builds.ts'
import {
  type BuildOptions,
  copiesOwnProgram,
  type FoundDockerfile,
  findContext,
  isContextGuessed,
  matchForProposals,
  scoreMatch,
} from './dockerfile-matching.ts'

/** With absolute paths. */
export interface Proposal extends ImageEntry {
  readonly dockerfile: string
  /** The file that the target and the build arguments come from. */
  readonly declaredIn: string
  readonly isVariant: boolean
  readonly hasGuessedContext: boolean
}

/** The candidates for each image that has any, the likeliest first. */
export function proposeBuilds(
  root: string,
  allUses: readonly Container[],
  found: readonly FoundDockerfile[],
): ReadonlyMap<string, readonly Proposal[]> {
  // GitHub's ZIP files add the branch to the name of a folder.
  const dockerfiles = found.map(file => ({ ...file, name: file.name.replace(/-(main|master)$/, '') }))
  const uses = [...new Map(allUses.map(use => [`${use.name} ${use.image}`, use])).values()]
  const matches = new Map(matchForProposals(uses, dockerfiles))
  const imagesOf = (file: FoundDockerfile) =>
    [...matches].flatMap(([image, files]) => (files.includes(file) ? image : []))
  const others = dockerfiles.map(file => ({ file, images: imagesOf(file), stages: readOutline(file.path).stages }))
  for (const use of uses.filter(({ image }) => !matches.has(image))) {
    const fitting = others.filter(({ file, images, stages }) => {
      const services = file.declared.map(({ service }) => service)
      const names = images.length === 0 ? relative(root, dirname(file.path)).split('/') : services
      const isSameAccount = images.every(image => accountOf(image) === accountOf(use.image))
      return isSameAccount && [...names, ...stages].some(name => matchesName(use, name))
    })
    if (fitting.length > 0)
      matches.set(
        use.image,
        fitting.map(({ file }) => file),
      )
  }
  // A folder may abbreviate the project's name: `ana/big-shop-web-app` and `bs-webapp`.
  const accounts = [...matches.keys()].filter(image => image.includes('/')).map(accountOf)
  for (const { image } of uses.filter(use => !matches.has(use.image) && accounts.includes(accountOf(use.image)))) {
    const joined = repositoryOf(image).replace(/[-_]/g, '')
    const endOf = ({ name }: FoundDockerfile) => name.toLowerCase().replace(/^\w{1,3}-(?=\w{4})|[-_]/g, '')
    const fitting = dockerfiles.filter(file => imagesOf(file).length === 0 && joined.endsWith(endOf(file)))
    if (fitting.length === 1) matches.set(image, fitting)
  }
  // Or the image may shorten the middle of its folder's name: `ana/shop_track_api` and `shop-tracking-api`.
  const endsOf = (name: string) => name.toLowerCase().replace(/[-_].*[-_]/, ' ')
  for (const { image } of uses.filter(use => !matches.has(use.image))) {
    const ends = endsOf(basename(repositoryOf(image)))
    const fitting = dockerfiles.filter(file => imagesOf(file).length === 0 && endsOf(file.name) === ends)
    if (ends.includes(' ') && fitting.length > 0) matches.set(image, fitting)
  }
  return new Map(
    uses.flatMap(use => {
      const files = matches.get(use.image)?.toSorted(byLikelihood)
      const isShared = (file: FoundDockerfile) => new Set(imagesOf(file).map(repositoryOf)).size > 1
      return files ? [[use.image, files.flatMap(file => propose(root, file, use, isShared(file)))] as const] : []
    }),
  )
}

/** `ghcr.io/ana/web:1` -> `ghcr.io/ana`. */
export const accountOf = (image: string): string => dirname(repositoryOf(image))

/** Whether the image's name equals or ends with `name`. */
const matchesName = ({ image }: Container, name = ''): boolean => scoreMatch({ name, declared: [] }, { image }) >= 40

/** Prefers plain Dockerfiles, then shallow paths: a project may contain a copy of itself. */
export const byLikelihood = (one: FoundDockerfile, other: FoundDockerfile): number =>
  +one.isVariant - +other.isVariant || one.path.split('/').length - other.path.split('/').length

const forDevelopment = /(?<![a-z])(dev|develop|development|debug|tests?|override)(?![a-z])/i

/** If the best-matching declared builds differ, proposes their common options first, then each build. */
function propose(root: string, file: FoundDockerfile, use: Container, isShared: boolean): readonly Proposal[] {
  const { stages, args: known, folderArg } = readOutline(file.path)
  const part = basename(repositoryOf(use.image))
  const implied = isShared && folderArg && isFolder(join(root, part)) ? { [folderArg]: part } : {}
  const fit = (build: DeclaredBuild) => scoreMatch({ name: '', declared: [build] }, use)
  // A stage for development expects its sources to be mounted. A command without a tag may build anything.
  const usable = file.declared
    .filter(({ image, isGuess }) => image || !isGuess)
    .filter(build => !forDevelopment.test(`${basename(build.file)} ${build.target}`) && (!isShared || fit(build) > 0))
  const best = preferSameTag(
    usable.filter(build => usable.every(other => fit(other) <= fit(build))),
    use,
  )
  function optionsOf(declared?: DeclaredBuild): BuildOptions {
    const stage =
      declared?.target?.toLowerCase() ?? (isShared ? stages.findLast(name => matchesName(use, name)) : undefined)
    const args = Object.entries({ ...implied, ...declared?.args }).filter(
      ([name, value]) => known.has(name) && known.get(name) !== value,
    )
    return {
      ...(stage && stages.slice(0, -1).includes(stage) && { target: stage }),
      ...(args.length > 0 && { args: Object.fromEntries(args) }),
    }
  }
  const all = best.length > 0 ? best.map(optionsOf) : [optionsOf()]
  return [intersect(all), ...all]
    .filter((options, index, list) => list.findIndex(other => isDeepStrictEqual(other, options)) === index)
    .map(options => {
      const declared = best.find(build => isDeepStrictEqual(optionsOf(build), options)) ?? best[0]
      const preferred = { ...file, declared: [declared ?? [], file.declared].flat() }
      return {
        dockerfile: file.path,
        ...options,
        ...guessContext(preferred, root, use, options),
        declaredIn: declared?.file ?? file.path,
        isVariant: file.isVariant,
      }
    })
}

/** If a build declares the container's tag, those of other tags do not count. One from a variable may be any tag. */
function preferSameTag(builds: readonly DeclaredBuild[], use: Container): readonly DeclaredBuild[] {
  const nameOf = (image = '') => basename(image).replace(/:latest$/, '')
  const hasTag = ({ image }: DeclaredBuild) => nameOf(image) === nameOf(use.image)
  return builds.some(hasTag) ? builds.filter(build => hasTag(build) || !constantOf(nameOf(build.image))) : builds
}

function intersect([first = {}, ...others]: readonly BuildOptions[]): BuildOptions {
  const args = Object.entries(first.args ?? {}).filter(([name, value]) =>
    others.every(other => other.args?.[name] === value),
  )
  return {
    ...(first.target && others.every(({ target }) => target === first.target) && { target: first.target }),
    ...(args.length > 0 && { args: Object.fromEntries(args) }),
  }
}

function guessContext(
  file: FoundDockerfile,
  root: string,
  use: Container,
  options: BuildOptions,
): Pick<Proposal, 'context' | 'hasGuessedContext'> {
  try {
    const context = findContext(file, root, options)
    const own = dirname(file.path)
    if (context === dirname(own) && copiesOwnProgram(file, use, options))
      return { context: own, hasGuessedContext: false }
    return { context, hasGuessedContext: isContextGuessed(file, root, context, options) }
  } catch {
    // `checkBuild` says what is wrong with the Dockerfile.
    return { context: dirname(file.path), hasGuessedContext: false }
  }
}

interface Outline {
  /** Undefined for a stage without a name. */
  readonly stages: readonly (string | undefined)[]
  /** Each `ARG` with its default value. */
  readonly args: ReadonlyMap<string, string | undefined>
  /** An argument without a default that names the folder to copy: `COPY $SERVICE/ .` */
  readonly folderArg?: string | undefined
}

/** Empty for a Dockerfile that cannot be read. */
function readOutline(path: string): Outline {
  try {
    const instructions = readDockerfile(decodeText(readBuildFile(path)), path)
    const all = (keyword: string) => instructions.filter(({ name }) => name === keyword)
    const args = new Map(all('ARG').flatMap(readAssignments).toReversed())
    const copied = all('COPY').flatMap(({ text }) => /^(?:\.\/)?\$\{?(\w+)\}?[/\s]/.exec(text)?.[1] ?? [])
    return {
      stages: all('FROM').map(from => readFrom(from, path).stage),
      args,
      folderArg: copied.find(name => args.get(name) === undefined),
    }
  } catch {
    return { stages: [], args: new Map() }
  }
}

/** The candidates of the images that are not `decided`, by their keys under `images:`. */
export function groupByKey<T>(
  matches: ReadonlyMap<string, readonly T[]>,
  containers: readonly Container[],
  decided: readonly string[] = [],
): ReadonlyMap<string, readonly T[]> {
  const undecided = [...matches].filter(([image]) => keyFor(image, decided) === undefined)
  return new Map(
    undecided.map(([image, candidates]) => {
      // Some projects keep all their images in one repository: ana/shop:web, ana/shop:api.
      const tags = containers.map(other => other.image).filter(other => repositoryOf(other) === repositoryOf(image))
      const needsTag = tags.some(
        other => !isDeepStrictEqual(matches.get(other)?.[0], candidates[0]) || keyFor(other, decided),
      )
      return [needsTag ? image : repositoryOf(image), candidates]
    }),
  )
}
