import { mkdir } from 'node:fs/promises'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import pLimit from 'p-limit'
import { retryWhileLocked } from '../engine/process/apt-lock.ts'
import { runProgram } from '../engine/process/run.ts'
import type { GoToolchainSource, GoVariables } from '../kube/images/program.ts'
import { type BuildOptions, buildStep } from './build-step.ts'
import { checkCacheFolder } from './cache-folder.ts'
import { type CommandOptions, runCommand } from './command.ts'
import { checkMachine, requireRoot } from './debian.ts'
import { debianGo, fetchGo, findGo } from './go-toolchain.ts'
import { findMicromamba } from './micromamba.ts'
import { trackBuild } from './progress.ts'
import { downloadReleases } from './releases/downloads.ts'
import type { MirrorStep } from './step.ts'
import { isBuilt } from './step-key.ts'
import { mirrorSteps } from './steps.ts'

/** Kernel and Go builds use every core on their own; a second build uses the CPU while the first waits for I/O. */
const concurrency = 2

/** Steps that are not built yet, each after those that it needs. */
export async function stepsToBuild(cacheFolder: string, steps = mirrorSteps): Promise<readonly MirrorStep[]> {
  const built = await Promise.all(steps.map(step => isBuilt(cacheFolder, step)))
  return steps.filter((_, index) => !built[index])
}

/** The missing steps and their missing dependencies. Dependencies of a built or imported step are skipped. */
export async function findMissingWithDependencies(
  cacheFolder: string,
  requested: readonly MirrorStep[],
): Promise<readonly MirrorStep[]> {
  const missing = await stepsToBuild(cacheFolder, requested)
  if (missing.length === 0) return []
  const needs = missing.flatMap(step => step.needs)
  return [...new Set([...(await findMissingWithDependencies(cacheFolder, needs)), ...missing])]
}

/**
 * Downloads or builds the missing steps, and returns those that it built. Can be killed at any point and called again.
 * Installs the Debian packages and fetches the Go that the builds need.
 */
export async function buildMirror(options: BuildOptions, requested = mirrorSteps): Promise<readonly MirrorStep[]> {
  const missing = await findMissingWithDependencies(options.cacheFolder, requested)
  if (missing.length === 0) return []
  await checkMachine()
  checkCacheFolder(options.cacheFolder, missing)
  await downloadReleases(missing, options)
  const steps = await stepsToBuild(options.cacheFolder, missing)
  if (steps.length === 0) return []
  await preparePackages(steps, options)
  const env = steps.some(({ usesGo }) => usesGo) ? await provideGo(options) : {}
  // Fails early: the steps that use micromamba come last, and a network may block its download.
  if (steps.some(({ usesMicromamba }) => usesMicromamba))
    await findMicromamba({
      ...options,
      run: readOutput,
      progress: text => options.emit({ type: 'notice', level: 'info', text }),
    })
  const progress = trackBuild(steps, options.emit, availableParallelism(), options.imageSeconds)
  try {
    await buildSteps(steps, { ...options, env, emit: progress.emit })
    progress.end('ok')
    return steps
  } catch (error) {
    progress.end('failed')
    throw error
  }
}

const readOutput: Run = async (program, args) => (await runProgram(program, args)).stdout.toString()

/** The Debian packages that building these steps would install. Includes `more`, unless everything is built. */
export async function listMissingPackages(
  cacheFolder: string,
  requested: readonly MirrorStep[],
  more: readonly string[],
): Promise<readonly string[]> {
  const steps = await findMissingWithDependencies(cacheFolder, requested)
  if (steps.length === 0) return []
  return missingPackages([...steps.flatMap(step => step.debianPackages), ...more], readOutput)
}

async function provideGo(options: BuildOptions): Promise<GoVariables> {
  const found = await findGo(options.cacheFolder)
  if (found) return found
  await preparePackages([debianGo], options)
  return fetchGo(options)
}

/** The mirror's Go for the programs of images, which then reuse the packages that it has compiled. */
export const goForImages = (options: BuildOptions): GoToolchainSource => ({
  find: () => findGo(options.cacheFolder),
  canFetch: () =>
    checkMachine().then(
      () => true,
      () => false,
    ),
  fetch: () => provideGo(options),
})

