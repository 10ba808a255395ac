import { existsSync } from 'node:fs'
import { readdir, readFile, rm, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { runProgram } from '../../engine/process/run.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { madeImage, mirrorAdvice } from './base-images.ts'
import { outputOf, pullFailed, retryPull } from './build-failures.ts'
import { adaptDockerfile, type BuildStep, buildOptions, followBuild, inNamespaces, put } from './buildah.ts'
import { finish, layersOf, leaveOut, refuseSecrets } from './built-layout.ts'
import { type BaseImage, baseImages, readDockerfile } from './dockerfile.ts'
import { type PackageSources, packageSources, sourcesFolder } from './package-sources.ts'

/** A build of a Dockerfile with base images. */
export interface DockerfileOrder {
  /** The Dockerfile's path, for errors. */
  readonly file: string
  readonly text: string
  /** Prepared build context. */
  readonly context: string
  readonly platform: string
  /** Empty folder for temporary files. */
  readonly scratch: string
  /** Folder to create: an OCI image layout. */
  readonly into: string
  /** Values for `ARG`. */
  readonly args?: Readonly<Record<string, string>> | undefined
  readonly target?: string | undefined
  /** Folders of base images (OCI image layouts) by their complete names. The others are pulled. */
  readonly bases?: ReadonlyMap<string, string>
  /** A store that keeps layers between builds, and the tag of this build. Used if the driver `overlay` works there. */
  readonly layerCache?: { readonly folder: string; readonly tag: string } | undefined
}

/** Runs a program to its end, and throws if it fails. `onLine` is called with each line of its output. */
export type RunBuilder = (
  program: string,
  args: readonly string[],
  options: {
    readonly env: Readonly<Record<string, string>>
    readonly cwd?: string
    readonly onLine?: (line: string) => void
  },
) => Promise<string>

/**
 * Builds an image with buildah, which needs neither a daemon nor its own network here. `RUN` uses the package sources of
 * this machine (package-sources.ts). Throws `image-build-failed` with the line of the instruction that failed.
 */
export async function buildDockerfile(
  order: DockerfileOrder,
  run: RunBuilder,
  onStep: (step: BuildStep) => void = () => undefined,
): Promise<void> {
  const { file, scratch, into, bases = new Map() } = order
  const sources = await packageSources()
  const settings = join(scratch, 'settings')
  try {
    for (const [name, content] of Object.entries(sources.files)) await put(join(settings, name), content)
    const { buildah, cacheKey } = await openStore(order, run)
    const images = baseImages(readDockerfile(order.text, file), file, order.platform, order.args, order.target)
    await takeBases(buildah, images, order, cacheKey === undefined ? undefined : order.layerCache?.folder)
    await build(buildah, order, { images, sources, cacheKey }, onStep)
    const shared = await layersOf(bases)
    await leaveOut(into, shared)
    await buildah(['push', '--quiet', nameInStore(order), `oci:${into}`])
    await finish(into, [...Object.keys(sources.variables), ...Object.keys(order.args ?? {})], shared)
    await refuseSecrets(into, sources.secrets, file, shared)
  } finally {
    await rm(settings, { recursive: true, force: true })
    await removeStore(join(scratch, 'store'))
  }
}

/** Removes a folder with a store of buildah. Without root, some of its files belong to the user's subordinate ids. */
export async function removeStore(folder: string): Promise<void> {
  const remove = () => rm(folder, { recursive: true, force: true })
  await remove().catch(() => runProgram('buildah', ['unshare', 'rm', '-rf', '--', folder]).then(remove))
}

const nameInStore = ({ layerCache }: DockerfileOrder): string =>
  `localhost/andamio-build/image:${layerCache?.tag ?? 'latest'}`

/**
 * Brings the base images into buildah's store, under their complete names. The build then never pulls: it would complete
 * a short name in another way than Docker does. A `lastingStore` gets each of them once, as Docker's does.
 */
async function takeBases(
  buildah: Buildah,
  images: readonly BaseImage[],
  order: DockerfileOrder,
  lastingStore: string | undefined,
): Promise<void> {
  for (const [reference, base] of new Map(images.map(image => [image.reference, image]))) {
    const origin = `${order.platform} ${order.bases?.get(reference) ?? reference}`
    const record = lastingStore && join(lastingStore, baseRecords, sha256(reference))
    if (record && (await readFile(record, 'utf8').catch(() => '')) === origin) continue
    if (record) await rm(record, { force: true })
    await takeBase(buildah, base, order)
    if (record) await put(record, origin)
  }
}

/** Folder in a store that says where its base images came from. */
const baseRecords = 'andamio-bases'

/** Whether one of the stores in this folder has pulled a base image before. */
export async function hasPulled(layerFolder: string, reference: string): Promise<boolean> {
  const stores = await readdir(layerFolder).catch(() => [])
  return stores.some(store => existsSync(join(layerFolder, store, baseRecords, sha256(reference))))
}

async function takeBase(
  buildah: Buildah,
  base: BaseImage,
  { bases, scratch, platform, file }: DockerfileOrder,
): Promise<void> {
  const { reference } = base
  const folder = bases?.get(reference)
  if (folder === undefined) {
    await retryPull(() => buildah(['pull', '--quiet', '--platform', platform, reference])).catch(error => {
      const alternative = mirrorAdvice(reference)
      throw pullFailed({ base, dockerfile: file, platform, machine: 'this machine', alternative }, outputOf(error))
    })
    return
  }
  // buildah makes a name from the path, and refuses a path with capitals or `/.`.
  await rm(join(scratch, 'base'), { force: true })
  await symlink(folder, join(scratch, 'base'))
  const id = await buildah(['pull', '--quiet', 'oci:base'], { cwd: scratch })
  await buildah(['tag', id.trim(), reference])
}

async function build(
  buildah: Buildah,
  order: DockerfileOrder,
  parts: {
    readonly images: readonly BaseImage[]
    readonly sources: PackageSources
    readonly cacheKey: string | undefined
  },
  onStep: (step: BuildStep) => void,
): Promise<void> {
  const { file, context, platform, scratch, args, target } = order
  const { images, sources, cacheKey } = parts
  const { text, stages } = await adaptDockerfile({ ...order, cacheKey }, Object.keys(sources.variables))
  const dockerfile = join(scratch, 'Dockerfile')
  await put(dockerfile, text)
  const mounts = [`${join(scratch, 'settings')}:${sourcesFolder}:ro`, ...(await aptMount(sources, images, scratch))]
  const options = [
    // Without a cache, one layer for all instructions is quicker.
    ...[
      `--layers=${cacheKey !== undefined}`,
      '--pull=never',
      '--platform',
      platform,
      '--tag',
      nameInStore(order),
      '--file',
      dockerfile,
    ],
    ...['--ignorefile', '/dev/null'],
    ...buildOptions({ target, args: { ...sources.variables, ...args } }),
    ...mounts.flatMap(mount => ['--volume', mount]),
  ]
  const log = followBuild(file, stages, onStep)
  await buildah(['bud', ...options, context], { onLine: line => log.onLine(hidden(line, sources)) }).catch(() => {
    throw log.failure('it uses the same sources as this machine, so check that the same command loads them here.')
  })
}

type Buildah = (args: readonly string[], options?: Omit<Parameters<RunBuilder>[2], 'env'>) => Promise<string>

/** The driver `overlay` needs root. `vfs` copies the whole image for each container, and works everywhere. */
async function openStore(
  { scratch, layerCache }: DockerfileOrder,
  run: RunBuilder,
): Promise<{ readonly buildah: Buildah; readonly cacheKey?: string | undefined }> {
  const isRoot = process.getuid?.() === 0
  const temporary = join(scratch, 'store')
  const withStore =
    (driver: string, root: string): Buildah =>
    (args, options) => {
      const store = ['--root', root, '--runroot', join(scratch, 'run'), '--storage-driver', driver]
      const [program = '', ...rest] = [...(isRoot ? inNamespaces : []), 'buildah', ...store, ...args]
      return run(program, rest, { ...options, env: { BUILDAH_ISOLATION: 'chroot' } })
    }
  const overlay = withStore('overlay', layerCache?.folder ?? temporary)
  const hasWorked = layerCache !== undefined && existsSync(join(layerCache.folder, baseRecords))
  const works = isRoot && (hasWorked || (await overlay(['containers']).catch(() => undefined)) !== undefined)
  if (works) return { buildah: overlay, cacheKey: layerCache?.tag }
  await rm(temporary, { recursive: true, force: true })
  return { buildah: withStore('vfs', temporary) }
}

/** Replaces the archives of the official images by those of this machine, if the build has one release of Debian. */
async function aptMount(
  { aptSources }: PackageSources,
  images: readonly BaseImage[],
  scratch: string,
): Promise<readonly string[]> {
  const made = images.map(({ reference }) => madeImage(reference)?.release)
  const [release, ...others] = [...new Set(made)]
  const text = release && others.length === 0 ? aptSources(release) : undefined
  if (text === undefined) return []
  await put(join(scratch, 'debian.sources'), text)
  return [`${join(scratch, 'debian.sources')}:/etc/apt/sources.list.d/debian.sources:ro`]
}

const hidden = (line: string, { secrets }: PackageSources): string =>
  secrets.reduce((text, secret) => text.replaceAll(secret, '***'), line)
