import { access, chmod, copyFile, mkdir, readdir, readFile, readlink, symlink } from 'node:fs/promises'
import { basename, dirname, join, normalize } from 'node:path'
import { fileURLToPath } from 'node:url'
import { openSuite } from './debian-archive.ts'
import type { MirrorStep, StepWork } from './step.ts'

const libraryFolder = 'usr/lib/x86_64-linux-gnu'
const xtables = `${libraryFolder}/xtables`
const iptablesNames = ['iptables', 'ip6tables'].flatMap(name => [name, `${name}-save`, `${name}-restore`])

/**
 * Debian programs for images, each set with only the libraries that it loads: 8 MB instead of the 194 MB of a minimal
 * Debian, which four guests would have to unpack on two cores. Creates root file systems in the folders `netfilter`
 * (iptables over nftables, nft, cp) and `copy` (cp).
 */
export const imagePrograms: MirrorStep = {
  name: 'image-programs',
  summary: 'iptables, nft and cp for images, with just their libraries',
  needs: [],
  debianPackages: ['binutils', 'debian-archive-keyring'],
  fromDebian: true,
  coldSeconds: 3,
  inputs: async () => ['revision 1'],
  build: async work => {
    const packages = ['iptables', 'nftables', 'coreutils', 'netbase']
    const root = join(work.scratch, 'root')
    await mkdir(root, { recursive: true })
    const debian = await openSuite(work, 'bookworm')
    for (const file of await debian.fetch(packages, { withDependencies: true }))
      await work.run('dpkg-deb', ['-x', file, root])

    await buildMinimalRoot(work, root, join(work.out, 'copy'), ['bin/cp'])
    const netfilter = join(work.out, 'netfilter')
    const extensions = (await readdir(join(root, xtables))).filter(name => name.endsWith('.so'))
    await buildMinimalRoot(work, root, netfilter, [
      ...['usr/sbin/xtables-nft-multi', 'usr/sbin/nft', 'bin/cp'],
      ...extensions.map(name => join(xtables, name)),
    ])
    for (const name of iptablesNames) await symlink('xtables-nft-multi', join(netfilter, 'usr/sbin', name))
    // nft reads the names of protocols and ports from these.
    for (const file of ['etc/protocols', 'etc/services']) await copyFileInto(root, netfilter, file, file)
  },
}

/** A root file system with these programs, their libraries, and the links of a merged /usr. */
export async function buildMinimalRoot(
  work: StepWork,
  root: string,
  to: string,
  programs: readonly string[],
): Promise<void> {
  work.progress(`gathering ${basename(to)}`)
  const readElf = (file: string) => work.run('readelf', ['--dynamic', '--program-headers', '--wide', file])
  for (const program of programs) await copyFileInto(root, to, program, program.replace(/^bin\//, 'usr/bin/'))
  for (const [name, file] of await sharedLibraries(root, programs, readElf)) {
    const loader = name.startsWith('ld-linux')
    await copyFileInto(root, to, file, join(loader ? 'usr/lib64' : libraryFolder, name))
  }
  for (const name of ['bin', 'sbin', 'lib', 'lib64']) {
    await mkdir(join(to, 'usr', name), { recursive: true })
    await symlink(join('usr', name), join(to, name))
  }
  await mkdir(join(to, 'run'))
  await mkdir(join(to, 'tmp'))
  await chmod(join(to, 'tmp'), 0o1777)
}

async function copyFileInto(root: string, to: string, from: string, path: string): Promise<void> {
  await mkdir(dirname(join(to, path)), { recursive: true })
  await copyFile(join(root, from), join(to, path))
}

const source = fileURLToPath(new URL('./images/pause.c', import.meta.url))

/** Program of the sandbox image; the only part of a cluster that is not published as a Go module. Creates `pause`. */
export const pauseProgram: MirrorStep = {
  name: 'pause',
  summary: "The pods' pause program",
  needs: [],
  debianPackages: ['gcc', 'libc6-dev'],
  coldSeconds: 1,
  inputs: async () => ['revision 1', await readFile(source, 'utf8')],
  build: async work => {
    await work.run('gcc', ['-Os', '-Wall', '-static', '-s', '-o', join(work.out, 'pause'), source])
  },
}

/**
 * Debian's docker-registry, unpacked but not installed: its package would start a registry on every address of this
 * machine. Creates `docker-registry`.
 */
export const registryProgram: MirrorStep = {
  name: 'registry-program',
  summary: "Debian's docker-registry",
  needs: [],
  debianPackages: ['debian-archive-keyring'],
  fromDebian: true,
  coldSeconds: 2,
  inputs: async () => ['revision 1'],
  build: async work => {
    const tree = join(work.scratch, 'tree')
    await mkdir(tree, { recursive: true })
    const debian = await openSuite(work, 'bookworm')
    for (const file of await debian.fetch(['docker-registry'])) await work.run('dpkg-deb', ['-x', file, tree])
    await work.run('install', [join(tree, 'usr/bin/docker-registry'), join(work.out, 'docker-registry')])
  },
}

type ReadElf = (file: string) => Promise<string>

/** Library folders of Debian's dynamic loader, in order. */
const folders = ['usr/lib/x86_64-linux-gnu', 'lib/x86_64-linux-gnu', 'usr/lib', 'lib', 'usr/lib64', 'lib64']

/** Libraries and loader that a program needs, from the output of `readelf --dynamic --program-headers --wide`. */
export function parseNeededLibraries(readelf: string): readonly string[] {
  const libraries = [...readelf.matchAll(/\(NEEDED\).*\[(.+?)\]/g)].map(match => match[1] ?? '')
  const interpreter = /program interpreter: (.+?)\]/.exec(readelf)?.[1]
  return interpreter ? [...libraries, interpreter.replace(/.*\//, '')] : libraries
}

/**
 * Finds all libraries that programs (paths in `root`) load at start, without running anything in `root`. Returns each
 * library's name and its real file in `root`. Throws if one is missing. Plug-ins that a program opens later must be
 * passed as programs: those of iptables need libm, and without it all Services with several pods fail while all nodes
 * are Ready.
 */
export async function sharedLibraries(
  root: string,
  programs: readonly string[],
  readElf: ReadElf,
): Promise<ReadonlyMap<string, string>> {
  const found = new Map<string, string>()
  const queue = [...programs]
  for (let program = queue.pop(); program !== undefined; program = queue.pop()) {
    for (const name of parseNeededLibraries(await readElf(join(root, program)))) {
      if (found.has(name)) continue
      const file = await find(root, name)
      if (!file) throw new Error(`${program} needs ${name}, which is in none of the packages`)
      found.set(name, file)
      queue.push(file)
    }
  }
  return found
}

async function find(root: string, name: string): Promise<string | undefined> {
  for (const folder of folders) {
    const file = await realFile(root, join(folder, name))
    if (file) return file
  }
  return undefined
}

/** Follows links within `root`; absolute links are relative to `root`. */
async function realFile(root: string, path: string): Promise<string | undefined> {
  let file = path
  for (let hops = 0; hops < 10; hops++) {
    const target = await readlink(join(root, file)).catch(() => undefined)
    if (target === undefined) break
    file = target.startsWith('/') ? target.slice(1) : normalize(join(file, '..', target))
  }
  return access(join(root, file)).then(
    () => file,
    () => undefined,
  )
}
