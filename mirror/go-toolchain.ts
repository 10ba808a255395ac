// The Go that compiles the mirror and the programs of images: this machine's if it is new enough, or else Debian's.
import { rename, rm, symlink } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { AndamioError } from '../engine/errors.ts'
import { goEnvironment } from '../kube/images/go-program.ts'
import type { GoVariables } from '../kube/images/program.ts'
import { tryTool } from '../kube/images/tool.ts'
import { type BuildOptions, buildStep } from './build-step.ts'
import { openSuite } from './debian-archive.ts'
import type { MirrorStep, StepWork } from './step.ts'
import { folderOf, isBuilt } from './step-key.ts'

/** The highest version that a go.mod of the mirror or of an image asks for. */
export const minGoVersion = '1.27.5'

/** Debian suites with recent versions of Go. Their programs are static, so they run on older releases too. */
const suites = ['stable-backports', 'testing', 'sid']

const compareVersions = (one: string, other: string): number => one.localeCompare(other, 'en', { numeric: true })

/** Takes what `go env GOVERSION` prints: `go1.26.8`, `go1.27rc1`. */
export function isNewEnough(printed: string): boolean {
  const [, version] = /^go(\d+(?:\.\d+)+)/.exec(printed) ?? []
  return version !== undefined && compareVersions(version, minGoVersion) >= 0
}

/**
 * Debian's Go, unpacked but not installed; apt verifies its checksum against the signed package list. No step has it in
 * `needs`: a built step stays valid whichever Go version compiled it. Creates `go`, a GOROOT.
 */
export const debianGo: MirrorStep = {
  name: 'go',
  summary: `Go ${minGoVersion} or later from Debian, because this machine has none`,
  needs: [],
  debianPackages: ['debian-archive-keyring'],
  coldSeconds: 10,
  inputs: async () => ['revision 1', minGoVersion],
  build: work => unpackGo(work),
}

/** Takes the lowest version that is new enough, from the first suite that has one. */
export async function unpackGo(work: StepWork, open = openSuite): Promise<void> {
  const oldestMinor = minGoVersion.replace(/\.\d+$/, '')
  let failure: unknown
  for (const name of suites) {
    try {
      const suite = await open(work, name)
      const minors = (await suite.search('^golang-[0-9]+[.][0-9]+-go$')).map(found => found.split('-')[1] ?? '')
      for (const minor of minors.filter(one => compareVersions(one, oldestMinor) >= 0).sort(compareVersions))
        if (await unpackIfNewEnough(work, minor, await suite.fetch([`golang-${minor}-go`, `golang-${minor}-src`])))
          return
    } catch (error) {
      work.signal.throwIfAborted()
      failure ??= error
    }
  }
  throw failure ?? new AndamioError({ code: 'go-missing', message: `No recent Go in Debian ${suites.join(', ')}` })
}

async function unpackIfNewEnough(work: StepWork, minor: string, packages: readonly string[]): Promise<boolean> {
  const [tree, root] = [join(work.scratch, 'tree'), `usr/lib/go-${minor}`]
  await rm(tree, { recursive: true, force: true })
  for (const file of packages) await work.run('dpkg-deb', ['-x', file, tree])
  const env = { GOROOT: join(tree, root), GOTOOLCHAIN: 'local' }
  if (!isNewEnough(await work.run(join(tree, root, 'bin/go'), ['env', 'GOVERSION'], { env }))) return false
  await rename(join(tree, 'usr'), join(work.out, 'usr'))
  await symlink(root, join(work.out, 'go'))
  return true
}

/** Returns '' if `go` is not on the PATH. */
async function readInstalledVersion(): Promise<string> {
  const { stdout } = await tryTool('go', ['env', 'GOVERSION'], { timeoutSeconds: 120, env: { GOTOOLCHAIN: 'local' } })
  return stdout.trim()
}

/** The modules and the build cache of Debian's Go. A Go of the user's own keeps its usual caches. */
export const goCachesIn = (cacheFolder: string): string => join(cacheFolder, 'go')

/** Sets GOROOT too: the user's own would select the compiler of another Go installation. */
const goVariablesFor = (folder: string, cacheFolder: string): GoVariables => ({
  GOPATH: goCachesIn(cacheFolder),
  GOMODCACHE: join(goCachesIn(cacheFolder), 'modules'),
  GOCACHE: join(goCachesIn(cacheFolder), 'builds'),
  GOFLAGS: goEnvironment.GOFLAGS,
  GOROOT: join(folder, 'go'),
  PATH: [join(folder, 'go/bin'), process.env.PATH].join(delimiter),
})

/** Returns the environment variables for an installed or cached Go that is new enough. Changes nothing. */
export async function findGo(cacheFolder: string): Promise<GoVariables | undefined> {
  if (isNewEnough(await readInstalledVersion())) return {}
  return (await isBuilt(cacheFolder, debianGo))
    ? goVariablesFor(await folderOf(cacheFolder, debianGo), cacheFolder)
    : undefined
}

/** Downloads Debian's Go into the cache. Throws `go-missing` or `go-too-old` if that fails. */
export async function fetchGo(options: BuildOptions, step = debianGo): Promise<GoVariables> {
  try {
    return goVariablesFor(await buildStep(step, options), options.cacheFolder)
  } catch (error) {
    if (!(error instanceof AndamioError) || options.signal.aborted) throw error
    const installed = await readInstalledVersion()
    throw new AndamioError({
      ...error.failure,
      code: installed === '' ? 'go-missing' : 'go-too-old',
      message: `Go ${minGoVersion} or later is needed: this machine has ${installed || 'none'}, and the download from Debian failed`,
      cause: error.message,
      next: 'Check the network and the free disk space, and run the same command again. Or install Go (https://go.dev/dl) where PATH finds it.',
    })
  }
}
