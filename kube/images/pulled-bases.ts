// Base images that the mirror lacks: this machine pulls them once, and keeps them in the build cache.
import { constants, readdirSync } from 'node:fs'
import { copyFile, link, mkdir, readdir, rm, stat, utimes, writeFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { cacheFolder } from '../../engine/state/folders.ts'
import { hashOf } from '../../engine/state/hash.ts'
import { peekText } from '../../engine/state/text-file.ts'
import { basicAuthorization } from '../registry/authorization.ts'
import { isInternalRegistry, type PullSettings } from '../registry/inspect.ts'
import { mirrorAdvice } from './base-images.ts'
import type { BuildCache, EntryName } from './build-cache.ts'
import { outputOf, pullFailed, registryOf, retryPull } from './build-failures.ts'
import { writeFileWithParents } from './buildah.ts'
import type { BaseImage } from './dockerfile.ts'
import { PublicImageCache } from './public-cache.ts'
import { areBuildsUntrusted, downloadImage, type RunBuilder } from './store.ts'

export interface PullOptions {
  /** The Dockerfile's path, for errors. */
  readonly file: string
  readonly platform: string
  /** Empty folder for temporary files. */
  readonly scratch: string
  readonly cache?: BuildCache | undefined
  /** Reads `upstream.registries` of the inventory. */
  readonly registries?: (() => Readonly<Record<string, PullSettings>>) | undefined
  readonly signal?: AbortSignal | undefined
  readonly warn?: ((text: string) => void) | undefined
}

/** A tag is pulled again after this time. */
const freshDays = 7

/** Written last. Its time is that of the last attempt to pull. */
const stamp = 'pulled'

/** The user's own base images may have needed a login, so untrusted builds have their own. */
const entryOf = (reference: string, platform: string): EntryName =>
  `base-${hashOf([reference, platform, areBuildsUntrusted() ? 'anonymous' : 'own'])}`

export const hasPulled = (cache: BuildCache, reference: string, platform: string): boolean =>
  cache.has(entryOf(reference, platform), stamp)

/** Creates the folder `into`, for the transport `dir`. Its files must not be changed. Throws as `pullFailed`. */
export async function fetchBase(base: BaseImage, into: string, options: PullOptions, run: RunBuilder): Promise<void> {
  const { cache, signal, warn } = options
  if (!cache) return pull(base, into, options, run)
  await cache.use(entryOf(base.reference, base.platform ?? options.platform), options, async folder => {
    const [kept, stampFile] = [join(folder, 'image'), join(folder, stamp)]
    const pulled = await stat(stampFile).catch(() => undefined)
    const isPinned = base.reference.includes('@')
    if (pulled && (isPinned || Date.now() - pulled.mtimeMs < freshDays * 24 * 3600 * 1000)) return linkFiles(kept, into)
    try {
      await pull(base, into, options, run)
    } catch (error) {
      if (!pulled || signal?.aborted) throw error
      warn?.(`The base image ${base.written} could not be updated, so builds use the earlier one for another week`)
      await utimes(stampFile, new Date(), new Date())
      return linkFiles(kept, into)
    }
    await rm(stampFile, { force: true })
    await linkFiles(into, kept)
    await writeFile(stampFile, `${base.reference}\n`)
  })
}

/** After buildah has refused a base image whose files have the right sizes, the next build pulls it again. */
export async function forgetBase({ reference, platform }: BaseImage, options: PullOptions): Promise<void> {
  const entry = entryOf(reference, platform ?? options.platform)
  await options.cache?.use(entry, options, folder => rm(join(folder, stamp), { force: true }))
}

async function linkFiles(from: string, into: string): Promise<void> {
  await rm(into, { recursive: true, force: true })
  await mkdir(into, { recursive: true })
  for (const name of await readdir(from))
    await link(join(from, name), join(into, name)).catch(() => copyFile(join(from, name), join(into, name)))
}

/** If the inventory's mirror or login fails, this machine asks the registry itself, with its own settings. */
async function pull(base: BaseImage, into: string, options: PullOptions, run: RunBuilder): Promise<void> {
  const { reference, platform = options.platform } = base
  const { file, scratch, signal, warn } = options
  const download = (source: readonly string[]) =>
    retryPull(() => downloadImage(['--platform', platform, ...source], into, scratch, run))
  const settings = options.registries?.()[registryOf(reference)]
  const access = join(scratch, 'access')
  await mkdir(into, { recursive: true })
  const mayShare = options.cache && (settings?.mirror || !hasBuildahMirror())
  if (mayShare && (await copyPublicBase({ reference, platform }, settings ?? {}, into, signal))) return
  try {
    if (settings) return await download(await writeAccess(reference, settings, access))
  } catch (error) {
    signal?.throwIfAborted()
    const server = settings?.mirror ?? `${registryOf(reference)}, with the inventory's settings,`
    warn?.(`${server} did not serve ${base.written}: ${outputOf(error).at(-1) ?? error}`)
  } finally {
    await rm(access, { recursive: true, force: true })
  }
  await download([reference]).catch(error => {
    const alternative = mirrorAdvice(reference)
    throw pullFailed({ base, dockerfile: file, platform, machine: 'this machine', alternative }, outputOf(error))
  })
}

/**
 * Writes a public image of this machine's cache into the folder `into`, for the transport `dir`, after a pull if needed.
 * Returns false if buildah must pull it: it has the user's logins, and its errors name the cause.
 */
export async function copyPublicBase(
  { reference: name, platform }: { readonly reference: string; readonly platform: string },
  settings: PullSettings,
  into: string,
  signal: AbortSignal = new AbortController().signal,
): Promise<boolean> {
  if (areBuildsUntrusted() || isInternalRegistry(registryOf(name))) return false
  const cache = new PublicImageCache(cacheFolder(), signal)
  const image = await cache.fetch(name, platform, settings).catch(() => undefined)
  signal.throwIfAborted()
  const manifest = image?.manifests.at(-1)
  if (!image || !manifest) return false
  await writeFileWithParents(join(into, 'version'), 'Directory Transport Version: 1.1\n')
  // A hard link would show the cache's next use of the file as a change of the build cache.
  for (const blob of [manifest, ...image.blobs]) {
    const file = blob === manifest ? 'manifest.json' : blob.digest.replace('sha256:', '')
    await copyFile(cache.fileOf(blob), join(into, file), constants.COPYFILE_FICLONE)
  }
  return true
}

/** Whether containers-registries.conf(5) sends this machine's pulls elsewhere. */
export function hasBuildahMirror(): boolean {
  const folders = ['/etc/containers', join(homedir(), '.config/containers')]
  return folders.some(folder => {
    try {
      return readdirSync(folder, { recursive: true, encoding: 'utf8' })
        .filter(file => /^registries\.conf(\.d\/.+\.conf)?$/.test(file))
        .some(file => /^\s*location\s*=/m.test(peekText(join(folder, file))))
    } catch {
      return false
    }
  })
}

/** Writes the login and the CA into `folder`, and returns the arguments of `buildah pull`. */
async function writeAccess(
  reference: string,
  { mirror, login, ca }: PullSettings,
  folder: string,
): Promise<readonly string[]> {
  const registry = registryOf(reference)
  const { host, pathname, protocol } = new URL(mirror ?? `https://${registry}`)
  const [authFile, certificates] = [join(folder, 'auth.json'), join(folder, 'certs')]
  const auth = login && !areBuildsUntrusted() && basicAuthorization(login).replace('Basic ', '')
  await mkdir(folder, { mode: 0o700 })
  if (auth) await writeFile(authFile, JSON.stringify({ auths: { [host]: { auth } } }), { mode: 0o600 })
  if (ca) await writeFileWithParents(join(certificates, 'ca.crt'), ca)
  return [
    ...(auth ? [`--authfile=${authFile}`] : []),
    ...(ca ? [`--cert-dir=${certificates}`] : []),
    ...(protocol === 'http:' ? ['--tls-verify=false'] : []),
    host + pathname.replace(/^\/v2(?=\/|$)|\/$/g, '') + reference.slice(registry.length),
  ]
}
