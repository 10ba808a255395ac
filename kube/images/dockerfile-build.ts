import { existsSync } from 'node:fs'
import { cp, readdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { sha256 } from '../../engine/resources/content.ts'
import { findMirrorBaseImage, mirrorAdvice } from './base-images.ts'
import { outputOf, pullFailed, retryPull } from './build-failures.ts'
import { adaptDockerfile, type BuildStep, buildOptions, followBuild, writeFileWithParents } from './buildah.ts'
import { assertNoSecrets, finalizeLayout, readBaseLayers, stubBaseLayers } from './built-layout.ts'
import { type BaseImage, baseImages, readDockerfile } from './dockerfile.ts'
import { type PackageSources, packageSources, sourcesFolder, withoutLogins } from './package-sources.ts'
import { areBuildsUntrusted, openStore, type RunBuilder, removeStore, type Store, type StoreOptions } from './store.ts'

/** A build of a Dockerfile with base images. */
export interface DockerfileBuildOptions extends StoreOptions {
  /** The Dockerfile's path, for errors. */
  readonly file: string
  readonly text: string
  /** Prepared build context. */
  readonly context: string
  readonly platform: string
  /** Folder to create: an OCI image layout. */
  readonly into: string
  /** Values for `ARG`. */
  readonly args?: Readonly<Record<string, string>> | undefined
  readonly target?: string | undefined
  /** Folders of base images (OCI image layouts) by their fully qualified names. The others are pulled. */
  readonly bases?: ReadonlyMap<string, string>
}

/**
 * Builds an image with buildah, which needs no daemon. `RUN` is confined (store.ts), and uses the package sources of
 * this machine (package-sources.ts). Throws `image-build-failed` with the line of the instruction that failed.
 */
export async function buildDockerfile(
  request: DockerfileBuildOptions,
  run: RunBuilder,
  onStep: (step: BuildStep) => void = () => undefined,
): Promise<void> {
  const { file, scratch, into, bases = new Map() } = request
  const sources = areBuildsUntrusted() ? withoutLogins(await packageSources()) : await packageSources()
  const settings = join(scratch, 'settings')
  try {
    for (const [name, content] of Object.entries(sources.files))
      await writeFileWithParents(join(settings, name), content)
    const store = await openStore(request, run)
    const images = baseImages(readDockerfile(request.text, file), file, request.platform, request.args, request.target)
    await importBases(store, images, request)
    await build(store, request, { images, sources }, onStep)
    const shared = await readBaseLayers(bases)
    await stubBaseLayers(into, shared)
    await store.buildah(['push', '--quiet', nameInStore(request), `oci:${into}`], { visiblePaths: [into] })
    await finalizeLayout(into, [...Object.keys(sources.variables), ...Object.keys(request.args ?? {})], shared)
    await assertNoSecrets(into, sources.secrets, file, shared)
  } finally {
    for (const name of ['settings', 'store', 'run', 'base']) await removeStore(join(scratch, name))
  }
}

const nameInStore = ({ layerCache }: DockerfileBuildOptions): string =>
  `localhost/andamio-build/image:${layerCache?.tag ?? 'latest'}`

/**
 * Imports the base images into buildah's store, under fully qualified names. The build then never pulls: it would
 * resolve a short name differently from Docker. A persistent store imports each image once, as Docker's does.
 */
async function importBases(store: Store, images: readonly BaseImage[], request: DockerfileBuildOptions): Promise<void> {
  for (const [reference, base] of new Map(images.map(image => [image.reference, image]))) {
    const origin = `${request.platform} ${request.bases?.get(reference) ?? reference}`
    const record = store.layerCache && join(store.layerCache.folder, baseRecords, sha256(reference))
    if (record && (await readFile(record, 'utf8').catch(() => '')) === origin) continue
    if (record) await rm(record, { force: true })
    await importBase(store, base, request)
    if (record) await writeFileWithParents(record, origin)
  }
}

/** A copy of an image has another digest, so one that is pinned by its digest needs another name in the store. */
const isPinned = ({ reference }: BaseImage): boolean => reference.includes('@')
const aliasOf = ({ reference }: BaseImage): string => `localhost/andamio-base:${reference.slice(-64)}`

/** Folder in a store that says where its base images came from. */
const baseRecords = 'andamio-bases'

/** Whether one of the stores in this folder has pulled a base image before. */
export async function hasPulled(layerFolder: string, reference: string): Promise<boolean> {
  const stores = await readdir(layerFolder).catch(() => [])
  return stores.some(store => existsSync(join(layerFolder, store, baseRecords, sha256(reference))))
}

async function importBase(
  { buildah, download }: Store,
  base: BaseImage,
  { bases, scratch, platform, file }: DockerfileBuildOptions,
): Promise<void> {
  const { reference } = base
  const folder = bases?.get(reference)
  const copy = join(scratch, 'base')
  if (folder !== undefined) await cp(folder, copy, { recursive: true })
  else
    await retryPull(() => download(reference, platform, copy)).catch(error => {
      const alternative = mirrorAdvice(reference)
      throw pullFailed({ base, dockerfile: file, platform, machine: 'this machine', alternative }, outputOf(error))
    })
  // buildah makes a name from the path, and refuses a path with capitals or `/.`.
  const id = await buildah(['pull', '--quiet', folder ? 'oci:base' : 'dir:base'], {
    cwd: scratch,
    visiblePaths: [copy],
  })
  await buildah(['tag', id.trim(), isPinned(base) ? aliasOf(base) : reference])
  await rm(copy, { recursive: true, force: true })
}

async function build(
  store: Store,
  request: DockerfileBuildOptions,
  { images, sources }: { readonly images: readonly BaseImage[]; readonly sources: PackageSources },
  onStep: (step: BuildStep) => void,
): Promise<void> {
  const { file, context, platform, scratch, args, target } = request
  const cacheKey = store.layerCache?.tag
  const aliases = images.filter(isPinned).map(image => ({ ...image, alias: aliasOf(image) }))
  const { text, stages } = await adaptDockerfile({ ...request, cacheKey, aliases }, Object.keys(sources.variables))
  const dockerfile = join(scratch, 'Dockerfile')
  await writeFileWithParents(dockerfile, text)
  const settings = join(scratch, 'settings')
  const mounts = [`${settings}:${sourcesFolder}:ro`, ...(await aptMount(sources, images, settings))]
  const options = [
    // Without a cache, one layer for all instructions is quicker.
    ...[
      `--layers=${cacheKey !== undefined}`,
      '--pull=never',
      '--platform',
      platform,
      '--tag',
      nameInStore(request),
      '--file',
      dockerfile,
    ],
    ...['--ignorefile', '/dev/null'],
    ...buildOptions({ target, args: { ...sources.variables, ...args } }),
    // For `COPY --from`. buildah compares these names before it replaces the variables of a `FROM`.
    ...aliases.flatMap(({ written, alias }) => ['--build-context', `${written}=container-image://${alias}`]),
    ...mounts.flatMap(mount => ['--volume', mount]),
  ]
  const log = followBuild(file, stages, onStep)
  const onLine = (line: string) => log.onLine(maskSecrets(line, sources))
  const visiblePaths = [context, dockerfile, settings]
  await store.buildah(['bud', ...options, context], { visiblePaths, env: sources.proxies, onLine }).catch(() => {
    throw log.failure('the build uses the package sources of this machine, so check that the command works here.')
  })
}

/** Replaces the apt sources of the official images by those of this machine, if the build has one release of Debian. */
async function aptMount(
  { aptSources }: PackageSources,
  images: readonly BaseImage[],
  settings: string,
): Promise<readonly string[]> {
  const releases = images.map(({ reference }) => findMirrorBaseImage(reference)?.release)
  const [release, ...others] = [...new Set(releases)]
  const text = release && others.length === 0 ? aptSources(release) : undefined
  if (text === undefined) return []
  await writeFileWithParents(join(settings, 'debian.sources'), text)
  return [`${join(settings, 'debian.sources')}:/etc/apt/sources.list.d/debian.sources:ro`]
}

const maskSecrets = (line: string, { secrets }: PackageSources): string =>
  secrets.reduce((text, secret) => text.replaceAll(secret, '***'), line)
