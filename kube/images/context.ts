import { createHash } from 'node:crypto'
import { closeSync, existsSync, lstatSync, openSync, readlinkSync, readSync, statSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { usageError } from '../../engine/errors.ts'
import { adviseOnMissing } from '../../engine/inventory/near-names.ts'
import { toText } from '../../engine/state/text-file.ts'
import type { SavedImage } from './archive.ts'
import { findMirrorBaseImage, recipeOf } from './base-images.ts'
import { assertWithinSizeLimit, listContext, readBuildFile, withParents } from './context-files.ts'
import {
  type BaseImage,
  contextSources,
  type ImageBuild,
  type Instruction,
  neededStages,
  readDockerfile,
  traceInputs,
} from './dockerfile.ts'
import { modeInImage } from './modes.ts'
import type { ImageProgram, ImageSource } from './program.ts'
import { programOf } from './programs.ts'
import { readConvertedScript } from './windows-scripts.ts'

export type { ImageBuild }

/** Where an image of an app comes from. */
export type AppImage = ImageBuild | SavedImage

/** A build whose Dockerfile and files have been read. */
export interface ImageContext extends ImageSource, ImageBuild {
  /** 16 hex digits of a hash over everything that affects the image, so that changed sources get a new tag. */
  readonly tag: string
  /** Set if `tag` is that of an earlier build, which the lab keeps: the tag that these sources would get. */
  readonly currentTag?: string
  /** Set for a user's image: its tag with the modes that `adjust` returns, or else without modes. */
  readonly tagWith?: (adjust?: (mode: number) => number) => string
  /** Set for a user's image: a hash of its Dockerfile and its files, as they were read for the tag. */
  readonly sourcesHash?: string
  /** Set if this build needs a download: the build that a lab gets without it. See released.ts. */
  readonly fallback?: ImageContext
  /** Images that the build takes from a registry; none if it is `FROM scratch`. */
  readonly bases: readonly BaseImage[]
  /** Files, symbolic links and empty folders that the build gets, relative to `folder`. */
  readonly files: readonly string[]
  /** Kind of the program that is built into the context before the Dockerfile runs. */
  readonly program?: ImageProgram
  /** Every instruction runs again, whatever the caches have. */
  readonly noCache?: boolean | undefined
  /** If set, the image is loaded from its archive, and nothing is built. */
  readonly saved?: SavedImage
}

/** Increase when the build itself changes: this changes the tag of every image. */
const buildVersion = '1'

const imagesFolder = fileURLToPath(new URL('../../images', import.meta.url))
const bundledFolders = [`${imagesFolder}/`, fileURLToPath(new URL('./', import.meta.url))]

/** Whether a file or folder belongs to one of andamio's own images. */
export const isBundled = (path: string): boolean => bundledFolders.some(folder => `${path}/`.startsWith(folder))

/** The executable files in images/, for a checkout on a file system that shows every file as 0777. */
export const bundledExecutables: readonly string[] = [
  'file-manager/client/clienteFileManager.mjs',
  'fullstack/postgres/backup.sh',
  'fullstack/postgres/restore.sh',
  'fullstack/postgres/start.sh',
  'gitops/new-repository',
  'microservicios/rabbitmq/start.sh',
]

/**
 * Reads and hashes the folder of a system's image; builds nothing. `path` may name a nested folder, whose image has
 * dashes in its name, because not every registry accepts nested names.
 */
export function imageContext(path: string, platform: string, folder = join(imagesFolder, path)): ImageContext {
  const build = { name: repositoryName(path), folder, dockerfile: join(folder, 'Dockerfile') }
  const { bases, sources, platform: own } = readBuild(build, platform)
  const files = listContext(build)
  const program = programOf(folder, files)
  // With a base image, the Dockerfile usually compiles the program itself, unless it copies our build's output.
  const copiesProgram = (result: string) => sources.includes(result) && !isFolder(join(folder, result))
  if (!program || (bases.length > 0 && !copiesProgram(program.outputName(folder))))
    return addTag({ ...build, platform: own, bases, files }, [])
  const kept = files.filter(file => !program.excludes(file))
  return addTag({ ...build, platform, bases, files: kept, program }, program.hashInputs(folder))
}

/** Reads and hashes the build of an app's image. As in BuildKit, files that no instruction reads are not part of it. */
export function buildContext(build: AppImage, platform: string): ImageContext {
  if ('archive' in build) {
    const { name, archive, config } = build
    const tag = config.digest.slice('sha256:'.length).slice(0, 16)
    return { name, tag, platform, saved: build, folder: dirname(archive), dockerfile: '', bases: [], files: [] }
  }
  const { bases, sources, text, platform: own } = readBuild(build, platform)
  const options = JSON.stringify([build.target, Object.entries(build.args ?? {}).sort()])
  try {
    return addTag({ ...build, platform: own, bases, files: listContext(build, sources) }, [text, options])
  } catch (error) {
    const { code, path, message } = error as NodeJS.ErrnoException
    if (path === undefined) throw error
    const isGarbled = code === 'ENOENT' && path.includes('\ufffd')
    throw usageError({
      code: 'image-folder',
      message: `A part of the build context of ${build.name} cannot be read`,
      place: path,
      cause: isGarbled ? 'its name is not UTF-8' : message,
      next: `${isGarbled ? 'Rename it' : 'Make it readable'}, or list it in the .dockerignore.`,
    })
  }
}

/** The base images of a build, and what it reads from its context. Throws `image-folder` and `dockerfile-invalid`. */
export function readBuild({ name, dockerfile, args, target }: ImageBuild, platform: string) {
  if (!existsSync(dockerfile) || isFolder(dockerfile))
    throw usageError({
      code: 'image-folder',
      message: `There is no Dockerfile for the image ${name}`,
      place: dockerfile,
      next: adviseOnMissing(dockerfile) ?? 'Create it, or correct the name or the paths of the image.',
    })
  const text = toText(readBuildFile(dockerfile), dockerfile, { hasComments: true })
  const instructions = readDockerfile(text, dockerfile)
  const stages = neededStages(instructions, dockerfile, platform, args, target)
  const bases = stages.flatMap(({ images }) => images)
  const sources = stages.flatMap(({ instructions }) => instructions).flatMap(contextSources)
  // ONBUILD instructions of a base image may copy anything.
  const mayInherit = sources.length === 0 || bases.some(({ written }) => written.includes('onbuild'))
  return {
    text,
    stages,
    /** That of the image, which its `FROM` may choose. */
    platform: stages.at(-1)?.platform ?? platform,
    bases,
    sources: mayInherit ? [...sources, '.'] : sources,
    ...traceInputs(instructions, stages, args),
    /** The values of `ARG` and `ENV` after these instructions, taken as one stage. */
    valuesOf: (own: Instruction[]) => traceInputs(instructions, [{ instructions: own }], args).values,
  }
}

/** The files of a context that the build's tag depends on, relative to its folder. */
export const listSources = (build: ImageBuild): readonly string[] =>
  listContext(build, readBuild(build, 'linux/amd64').sources).filter(file => affectsTag(`${file}/`))

/** Absolute paths of the files that a build's tag depends on; only the Dockerfile if the build cannot be read. */
export function listInputs(build: AppImage): readonly string[] {
  if ('archive' in build) return [build.archive]
  try {
    return [build.dockerfile, ...listSources(build).map(file => join(build.folder, file))]
  } catch {
    return [build.dockerfile]
  }
}

/** `.git` changes even at a `git status`. */
const affectsTag = (path: string): boolean => !path.startsWith('.git/')

export const isFolder = (path: string): boolean => existsSync(path) && statSync(path).isDirectory()

/** `../Shop/api` -> `shop-api`: a name that every registry accepts. */
export const repositoryName = (path: string): string =>
  path
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, separator => (/^(\.|__?|-+)$/.test(separator) ? separator : '-'))
    .replace(/^[._-]+|[._-]+$/g, '')