async function preparePackages(
  steps: readonly MirrorStep[],
  { cacheFolder, emit, signal }: BuildOptions,
): Promise<void> {
  await mkdir(join(cacheFolder, 'mirror'), { recursive: true })
  const logFile = join(cacheFolder, 'mirror', 'packages.log')
  const run = (program: string, args: readonly string[], options = {}) =>
    runCommand(program, args, { step: 'Debian packages', logFile, signal }, options)
  const missing = await missingPackages(
    steps.flatMap(step => step.debianPackages),
    run,
  )
  if (missing.length === 0) return
  requireRoot(
    `it installs ${missing.join(', ')}`,
    `Run this, then the same command again:\nsudo apt-get install ${missing.join(' ')}`,
  )
  emit({
    type: 'notice',
    level: 'info',
    text: `Installing on this machine, to build the mirror: ${missing.join(', ')}`,
  })
  await installPackages(missing, run)
}

/** Builds each step after its dependencies, longest first. The first failure stops the others and is thrown. */
export async function buildSteps(steps: readonly MirrorStep[], options: BuildOptions): Promise<void> {
  const slots = pLimit(concurrency)
  const failed = new AbortController()
  const signal = AbortSignal.any([options.signal, failed.signal])
  const buildUnlessAborted = (step: MirrorStep): Promise<string> => {
    signal.throwIfAborted()
    return buildStep(step, { ...options, signal })
  }
  const builds = new Map<MirrorStep, Promise<unknown>>()
  const begin = (step: MirrorStep): Promise<unknown> => {
    const existing = builds.get(step)
    if (existing) return existing
    const needs = step.needs.filter(need => steps.includes(need)).map(begin)
    const build = Promise.all(needs).then(() => slots(buildUnlessAborted, step))
    build.catch(error => failed.abort(error))
    builds.set(step, build)
    return build
  }
  const results = await Promise.allSettled([...steps].sort((a, b) => b.coldSeconds - a.coldSeconds).map(begin))
  options.signal.throwIfAborted()
  // Steps that were aborted by a failure have that failure as their reason.
  for (const one of results) if (one.status === 'rejected') throw one.reason
}

type Run = (program: string, args: readonly string[], options?: CommandOptions) => Promise<string>

const lockLimitSeconds = 600

/** Returns those of these Debian packages that are not installed here. */
export async function missingPackages(requested: readonly string[], run: Run): Promise<readonly string[]> {
  const names = [...new Set(requested)].sort()
  // dpkg-query fails if it does not know one of them, but still prints the others.
  const query = 'dpkg-query --show --showformat "$0" "$@" 2>/dev/null || true'
  // biome-ignore lint/suspicious/noTemplateCurlyInString: dpkg's own placeholders.
  const listing = await run('sh', ['-c', query, '${binary:Package} ${db:Status-Status}\\n', ...names])
  const installed = new Set(
    listing
      .split('\n')
      .filter(line => line.endsWith(' installed'))
      .map(line => line.replace(/(:\w+)? installed$/, '')),
  )
  return names.filter(name => !installed.has(name))
}

/**
 * Installs packages in one call, after completing an interrupted dpkg and waiting for its lock. Removes no installed
 * package. A failed `apt-get update` is ignored if the installation succeeds.
 */
export async function installPackages(names: readonly string[], run: Run): Promise<void> {
  const options = ['-o', `DPkg::Lock::Timeout=${lockLimitSeconds}`, '-o', 'Acquire::Retries=3']
  const env = { DEBIAN_FRONTEND: 'noninteractive', NEEDRESTART_SUSPEND: '1' }
  const next = `Try it by hand: apt-get install ${names.join(' ')}`
  if ((await run('dpkg', ['--audit'])).trim() !== '')
    await retryWhileLocked(() => run('dpkg', ['--configure', '--pending'], { env, letFinish: true }))
  const update = () => run('apt-get', [...options, 'update'], { env, next, silenceSeconds: lockLimitSeconds })
  const updateError = await retryWhileLocked(update).then(
    () => undefined,
    (error: unknown) => error,
  )
  const install = ['install', '--yes', '--no-install-recommends', '--no-upgrade', '--no-remove', ...names]
  try {
    await retryWhileLocked(() => run('apt-get', [...options, ...install], { env, next, letFinish: true }))
  } catch (error) {
    throw updateError ?? error
  }
}
