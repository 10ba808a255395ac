// Chooses, unpacks and patches the Linux source for the kernel of local hosts.
import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, rename, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { AndamioError } from '../engine/errors.ts'
import { readJson, writeFileAtomically } from '../engine/state/atomic.ts'
import { hashOf } from '../engine/state/hash.ts'
import { versions } from '../kube/versions.ts'
import { type DebianSuite, fetchPinned, openSuite, type PinnedPackage } from './debian-archive.ts'
import type { SourceContext, StepWork } from './step.ts'

/** Fixes for this kernel as a guest under load; each patch describes its symptom. */
const patchFolder = fileURLToPath(new URL('./kernel/patches/', import.meta.url))
/** The version that this project is tested with. */
const tested: string = versions.linux.version

const pinned: PinnedPackage = {
  path: 'pool/main/l/linux/linux-source-7.2_7.2.13-1_all.deb',
  sha256: '30a8c5fc63f9028a62e6d7b3f7f43bee67425dbce2a05fceba83f9b87c92083d',
  sha1: '60368f43b412a8b7a3d89caf48222aaa1c434364',
}

/** Debian suites with sources of recent kernels. Their versions change over time; stable-backports keeps several. */
const suites = ['sid', 'testing', 'stable-backports']
const packageOf = (version: string) => `linux-source-${version}`

interface Patch {
  readonly name: string
  readonly text: string
}

const isOptional = ({ text }: Patch): boolean => /^Optional: /m.test(text)

/** All fields are strings, as the manifest of a mirror archive requires. */
interface SourceChoice {
  /** `7.2`. */
  readonly version: string
  /** File of the package, which is deleted after the kernel is built. */
  readonly archive: string
  /** Hash of the patches; with other patches the choice must be repeated. */
  readonly patches: string
  /** Names of the optional patches that do not apply, separated by spaces. */
  readonly omitted?: string
}

export const kernelChoiceFile = (cacheFolder: string) => join(cacheFolder, 'mirror', 'kernel', 'source.json')

async function readPatches(): Promise<readonly Patch[]> {
  const names = (await readdir(patchFolder)).filter(name => name.endsWith('.patch')).sort()
  return Promise.all(names.map(async name => ({ name, text: await readFile(join(patchFolder, name), 'utf8') })))
}

const hashPatches = (patches: readonly Patch[]): string => hashOf([tested, ...patches.map(({ text }) => text)])

/** The choice that is recorded for this cache, if any, and the patches that apply to it. */
async function readChoice(cacheFolder: string): Promise<{ choice?: SourceChoice; patches: readonly Patch[] }> {
  const patches = await readPatches()
  const choice = readJson<SourceChoice>(kernelChoiceFile(cacheFolder))
  if (choice?.patches !== hashPatches(patches)) return { patches }
  return { choice, patches: patches.filter(({ name }) => !choice.omitted?.includes(name)) }
}

/** Version and patches of the source: the one chosen for this cache, or else the tested version. */
export async function sourceInputs(cacheFolder: string): Promise<{ version: string; patches: readonly string[] }> {
  const { choice, patches } = await readChoice(cacheFolder)
  return { version: choice?.version ?? tested, patches: patches.map(({ text }) => text) }
}

/** Access to Debian's archive; replaced in tests. */
export interface Debian {
  readonly fetchPinned: typeof fetchPinned
  readonly openSuite: typeof openSuite
}

/**
 * Downloads a source package and records the choice. If the pinned one is unavailable, uses the closest version
 * in Debian's suites to which the patches apply. Throws `mirror-step-failed` if there is none.
 */
export async function chooseSource(work: SourceContext, debian: Debian = { fetchPinned, openSuite }): Promise<void> {
  const earlier = (await readChoice(work.cacheFolder)).choice
  if (earlier && existsSync(earlier.archive)) return
  const patches = await readPatches()
  const source = await debian.fetchPinned(work, pinned).then(
    archive => ({ version: tested, archive }),
    async (error: unknown) => {
      work.signal.throwIfAborted()
      if (!(error instanceof AndamioError)) throw error
      const substitute = await findSubstitute(work, debian, patches)
      work.notify(`${error.message}: ${error.failure.cause}. Using another source that Debian has signed.`, 'warning')
      return substitute
    },
  )
  const choice: SourceChoice = { ...source, patches: hashPatches(patches) }
  writeFileAtomically(kernelChoiceFile(work.cacheFolder), JSON.stringify(choice))
  const exact = basename(choice.archive).split('_')[1] ?? choice.version
  work.notify(`Building the kernel of local hosts from Debian's source of Linux ${exact}`)
  if (choice.omitted)
    work.notify(
      `Local hosts will be slower: these patches do not apply to Linux ${exact}: ${choice.omitted}`,
      'warning',
    )
}