/**
 * The hash covers names, contents and modes, the platform, and the recipes of base images that we make. It leaves out
 * owners and times. Of a bundled image's modes, it covers only the execute bit, so that every checkout has the same tags.
 */
function addTag(context: Omit<ImageContext, 'tag'>, extraInputs: readonly string[]): ImageContext {
  const { folder, files, bases } = context
  assertWithinSizeLimit(folder, files)
  const fingerprints = readFingerprints(context)
  const hash = createHash('sha256').update(JSON.stringify([buildVersion, context.platform]))
  for (const entry of fingerprints.values()) hash.update(entry)
  const recipes = bases.flatMap(({ reference }) => findMirrorBaseImage(reference) ?? []).flatMap(recipeOf)
  for (const part of [...extraInputs, ...recipes]) hash.update(JSON.stringify([part]))
  if (isBundled(folder)) return { ...context, tag: hash.digest('hex').slice(0, 16) }
  const modes = listHashed(context)
    .map(path => lstatSync(path))
    .map(stats => (stats.isSymbolicLink() ? undefined : stats.mode))
  function tagWith(adjust?: (mode: number) => number): string {
    const text = adjust ? modes.map(mode => JSON.stringify([mode === undefined ? 'link' : adjust(mode)])).join('') : ''
    return hash.copy().update(text).digest('hex').slice(0, 16)
  }
  return { ...context, tag: tagWith(modeInImage), tagWith, sourcesHash: hashSources(fingerprints, context) }
}

