import { mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { AndamioError } from '../engine/errors.ts'
import { versions } from '../kube/versions.ts'
import { type DebianSuite, openSuite } from './debian-archive.ts'
import type { ChoiceWork, StepWork } from './step.ts'
import { hashOf } from './step-key.ts'

/** Fixes for this kernel as a guest under load; each patch describes its symptom. */
const patches = fileURLToPath(new URL('./kernel/patches/', import.meta.url))
/** The version that this project is tested with. */
const tested: string = versions.linux.version
/** Debian suites with sources of recent kernels. Their versions change over time; the last one keeps several. */
const suites = ['sid', 'testing', 'stable-backports']
const packageOf = (version: string) => `linux-source-${version}`

interface Choice {
  /** `7.2`. */
  readonly version: string
  /** File of the package, which is deleted after the kernel is built. */
  readonly archive: string
  /** Hash of the patches; with other patches the choice must be repeated. */
  readonly patches: string
}

export const choiceFile = (cacheFolder: string) => join(cacheFolder, 'mirror', 'kernel', 'source.json')

async function patchFiles(): Promise<string[]> {
  return (await readdir(patches))
    .filter(name => name.endsWith('.patch'))
    .sort()
    .map(name => join(patches, name))
}

const patchTexts = async () => Promise.all((await patchFiles()).map(file => readFile(file, 'utf8')))

async function chosen(cacheFolder: string, texts: readonly string[]): Promise<Choice | undefined> {
  const text = await readFile(choiceFile(cacheFolder), 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined
    throw error
  })
  const choice = text === undefined ? undefined : (JSON.parse(text) as Choice)
  return choice?.patches === hashOf([tested, ...texts]) ? choice : undefined
}

/** Version and patches of the source: the one chosen for this cache, or else the tested version. */
export async function sourceInputs(cacheFolder: string): Promise<{ version: string; patches: readonly string[] }> {
  const texts = await patchTexts()
  return { version: (await chosen(cacheFolder, texts))?.version ?? tested, patches: texts }
}

/**
 * Downloads a source package and records the choice: the tested version while a suite has it, then the newest one to
 * which the patches apply and that has the seccomp mode. Throws `mirror-step-failed` if Debian has none.
 */
export async function chooseSource(work: ChoiceWork, open = openSuite): Promise<void> {
  const texts = await patchTexts()
  const earlier = await chosen(work.cacheFolder, texts)
  if (earlier && (await exists(earlier.archive))) return
  const settle = async (version: string, archive: string, suite: string, why = '') => {
    const choice: Choice = { version, archive, patches: hashOf([tested, ...texts]) }
    const note = choiceFile(work.cacheFolder)
    await writeFile(`${note}.new`, JSON.stringify(choice))
    await rename(`${note}.new`, note)
    const exact = basename(archive).split('_')[1] ?? version
    work.say(`Building the kernel of local hosts from Debian's source of Linux ${exact} (${suite})${why}`)
  }

  const others = new Map<string, DebianSuite>()
  let failure: unknown
  /** If a suite cannot be read, or a download fails, another suite may have the package. */
  const unlessItFails = async (attempt: () => Promise<boolean>): Promise<boolean> =>
    attempt().catch(error => {
      work.signal.throwIfAborted()
      failure = error
      return false
    })
  for (const name of suites) {
    const settled = await unlessItFails(async () => {
      const suite = await open(work, name)
      for (const found of await suite.search('^linux-source-[0-9]+[.][0-9]+$')) {
        const version = found.slice(packageOf('').length)
        if (version !== tested && !others.has(version)) others.set(version, suite)
        if (version !== tested) continue
        const [archive = ''] = await suite.fetch([found])
        await settle(version, archive, name)
        return true
      }
      return false
    })
    if (settled) return
  }

  const newestFirst = [...others].sort(([one], [other]) => other.localeCompare(one, 'en', { numeric: true }))
  for (const [version, suite] of newestFirst) {
    const settled = await unlessItFails(async () => {
      const [archive = ''] = await suite.fetch([packageOf(version)])
      if (!(await suits(work, archive, version, texts))) return false
      const why = `. Debian no longer offers ${tested}, which this project is tested with`
      await settle(version, archive, suite.name, why)
      return true
    })
    if (settled) return
  }
  if (failure) throw failure
  throw new AndamioError({
    code: 'mirror-step-failed',
    message: 'Debian has no suitable kernel source for local hosts',
    cause: `The patches apply to none of Linux ${newestFirst.map(([version]) => version).join(', ')}.`,
    next: 'Use a newer release of this project, or another provider: --inventory vagrant, multipass, static or ec2.',
  })
}