async function findSubstitute(
  work: SourceContext,
  debian: Debian,
  patches: readonly Patch[],
): Promise<Omit<SourceChoice, 'patches'>> {
  let failure: unknown
  /** If a suite cannot be read, or a download fails, another suite may have the package. */
  function skip(error: unknown): undefined {
    work.signal.throwIfAborted()
    failure = error
  }
  const candidates: { readonly version: string; readonly suite: DebianSuite }[] = []
  for (const name of suites) {
    const suite = await debian.openSuite(work, name).catch(skip)
    const packages = (await suite?.search('^linux-source-[0-9]+[.][0-9]+$')) ?? []
    if (suite) candidates.push(...packages.map(found => ({ version: found.slice(packageOf('').length), suite })))
  }

  const incompatible = new Set<string>()
  for (const { version, suite } of candidates.sort((one, other) => compareCloseness(one.version, other.version))) {
    if (incompatible.has(version)) continue
    const [archive] = (await suite.fetch([packageOf(version)]).catch(skip)) ?? []
    if (archive === undefined) continue
    const omitted = await tryPatches(work, archive, version, patches)
    if (omitted) return { version, archive, omitted: omitted.map(({ name }) => name).join(' ') }
    incompatible.add(version)
  }
  if (failure) throw failure
  throw new AndamioError({
    code: 'mirror-step-failed',
    message: 'Debian has no suitable kernel source for local hosts',
    cause: `The pinned source cannot be downloaded, and the patches apply to none of Linux ${[...incompatible].join(', ')}.`,
    next: 'Check that snapshot.debian.org can be reached, or use a newer release of andamio, a mirror archive, or another provider.',
  })
}

/** The tested version, then later ones in ascending order, then earlier ones in descending order. */
function compareCloseness(one: string, other: string): number {
  const compare = (a: string, b: string): number => a.localeCompare(b, 'en', { numeric: true })
  const areLater = compare(one, tested) >= 0 && compare(other, tested) >= 0
  return areLater ? compare(one, other) : compare(other, one)
}

/**
 * Returns the optional patches that do not apply. Undefined if a required patch fails, or if the kernel lacks the
 * seccomp mode, which is faster than ptrace.
 */
async function tryPatches(
  work: SourceContext,
  archive: string,
  version: string,
  patches: readonly Patch[],
): Promise<readonly Patch[] | undefined> {
  const folder = join(work.scratch, 'trial')
  const tree = join(folder, packageOf(version))
  work.progress(`trying the patches on Linux ${version}`)
  try {
    await unpack(work, archive, version, folder, ['arch/um', 'arch/x86/um'])
    const startUp = await readFile(join(tree, 'arch/um/os-Linux/start_up.c'), 'utf8').catch(() => '')
    if (!startUp.includes('seccomp=')) return undefined
    const omitted: Patch[] = []
    for (const patch of patches) {
      if (await applies(work, tree, patch)) await applyPatch(work, tree, patch)
      else omitted.push(patch)
    }
    return omitted.every(isOptional) ? omitted : undefined
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

const applies = (work: SourceContext, tree: string, patch: Patch): Promise<boolean> =>
  applyPatch(work, tree, patch, '--dry-run').then(
    () => true,
    (error: unknown) => {
      if (error instanceof AndamioError && error.failure.cause === 'exit status 1') return false
      throw error
    },
  )

/** Not unpacked: other architectures, hardware drivers, manuals. Kconfig files stay: the build reads them all. */
const excluded = [
  ...['arch/[!ux]*.[chS]', 'arch/*.dts*', 'Documentation/*.rst', 'Documentation/*.yaml', 'tools/perf', 'tools/testing'],
  ...['gpu', 'media', 'net/ethernet', 'net/wireless', 'scsi', 'staging'].map(folder => `drivers/${folder}/*.[ch]`),
  // Other drivers keep their headers, which the core may include.
  'drivers/[!bcint]*.c',
  'sound/*.[ch]',
]

/** Returns the chosen tree. It is unpacked and patched under a temporary name, so an existing tree is complete. */
export async function unpackSource(work: StepWork): Promise<string> {
  const { choice, patches } = await readChoice(work.cacheFolder)
  if (!choice) throw new Error('no kernel source has been chosen')
  const { version, archive } = choice
  const tree = join(work.scratch, packageOf(version))
  if (existsSync(tree)) return tree
  work.progress(`unpacking Linux ${version}`)
  const partial = join(work.scratch, 'unpacking')
  const skip = ['--anchored', ...excluded.map(pattern => `--exclude=${packageOf(version)}/${pattern}`)]
  await unpack(work, archive, version, partial, [], skip)
  for (const patch of patches) await applyPatch(work, join(partial, packageOf(version)), patch)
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

/** With --forward, because patch would otherwise undo a change that a later kernel has already. */
const applyPatch = (work: Pick<StepWork, 'run'>, tree: string, { text }: Patch, ...options: readonly string[]) =>
  work.run('patch', ['--strip=1', '--fuzz=0', '--batch', '--forward', ...options], { cwd: tree, stdin: text })
