import { mkdir, readdir, rm, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { AndamioError } from '../engine/errors.ts'
import { debianSite, defaultDebianArchives } from './debian.ts'
import { withDebianKeyring } from './debian-keys.ts'
import type { StepWork } from './step.ts'

type ArchiveContext = Pick<StepWork, 'scratch' | 'run' | 'progress' | 'signal'>

/** A suite of the Debian archive, whose packages are fetched without being installed. */
export interface DebianSuite {
  /** `bookworm`, `sid`. */
  readonly name: string
  /** Names of packages that match a regular expression. */
  search(pattern: string): Promise<readonly string[]>
  /**
   * Downloads packages and returns the paths of the .deb files; `withDependencies` adds all that an empty system needs.
   */
  fetch(packages: readonly string[], options?: { readonly withDependencies?: boolean }): Promise<readonly string[]>
}

/**
 * Reads the package list of a suite: from the site that this machine uses, or from Debian's own if that does not have
 * it. apt checks the archive's signature. It uses its own lists and package database, so that this machine's do not
 * change.
 */
export async function openSuite(work: ArchiveContext, name: string, sites?: readonly string[]): Promise<DebianSuite> {
  const [site = defaultDebianArchives, ...others] = sites ?? [
    ...new Set([await debianSite(work.run), defaultDebianArchives]),
  ]
  const folder = join(work.scratch, `apt-${name}`)
  const archives = join(folder, 'archives')
  for (const needed of ['lists/partial', 'archives/partial']) await mkdir(join(folder, needed), { recursive: true })
  const sources = join(folder, 'sources.list')
  await writeFile(join(folder, 'status'), '')
  const settings = {
    'Dir::Etc::SourceList': sources,
    'Dir::Etc::SourceParts': '/dev/null',
    'Dir::State::Lists': join(folder, 'lists'),
    'Dir::State::status': join(folder, 'status'),
    'Dir::Cache': folder,
    // apt's own user may not enter a cache folder that only root can read.
    'APT::Sandbox::User': 'root',
    'APT::Install-Recommends': 'false',
    // Skip the AppStream metadata, which is half of the download.
    'Acquire::IndexTargets::deb::DEP-11::DefaultEnabled': 'false',
    'Acquire::Languages': 'none',
    'Acquire::Retries': '3',
  }
  const options = Object.entries(settings).flatMap(([name, value]) => ['-o', `${name}=${value}`])
  const apt = (program: string, args: readonly string[]) => work.run(program, [...options, ...args], { cwd: archives })
  work.progress(`reading the package list of Debian ${name}`)
  try {
    await withDebianKeyring(async keyring => {
      await writeFile(sources, `deb [signed-by=${keyring}] ${site} ${name} main\n`)
      await apt('apt-get', ['update', '--error-on=any'])
    })
  } catch (error) {
    work.signal.throwIfAborted()
    if (others.length === 0) throw error
    return openSuite(work, name, others)
  }
  return {
    name,
    async search(pattern) {
      const lines = (await apt('apt-cache', ['search', '--names-only', pattern])).split('\n')
      return lines.flatMap(line => line.split(' ')[0] || [])
    },
    async fetch(packages, { withDependencies = false } = {}) {
      await rm(archives, { recursive: true, force: true })
      await mkdir(join(archives, 'partial'), { recursive: true })
      work.progress(`fetching ${packages.join(', ')}`)
      await apt('apt-get', [
        ...(withDependencies ? ['install', '--yes', '--download-only'] : ['download']),
        ...packages,
      ])
      return (await readdir(archives)).filter(name => name.endsWith('.deb')).map(name => join(archives, name))
    },
  }
}

/** One version of a package. */
export interface PinnedPackage {
  /** Relative to the archive's root. */
  readonly path: string
  readonly sha256: string
  /** Its name at snapshot.debian.org, which keeps every file that the archive has ever had. */
  readonly sha1: string
}

/** Archives drop a version once it is superseded; the snapshot service is slower, so it comes last. */
export const urlsOf = (
  { path, sha1 }: PinnedPackage,
  site: string,
  snapshot = 'https://snapshot.debian.org',
): readonly string[] => [`${site}/${path}`, `${snapshot}/file/${sha1}`]

/**
 * Downloads the package from the first URL that has it with the right checksum, and returns the file's path. apt does
 * that, with this machine's proxy settings. Throws `mirror-step-failed` with the reason for each URL.
 */
export async function fetchPinned(
  work: ArchiveContext,
  pinned: PinnedPackage,
  urls?: readonly string[],
): Promise<string> {
  const file = join(work.scratch, basename(pinned.path))
  const reasons: string[] = []
  for (const url of urls ?? urlsOf(pinned, await debianSite(work.run))) {
    const { host } = new URL(url)
    work.progress(`fetching ${basename(file)} from ${host}`)
    const options = ['-o', 'APT::Sandbox::User=root', '-o', 'Acquire::Retries=3']
    try {
      await work.run('/usr/lib/apt/apt-helper', [...options, 'download-file', url, file, `SHA256:${pinned.sha256}`])
      return file
    } catch (error) {
      work.signal.throwIfAborted()
      if (!(error instanceof AndamioError) || error.failure.code === 'disk-full') throw error
      const [, reason] = /^E: Failed to fetch \S+\s+(.+)$/m.exec(error.failure.stderr?.join('\n') ?? '') ?? []
      reasons.push(`${host}: ${reason ?? error.failure.cause}`)
    }
  }
  throw new AndamioError({
    code: 'mirror-step-failed',
    message: `Cannot download ${basename(file)}`,
    cause: reasons.join('; '),
    next: 'Check the network, and run the same command again.',
  })
}