const readFingerprints = ({ folder, files }: Omit<ImageContext, 'tag'>): ReadonlyMap<string, string> =>
  new Map(files.filter(affectsTag).map(path => [path, JSON.stringify([path, ...fingerprint(join(folder, path))])]))

/** `up | tee up.log` writes into the context during every build. npx may take seconds to start this process. */
const isLogOfThisRun = (path: string): boolean =>
  path.endsWith('.log') && lstatSync(path).mtimeMs > performance.timeOrigin - 10_000

function hashSources(fingerprints: ReadonlyMap<string, string>, { folder, dockerfile }: ImageBuild): string {
  const hash = createHash('sha256')
  for (const [path, entry] of fingerprints) if (!isLogOfThisRun(join(folder, path))) hash.update(entry)
  return hash.update(readBuildFile(dockerfile)).digest('hex')
}

/** Whether any image with this tag is the same, whatever its name. No tag covers `.git`, and a kept one may lack modes. */
export const isDefinedByTag = ({ tag, tagWith, program, files, noCache }: ImageContext): boolean =>
  tag === tagWith?.(modeInImage) && !program && !noCache && files.every(file => affectsTag(`${file}/`))

/** Whether the sources of a user's image still are those that its tag stands for. */
export function matchesTag(context: ImageContext): boolean {
  try {
    return !context.sourcesHash || hashSources(readFingerprints(context), context) === context.sourcesHash
  } catch {
    // A file has been removed.
    return false
  }
}

/** Absolute paths of the files and folders whose modes are part of the tag of a user's image. */
export const listHashed = ({ folder, files }: Pick<ImageContext, 'folder' | 'files'>): readonly string[] =>
  withParents(files.filter(affectsTag)).map(path => join(folder, path))

const chunk = Buffer.allocUnsafe(256 * 1024)

function fingerprint(path: string): readonly unknown[] {
  const stats = lstatSync(path)
  if (stats.isSymbolicLink()) return ['link', readlinkSync(path)]
  if (stats.isDirectory()) return ['folder']
  const hash = createHash('sha256')
  const script = readConvertedScript(path)
  if (script) return [isExecutable(path, stats.mode), hash.update(script).digest('hex')]
  const file = openSync(path, 'r')
  try {
    for (let size = readSync(file, chunk); size > 0; size = readSync(file, chunk)) hash.update(chunk.subarray(0, size))
  } finally {
    closeSync(file)
  }
  return [isExecutable(path, stats.mode), hash.digest('hex')]
}

const isExecutable = (path: string, mode: number): boolean =>
  (mode & 0o777) === 0o777 && isBundled(path)
    ? bundledExecutables.includes(relative(imagesFolder, path))
    : (mode & 0o111) !== 0
