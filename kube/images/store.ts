// buildah on this machine: its store, and the sandbox that it runs in.
import { mkdir, rm, symlink } from 'node:fs/promises'
import { basename, join } from 'node:path'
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
  /** Pulls an image into a new folder, for the transport `dir`. Not confined, because it needs the user's logins. */
  download(reference: string, platform: string, into: string): Promise<void>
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
  // buildah refuses to start without netavark, which Debian only recommends, though a build in a chroot never runs it.
  await mkdir(join(scratch, 'run'))
  await symlink('/bin/false', join(scratch, 'run', 'netavark'))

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

  // An ordinary user could not delete a persistent store with `rm -r`, and an untrusted build could change it.
  const cache = isRoot() && !areBuildsUntrusted() ? layerCache : undefined
  const tryDrivers = async (mode: Mode) => (await tryStore(mode, 'overlay', cache)) ?? tryStore(mode, 'vfs')
  const confined = await tryDrivers(areBuildsUntrusted() ? 'isolated' : 'confined')
  if (confined) return confined
  const next = 'Install rootlesskit, uidmap and slirp4netns, and permit user namespaces: docs/guides/local.md.'
  if (areBuildsUntrusted())
    throw new AndamioError({
      code: 'no-image-builder',
      message: 'Builds cannot be confined on this machine',
      cause,
      next,
    })
  warn?.(`Builds are not confined, so a Dockerfile's RUN can reach your files (${cause}). ${next}`)
  return (isRoot() && (await tryDrivers('unshared'))) || createStore(scratch, run, 'none', 'vfs')
}

type Choice = [mode: Mode, driver: 'overlay' | 'vfs', cache?: Store['layerCache']]

function createStore(scratch: string, run: RunBuilder, ...[mode, driver, cache]: Choice): Store {
  // With and without the sandbox, a store's files have different owners.
  const folder = cache ? `${cache.folder}-${mode}` : join(scratch, 'store')
  const runtime = join(scratch, 'run')
  const runIn =
    (mode: Mode, data: string): Buildah =>
    (args, { visiblePaths = [], ...options } = {}) => {
      const store = [
        '--root',
        join(data, driver),
        '--runroot',
        join(runtime, basename(data)),
        '--storage-driver',
        driver,
      ]
      const [program = '', ...rest] = [
        ...enterSandbox(mode, data, [runtime, ...visiblePaths]),
        'buildah',
        ...store,
        ...args,
      ]
      const env = { ...options.env, BUILDAH_ISOLATION: 'chroot', CONTAINERS_HELPER_BINARY_DIR: runtime }
      return run(program, rest, { ...options, env }).catch(error => Promise.reject(toBuildahError(error, args)))
    }
  return {
    layerCache: cache && { folder, tag: cache.tag },
    buildah: runIn(mode, join(folder, 'buildah')),
    async download(reference, platform, into) {
      const buildah = runIn(isRoot() && mode !== 'none' ? 'unshared' : 'none', join(scratch, 'store', 'downloads'))
      const id = await buildah(['pull', '--quiet', '--platform', platform, reference])
      await buildah(['push', '--quiet', '--disable-compression', id.trim(), `dir:${into}`])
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
    next: 'Fix the error above and run up again.',
  })
}

function enterSandbox(mode: Mode, store: string, visiblePaths: readonly string[]): readonly string[] {
  if (mode === 'none') return []
  if (mode === 'unshared') return unshareCommand
  return [
    ...(isRoot() ? unshareCommand : ['rootlesskit', '--pidns']),
    'bash',
    sandbox,
    mode,
    store,
    ...visiblePaths,
    '--',
  ]
}

/** Removes a folder with a store of buildah. Without root, some of its files belong to the user's subordinate ids. */
export async function removeStore(folder: string): Promise<void> {
  const remove = () => rm(folder, { recursive: true, force: true })
  await remove().catch(() => runProgram('buildah', ['unshare', 'rm', '-rf', '--', folder]).then(remove))
}
