// buildah on this machine: its store, and the sandbox that it runs in.
import { mkdir, rm, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { AndamioError } from '../../engine/errors.ts'
import { isRoot } from '../../engine/process/identity.ts'
import { runProgram } from '../../engine/process/run.ts'
import { isBuildahOutput, unshareCommand } from './buildah.ts'

interface RunOptions {
  readonly cwd?: string
  /** Called with each line of the output. */
  readonly onLine?: (line: string) => void
  readonly env?: Readonly<Record<string, string>>
}

/** Runs a program to completion, and throws if it fails. */
export type RunBuilder = (program: string, args: readonly string[], options: RunOptions) => Promise<string>

export interface StoreOptions {
  /** Empty folder for temporary files. */
  readonly scratch: string
  /** A store that keeps layers between builds, and the tag of this build. */
  readonly layerCache?: { readonly folder: string; readonly tag: string } | undefined
  readonly warn?: ((text: string) => void) | undefined
}

export interface Store {
  /** The requested layer cache, if this store uses it. */
  readonly layerCache: StoreOptions['layerCache']
  readonly buildah: Buildah
}

/** `visiblePaths` are the only paths that a confined command sees. They must be copies, because it can change them. */
type Buildah = (
  args: readonly string[],
  options?: RunOptions & { readonly visiblePaths?: readonly string[] },
) => Promise<string>

/** Whether the Dockerfiles of this run are someone else's, such as a student's submission. */
export const areBuildsUntrusted = (): boolean => !['', '0'].includes(process.env.ANDAMIO_UNTRUSTED_BUILDS ?? '')

const sandbox = fileURLToPath(new URL('./sandbox.sh', import.meta.url))

/** The first two are modes of sandbox.sh. `unshared` uses root's namespaces only to clean up after a kill. */
type Mode = 'confined' | 'isolated' | 'unshared' | 'none'

/**
 * Returns the best store that works on this machine. The driver `overlay` needs a suitable file system; `vfs` copies the
 * whole image for each container. Throws `no-image-builder` if an untrusted build cannot be confined.
 */
export async function openStore({ scratch, layerCache, warn }: StoreOptions, run: RunBuilder): Promise<Store> {
  await createRuntimeFolder(scratch)
  let cause = ''
  async function tryStore(...choice: Choice): Promise<Store | undefined> {
    const store = createStore(scratch, run, ...choice)
    try {
      await store.buildah(['containers'])
      return store
    } catch (error) {
      if (!(error instanceof AndamioError)) throw error
      cause = error.failure.stderr?.[0] ?? error.message
      await removeStore(join(scratch, 'store'))
      return undefined
    }
  }

  const tryDrivers = async (mode: Mode) => (await tryStore(mode, 'overlay', layerCache)) ?? tryStore(mode, 'vfs')
  const confined = await tryDrivers(areBuildsUntrusted() ? 'isolated' : 'confined')
  if (confined && layerCache && !confined.layerCache)
    warn?.(`No layers are kept for the next build, because overlayfs does not work in the cache folder (${cause})`)
  if (confined) return confined
  if (areBuildsUntrusted())
    throw new AndamioError({
      code: 'no-image-builder',
      message: 'Builds cannot be confined on this machine',
      cause,
      next: sandboxAdvice,
    })
  warn?.(`Builds are not confined, so a Dockerfile's RUN can reach your files (${cause}). ${sandboxAdvice}`)
  return (isRoot() && (await tryDrivers('unshared'))) || createStore(scratch, run, 'none', 'vfs')
}

async function createRuntimeFolder(scratch: string): Promise<void> {
  // buildah refuses to start without netavark, which Debian only recommends, though a build in a chroot never runs it.
  if (await mkdir(join(scratch, 'run'), { recursive: true }))
    await symlink('/bin/false', join(scratch, 'run', 'netavark'))
}

/**
 * Writes the image that `buildah pull` gets with these arguments into a folder, for the transport `dir`. Not confined,
 * because it needs the user's logins.
 */
export async function downloadImage(
  source: readonly string[],
  into: string,
  scratch: string,
  run: RunBuilder,
): Promise<void> {
  const folder = join(scratch, 'download')
  await createRuntimeFolder(folder)
  try {
    const overlay = createStore(folder, run, isRoot() ? 'unshared' : 'none', 'overlay')
    const { buildah } = await overlay.buildah(['containers']).then(
      () => overlay,
      () => createStore(folder, run, 'none', 'vfs'),
    )
    const id = await buildah(['pull', '--quiet', ...source])
    await buildah(['push', '--quiet', '--disable-compression=false', id.trim(), `dir:${into}`])
  } finally {
    await removeStore(folder)
  }
}

type Choice = [mode: Mode, driver: 'overlay' | 'vfs', cache?: Store['layerCache']]

function createStore(scratch: string, run: RunBuilder, ...[mode, driver, cache]: Choice): Store {
  // With and without the sandbox, a store's files have different owners.
  const folder = cache ? join(cache.folder, mode) : join(scratch, 'store')
  const [data, runtime] = [join(folder, 'buildah'), join(scratch, 'run')]
  const store = ['--root', join(data, driver), '--runroot', join(runtime, 'buildah'), '--storage-driver', driver]
  return {
    layerCache: cache && { folder, tag: cache.tag },
    buildah(args, { visiblePaths = [], ...options } = {}) {
      const prefix = enterSandbox(mode, data, [runtime, ...visiblePaths])
      const [program = '', ...rest] = [...prefix, 'buildah', ...store, ...args]
      const env = { ...options.env, BUILDAH_ISOLATION: 'chroot', CONTAINERS_HELPER_BINARY_DIR: runtime }
      return run(program, rest, { ...options, env }).catch(error => Promise.reject(toBuildahError(error, args)))
    },
  }
}

/** Rewrites a failure to show the buildah command instead of its sandbox wrappers. */
function toBuildahError(error: unknown, args: readonly string[]): unknown {
  if (!(error instanceof AndamioError) || error.failure.code !== 'image-build-failed') return error
  return new AndamioError({
    code: 'image-build-failed',
    message: `buildah ${args[0]} failed`,
    place: `buildah ${args.join(' ')}`,
    stderr: error.failure.stderr?.filter(isBuildahOutput) ?? [],
    next: 'Fix the error above and run the command again.',
  })
}

function enterSandbox(mode: Mode, store: string, visiblePaths: readonly string[]): readonly string[] {
  if (mode === 'none') return []
  return mode === 'unshared' ? unshareCommand : sandboxCommand(mode, store, visiblePaths)
}

/** The words before a command that is to run in sandbox.sh. */
export const sandboxCommand = (
  mode: 'confined' | 'isolated' | 'disposable',
  store: string,
  lent: readonly string[],
): readonly string[] => [
  ...(isRoot() ? unshareCommand : ['rootlesskit', '--pidns']),
  ...['bash', sandbox, mode, store, ...lent, '--'],
]

export const sandboxAdvice =
  'Install rootlesskit, uidmap, slirp4netns and pivot_root (in util-linux-extra), and permit user namespaces: docs/guides/local.md.'

/**
 * Removes a folder with a store of buildah, or with a copy of a build context. Without root, some files of a store belong
 * to the user's subordinate ids, and a context may have read-only folders.
 */
export async function removeStore(folder: string): Promise<void> {
  const remove = () => rm(folder, { recursive: true, force: true })
  await remove()
    .catch(() => runProgram('buildah', ['unshare', 'rm', '-rf', '--', folder]).then(remove))
    .catch(() => runProgram('chmod', ['-R', 'u+rwX', folder]).then(remove))
}
