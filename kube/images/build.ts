import { chmod, cp, lstat, lutimes, mkdir, mkdtemp, readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { AndamioError } from '../../engine/errors.ts'
import { defineFact } from '../../engine/play/roles/fact.ts'
import { identify } from '../../engine/process/identity.ts'
import type { Emit } from '../../engine/report/events.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { readText } from '../../engine/state/text-file.ts'
import { type Image, readImage } from '../registry/oci-layout.ts'
import { loadImage } from './archive.ts'
import { BuildCache } from './build-cache.ts'
import type { BuildQueue } from './build-queue.ts'
import { adaptDockerfile, buildOptions, withProgress } from './buildah.ts'
import { compressLayers } from './compress.ts'
import { buildContext, type ImageBuild, type ImageContext, isBundled, isDefinedByTag } from './context.ts'
import { withParents } from './context-files.ts'
import type { BaseImage } from './dockerfile.ts'
import { buildDockerfile } from './dockerfile-build.ts'
import type { ImageCache } from './image-cache.ts'
import { findLastLayer, replaceLastLayer } from './last-layer.ts'
import { isMixed, noteIfMixed } from './mixed-builds.ts'
import { modeInImage } from './modes.ts'
import { packageSources, withoutLogins } from './package-sources.ts'
import type { GoToolchainSource } from './program.ts'
import type { PullOptions } from './pulled-bases.ts'
import { areBuildsUntrusted, openStore, removeStore } from './store.ts'
import { runTool, tryTool } from './tool.ts'
import { readConvertedScript } from './windows-scripts.ts'

/** Settings shared by all builds of a run. */
export interface BuildEnvironment {
  /** Folder of a base image, if the mirror has built it. If this is set, builds with base images need buildah. */
  readonly baseFolder?: (base: BaseImage) => Promise<string | undefined>
  /** Images that were built before. */
  readonly cache?: ImageCache
  /** For callers that ask for several images at once. */
  readonly queue?: BuildQueue
  /** Folder of the build cache, so that an edit repeats only the instructions that it affects. */
  readonly layerFolder?: string
  readonly registries?: PullOptions['registries']
  /** Without it, Go programs need an installed Go. */
  readonly go?: GoToolchainSource
  /** Puts the makers' build of the image's program into the build context. False if the program must be compiled. */
  readonly addReleasedProgram?: (context: ImageContext, into: string) => Promise<boolean>
  readonly emit?: Emit
  readonly signal?: AbortSignal
}

export const buildEnvironmentFact = defineFact<BuildEnvironment>('workshop')

/**
 * An edit during a build may put other content under the tag. Within this time `--watch` aborts its round, before the
 * push. Any other run goes on: see mixed-builds.ts.
 */
const noticeEditMs = 2000

/** Takes an image from the cache or builds it, and passes it to `use`; files of the build are deleted afterwards. */
export async function withBuiltImage(
  context: ImageContext,
  use: (image: Image) => Promise<void>,
  environment: BuildEnvironment = {},
): Promise<void> {
  const cached = await findCached(context, environment)
  if (cached) return use(cached)
  const folder = await createBuildFolder()
  try {
    // A build that this one needs runs within its turn.
    const { queue, ...inTurn } = environment
    const build = async () => (await findCached(context, inTurn)) ?? buildAndCache(context, folder, inTurn)
    await use(await (queue ? queue.run(context, build) : build()))
  } finally {
    await removeStore(folder)
  }
}

async function buildAndCache(context: ImageContext, folder: string, environment: BuildEnvironment): Promise<Image> {
  const { cache, signal } = environment
  signal?.throwIfAborted()
  const lastLayer = cache && findLastLayer(context)
  const edited = lastLayer && !context.noCache ? await replaceLastLayer(lastLayer, cache, folder) : undefined
  const uncompressed =
    edited ??
    (await (context.saved ? loadImage(context.saved, folder, signal) : buildImage(context, folder, environment)))
  const image = await compressLayers(uncompressed, folder, signal)
  noteIfMixed(context)
  const isCurrent = !isMixed(context)
  if (!isCurrent) await pause(noticeEditMs, undefined, { signal })
  // A failure to cache the image, as on a full disk, must not fail the build.
  for (const key of [isCurrent && context, lastLayer?.key])
    if (key) await cache?.save(key, image).catch(() => undefined)
  return image
}

/** Several apps may build the same sources, each under its own name. */
async function findCached(context: ImageContext, { cache }: BuildEnvironment): Promise<Image | undefined> {
  if (!cache || context.noCache) return undefined
  const own = await cache.find(context)
  if (own || !isDefinedByTag(context)) return own
  const equal = await cache.findByTag(context.tag)
  if (equal) await cache.save(context, equal).catch(() => undefined)
  return equal
}

/** Not in /tmp, which may be in memory. No reboot empties the cache, so this removes what killed builds have left. */
export async function createBuildFolder(): Promise<string> {
  const parent = join(cacheFolder(), 'builds')
  await mkdir(parent, { recursive: true, mode: 0o700 })
  for (const name of await readdir(parent)) {
    const [pid = 0, began = 0] = name.split('-').map(Number)
    // A container that shares the cache has other process ids.
    const isAbandoned = Date.now() - began > 3600 * 1000 && !(await identify(pid))
    if (isAbandoned) await removeStore(join(parent, name)).catch(() => undefined)
  }
  return mkdtemp(join(parent, `${process.pid}-${Date.now()}-`))
}

async function buildImage(context: ImageContext, folder: string, environment: BuildEnvironment): Promise<Image> {
  const builder = await findBuilder(buildersFor(context, environment))
  const [prepared, scratch, into] = [join(folder, 'context'), join(folder, 'scratch'), join(folder, 'image')]
  await mkdir(scratch)
  await prepareContext(context, prepared, environment)
  const warn = (text: string) => environment.emit?.({ type: 'notice', level: 'warning', text })
  const request = { ...context, context: prepared, scratch, into, warn }
  await (builder === buildah && context.bases.length > 0
    ? buildFromBaseImages(request, environment)
    : builder.build(request))
  return readImage(into, context.platform)
}

/** Only buildah runs in our sandbox, and reads base images from folders without changing this machine's own images. */
const buildersFor = ({ bases }: ImageContext, { baseFolder }: BuildEnvironment): readonly Builder[] =>
  (bases.length > 0 && baseFolder) || areBuildsUntrusted() ? buildahOnly : builders

async function buildFromBaseImages(
  request: ImageContext & BuildRequest,
  { baseFolder, layerFolder, registries, emit, signal }: BuildEnvironment,
): Promise<void> {
  const bases = new Map<string, string>()
  for (const base of request.bases) {
    const folder = await baseFolder?.(base)
    if (folder !== undefined) bases.set(base.reference, folder)
  }
  const text = readText(request.dockerfile, { hasComments: true })
  // Users do not edit the bundled images, so their layers are not worth the disk space.
  // buildah loses the SHELL setting between the layers of an OCI image.
  const layerKey = isBundled(request.dockerfile) || /^\s*SHELL\b/im.test(text) ? undefined : request.tag
  const cache = layerFolder === undefined ? undefined : new BuildCache(layerFolder)
  await withProgress(emit, request.name, onStep =>
    buildDockerfile(
      { ...request, file: request.dockerfile, text, bases, cache, layerKey, registries, signal },
      (program, args, options) => runTool(program, args, { ...longTimeout, ...options, ...(signal && { signal }) }),
      onStep,
    ),
  )
}

/** The builds that an image needs on this machine. */
export const buildsFor = (context: ImageContext): readonly ImageContext[] =>
  context.program?.runtime ? [buildContext(context.program.runtime, context.platform), context] : [context]

/** Throws if this machine lacks a tool that is needed to build the uncached images. Changes nothing. */
export async function requireBuildTools(
  contexts: readonly ImageContext[],
  environment: BuildEnvironment = {},
): Promise<void> {
  const builds = contexts.filter(context => !context.saved && !environment.cache?.has(context)).flatMap(buildsFor)
  for (const candidates of new Set(builds.map(context => buildersFor(context, environment))))
    await findBuilder(candidates)
  for (const context of builds) await context.program?.requireTools?.(context, environment.go)
}

/** Returns the first of docker, podman and buildah that works. Throws `no-image-builder` with the reason for each. */
export async function findBuilder(candidates: readonly Builder[] = builders): Promise<Builder> {
  const reasons: string[] = []
  for (const candidate of candidates) {
    const why = await candidate.whyUnavailable()
    if (why === undefined) return candidate
    reasons.push(`${candidate.program}: ${why}`)
  }
  throw new AndamioError({
    code: 'no-image-builder',
    message:
      candidates.length > 1
        ? 'Images cannot be built: neither docker nor podman nor buildah works on this machine.'
        : 'Images cannot be built on base images of the mirror: buildah does not work on this machine.',
    cause: reasons.join('; '),
    next:
      candidates.length > 1
        ? 'Start Docker, or install buildah (apt-get install buildah), which needs no daemon.'
        : 'Install it (apt-get install buildah), or set `source: upstream`: a host of the lab then builds the images.',
  })
}

/**
 * Copies a build context to `into`, and builds its program there: the image can then be `FROM scratch`, and its build
 * needs neither other images nor the network.
 */
async function prepareContext(context: ImageContext, into: string, environment: BuildEnvironment): Promise<void> {
  const { program, platform } = context
  await copyContext(context, into)
  const isReleased = await environment.addReleasedProgram?.(context, into)
  if (!isReleased) await program?.build(context, into, environment.go, environment.emit)
  if (program?.runtime)
    await withBuiltImage(buildContext(program.runtime, platform), image => unpack(image, into), environment)
  // A layer contains file times: the same sources must give the same layer tomorrow.
  for (const entry of await readdir(into, { recursive: true })) await lutimes(join(into, entry), 1, 1)
}

/** Keeps the modes of files and folders. Those of a bundled image are readable by all, whatever the checkout's umask. */
export async function copyContext({ folder, files }: ImageContext, into: string): Promise<void> {
  await mkdir(into, { recursive: true })
  const modes = new Map<string, number>()
  for (const path of withParents(files)) {
    const from = join(folder, path)
    const to = join(into, path)
    const stats = await lstat(from)
    const script = stats.isFile() && readConvertedScript(from)
    if (stats.isDirectory()) await mkdir(to, { recursive: true })
    else if (script) await writeFile(to, script)
    else await cp(from, to, { verbatimSymlinks: true })
    const readable = stats.mode & 0o111 ? 0o755 : 0o644
    if (!stats.isSymbolicLink()) modes.set(to, modeInImage(stats.mode) | (isBundled(folder) ? readable : 0))
  }
  // Last, because a folder may be read-only.
  for (const [path, mode] of modes) await chmod(path, mode)
}

async function unpack({ blobs: [_config, ...layers] }: Image, into: string): Promise<void> {
  for (const layer of layers) if ('file' in layer) await runTool('tar', ['-xpzf', layer.file, '-C', into], longTimeout)
}

/** Input and output of an image builder. */
interface BuildRequest extends Omit<ImageBuild, 'folder'>, Pick<ImageContext, 'noCache'> {
  readonly tag: string
  readonly platform: string
  /** Prepared build context. */
  readonly context: string
  /** Empty folder for temporary files; removed afterwards. */
  readonly scratch: string
  /** Folder to create: an OCI image layout. */
  readonly into: string
  readonly warn?: (text: string) => void
}

interface Builder {
  readonly program: 'docker' | 'podman' | 'buildah'
  /** Why it cannot be used on this machine; undefined if it can. */
  whyUnavailable(): Promise<string | undefined>
  build(request: BuildRequest): Promise<void>
}

const shortTimeout = { timeoutSeconds: 20 }
/** `unshare` ignores TERM. */
const longTimeout = { timeoutSeconds: 1800, graceSeconds: 5 }

const optionsOf = (request: BuildRequest, image: string): readonly string[] => [
  ...['--platform', request.platform, '--tag', image, '--file', request.dockerfile],
  ...buildOptions(request),
  request.context,
]

/** Builds in the daemon's store under a temporary tag, exports the image, and removes the tag. */
const docker: Builder = {
  program: 'docker',
  async whyUnavailable() {
    // The client is often installed without a daemon; only the server's version shows that one runs.
    const result = await tryTool('docker', ['version', '--format', '{{.Server.Version}}'], shortTimeout)
    if (result.code !== 0) return lastLine(result.stderr)
    const major = Number.parseInt(result.stdout, 10)
    return major >= 25 ? undefined : `version ${result.stdout.trim()} cannot save an OCI layout (needs 25 or newer)`
  },
  async build(request) {
    const { name, tag, scratch, into } = request
    const image = `andamio-build/${name}:${tag}`
    const archive = join(scratch, 'image.tar')
    const env = { BUILDX_NO_DEFAULT_ATTESTATIONS: '1' }
    await runTool('docker', ['build', '--quiet', ...optionsOf(request, image)], { ...longTimeout, env })
    await exportImage('docker', ['save', '--output', archive, image], image)
    await mkdir(into)
    await runTool('tar', ['-xf', archive, '-C', into], longTimeout)
  },
}

const podman: Builder = {
  program: 'podman',
  async whyUnavailable() {
    const result = await tryTool('podman', ['info', '--format', '{{.Store.GraphDriverName}}'], shortTimeout)
    return result.code === 0 ? undefined : lastLine(result.stderr)
  },
  async build(request) {
    const { name, tag, into } = request
    const image = `localhost/andamio-build/${name}:${tag}`
    await runTool('podman', ['build', ...optionsOf(request, image)], longTimeout)
    await exportImage('podman', ['save', '--format', 'oci-dir', '--output', into, image], image)
  },
}

/** Needs no daemon, and keeps its store in the scratch folder. */
const buildah: Builder = {
  program: 'buildah',
  async whyUnavailable() {
    const result = await tryTool('buildah', ['version'], shortTimeout)
    return result.code === 0 ? undefined : lastLine(result.stderr)
  },
  async build(request) {
    const { name, tag, context, scratch, into } = request
    const image = `localhost/andamio-build/${name}:${tag}`
    const dockerfile = join(scratch, 'Containerfile')
    const source = { ...request, file: request.dockerfile, text: readText(request.dockerfile, { hasComments: true }) }
    await writeFile(dockerfile, (await adaptDockerfile(source)).text)
    await mkdir(into)
    const env = areBuildsUntrusted() ? withoutLogins(await packageSources()).proxies : {}
    const store = await openStore(request, (program, args, options) =>
      runTool(program, args, { ...longTimeout, ...options }),
    )
    // One layer per instruction, as in docker and podman, so similar images share their first layers. No --quiet: with
    // it, buildah and podman discard the output of RUN, even if it explains the failure.
    const options = ['--layers', '--ignorefile', '/dev/null', ...optionsOf({ ...request, dockerfile }, image)]
    await store.buildah(['bud', ...options], { visiblePaths: [context, dockerfile], env })
    await store.buildah(['push', '--quiet', image, `oci:${into}`], { visiblePaths: [into] })
  },
}

export const builders: readonly Builder[] = [docker, podman, buildah]
const buildahOnly: readonly Builder[] = [buildah]

/** Exports an image, and always removes its tag. If both fail, the first error is thrown. */
async function exportImage(program: string, save: readonly string[], image: string): Promise<void> {
  const remove = ['image', 'rm', image]
  try {
    await runTool(program, save, longTimeout)
  } catch (error) {
    await tryTool(program, remove, shortTimeout)
    throw error
  }
  await runTool(program, remove, shortTimeout)
}

const lastLine = (text: string): string => text.trim().split('\n').at(-1) ?? 'no output'
