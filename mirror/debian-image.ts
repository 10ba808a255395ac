import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type DebianRelease, debianReleases, machineArchives, sourcesFor } from '../engine/provider/apt-sources.ts'
import { quote } from '../engine/shell/quote.ts'
import { sh } from '../engine/shell/sh.ts'
import { asRoot } from './debian.ts'
import { withDebianKeyring } from './debian-keys.ts'
import type { StepWork } from './step.ts'

/**
 * mkfs.ext4 options for a disk image. Sparse: a guest sees 16 GiB, the file contains only what was written. The inode
 * tables are initialised here, because otherwise every guest would do so in the background of its first minutes.
 */
const mkfsOptions = ['-m', '1', '-J', 'size=64', '-i', '32768', '-E', 'lazy_itable_init=0,lazy_journal_init=1']
const size = '16G'
/** Label of the disk that names its release; the default release has none. */
const labelOf = (release: DebianRelease) => (release === 'bookworm' ? [] : ['-L', release])

const bootstrap = [
  '--variant=minbase',
  '--aptopt=Apt::Install-Recommends "false"',
  '--aptopt=Acquire::Languages "none"',
  // Hosts start with package lists, so they need not download them at once. If the lists are outdated, an installation
  // that fails because of them updates them.
  '--skip=cleanup/apt/lists',
]

export const imagePackages = ['mmdebstrap', 'e2fsprogs', 'debian-archive-keyring'] as const

/**
 * Each folder has a `packages.txt`, the packages to add to a minimal Debian, and a `customize.sh`, which gets the new root
 * and the folder's own `tree`. The first folder is the base image, whose `customize.sh` runs last and completes the root.
 */
export interface DebianImage {
  readonly release: DebianRelease
  readonly folders: readonly [string, ...string[]]
}

/** Everything that affects an image's content, for `MirrorStep.inputs`. */
export async function imageInputs({ release, folders }: DebianImage): Promise<readonly string[]> {
  const files = await Promise.all(folders.map(filesOf))
  return [debianReleases[release], release, size, ...mkfsOptions, ...labelOf(release), ...bootstrap, ...files.flat(2)]
}

/** Creates `image.ext4`. `repositories` are apt sources in addition to Debian's. */
export async function buildImage({ release, folders }: DebianImage, work: StepWork, repositories = ''): Promise<void> {
  const [root, file] = [join(work.scratch, 'root'), join(work.out, 'image.ext4')]
  const packages = (await Promise.all(folders.map(packageNames))).flat()
  const hooks = folders.toReversed().map(folder => {
    const [script, tree] = [join(folder, 'customize.sh'), join(folder, 'tree')].map(quote)
    return `--customize-hook=sh ${script} "$1" ${tree}`
  })
  const options = [
    ...bootstrap,
    `--include=${packages.join(',')}`,
    `--dpkgopt=${join(folders[0], 'tree/etc/dpkg/dpkg.cfg.d/10-no-documentation')}`,
    ...hooks,
  ]
  // The tree is in memory, so that an interrupted build leaves no files of other users. A rebuild takes 30 s.
  const script = sh`mkdir -p ${root}
mount -t tmpfs -o mode=0755 none ${root}
"$@"
truncate --size ${size} ${file}
mkfs.ext4 -q ${[...mkfsOptions, ...labelOf(release)]} -d ${root} ${file}`
  await bootstrapDebian({ release, options, into: root, repositories, wrapper: ['sh', '-euc', script, 'sh'] }, work)
}

interface Bootstrap {
  readonly release: DebianRelease
  /** Options of mmdebstrap. */
  readonly options: readonly string[]
  /** A folder or an archive. */
  readonly into: string
  /** apt sources in addition to Debian's. */
  readonly repositories?: string
  /** Prefix of the command, inside its namespaces. */
  readonly wrapper?: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

/** Installs a new Debian from the archives that this machine uses, and reports each package. */
export async function bootstrapDebian(
  { release, options, into, repositories = '', wrapper = [], env = {} }: Bootstrap,
  { run, progress }: StepWork,
): Promise<void> {
  progress(`bootstrapping Debian ${debianReleases[release]}`)
  const count = packageCounter()
  const [program = '', ...args] = [...asRoot(), ...wrapper, 'mmdebstrap', '--verbose', ...options, release, into, '-']
  const archives = await machineArchives()
  await withDebianKeyring(keyring =>
    run(program, args, {
      stdin: [sourcesFor(archives, release, keyring), repositories].join('\n'),
      env,
      onLine: line => {
        const installed = count(line)
        if (installed) progress(installed.name, installed)
      },
      next: 'It uses the Debian archives of this machine: check that `apt-get update` works here.',
    }),
  )
}

interface PackageProgress {
  readonly name: string
  readonly done: number
  readonly total?: number
  readonly unit: string
}

/**
 * Counts the packages that mmdebstrap has set up, from its output. It installs in two rounds, essential packages first,
 * and apt prints the size of each round at its start, so the total is known from the second round on.
 */
export function packageCounter(): (line: string) => PackageProgress | undefined {
  const rounds: number[] = []
  let done = 0
  return line => {
    const [, size] = /, (\d+) newly installed, /.exec(line) ?? []
    if (size !== undefined) rounds.push(Number(size))
    const [, name] = /^Setting up (.*?)(?: \.\.\.)?$/.exec(line) ?? []
    if (name === undefined) return undefined
    done += 1
    const total = rounds.length > 1 ? { total: rounds.reduce((sum, size) => sum + size, 0) } : {}
    return { name, done, ...total, unit: 'packages' }
  }
}

async function packageNames(folder: string): Promise<string[]> {
  const lines = (await readFile(join(folder, 'packages.txt'), 'utf8')).split('\n')
  return lines.filter(line => line !== '' && !line.startsWith('#'))
}

/** Names and contents of all files in the folder, in a fixed order. */
async function filesOf(path: string): Promise<(readonly [string, string])[]> {
  const entries = await readdir(path, { withFileTypes: true, recursive: true })
  const paths = entries.filter(entry => entry.isFile()).map(entry => join(entry.parentPath, entry.name))
  return Promise.all(paths.sort().map(async file => [file.slice(path.length), await readFile(file, 'utf8')] as const))
}