/** Whether the patches apply, tested on the files that they change, and the kernel has a mode faster than ptrace. */
async function suits(work: ChoiceWork, archive: string, version: string, texts: readonly string[]): Promise<boolean> {
  const tree = join(work.scratch, 'trial')
  const startUp = 'arch/um/os-Linux/start_up.c'
  const changed = texts.flatMap(text => [...text.matchAll(/^--- a\/(\S+)/gm)].map(([, path = '']) => path))
  work.progress(`trying the patches on Linux ${version}`)
  try {
    await unpack(work, archive, version, tree, [...new Set([startUp, ...changed])])
    await applyPatches(work, join(tree, packageOf(version)))
    return (await readFile(join(tree, packageOf(version), startUp), 'utf8')).includes('seccomp=')
  } catch (error) {
    work.signal.throwIfAborted()
    // tar and patch exit with a status if a file is missing or differs from what the patches expect.
    if (error instanceof AndamioError && /^exit status/.test(error.failure.cause ?? '')) return false
    throw error
  } finally {
    await rm(tree, { recursive: true, force: true })
  }
}

/** Most files of the tree: other architectures, drivers for real hardware, manuals. Kconfig files are read everywhere. */
const unread = [
  ...['arch/[!ux]*.[chS]', 'arch/*.dts*', 'Documentation/*.rst', 'Documentation/*.yaml', 'tools/perf', 'tools/testing'],
  ...['gpu', 'media', 'net/ethernet', 'net/wireless', 'scsi', 'staging'].map(folder => `drivers/${folder}/*.[ch]`),
  // Other drivers keep their headers, which the core may include.
  'drivers/[!bcint]*.c',
  'sound/*.[ch]',
]

/** Returns the chosen tree. It is unpacked and patched under a temporary name, so an existing tree is complete. */
export async function unpackedSource(work: StepWork): Promise<string> {
  const choice = await chosen(work.cacheFolder, await patchTexts())
  if (!choice) throw new Error('no kernel source has been chosen')
  const { version, archive } = choice
  const tree = join(work.scratch, packageOf(version))
  if (await exists(tree)) return tree
  work.progress(`unpacking Linux ${version}`)
  const partial = join(work.scratch, 'unpacking')
  const skip = ['--anchored', ...unread.map(pattern => `--exclude=${packageOf(version)}/${pattern}`)]
  await unpack(work, archive, version, partial, [], skip)
  await applyPatches(work, join(partial, packageOf(version)))
  await rename(join(partial, packageOf(version)), tree)
  await rm(partial, { recursive: true, force: true })
  return tree
}

/** Unpacks all of the source, or only the named files. */
async function unpack(
  work: Pick<StepWork, 'run'>,
  archive: string,
  version: string,
  to: string,
  files: readonly string[],
  options: readonly string[] = [],
): Promise<void> {
  await rm(to, { recursive: true, force: true })
  await mkdir(to, { recursive: true })
  await work.run('dpkg-deb', ['-x', archive, to])
  const source = packageOf(version)
  const wanted = files.map(file => join(source, file))
  await work.run('tar', ['-xf', `usr/src/${source}.tar.xz`, ...options, ...wanted], { cwd: to })
}

async function applyPatches(work: Pick<StepWork, 'run'>, tree: string): Promise<void> {
  for (const patch of await patchFiles())
    await work.run('patch', ['--strip=1', '--fuzz=0', '--batch', `--input=${patch}`], { cwd: tree })
}

const exists = (path: string) =>
  stat(path).then(
    () => true,
    () => false,
  )
