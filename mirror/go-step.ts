import { mkdir, readdir, readFile, rename, rm } from 'node:fs/promises'
import { availableParallelism, totalmem } from 'node:os'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { goEnvironment, goTags } from '../kube/images/go-program.ts'
import type { Release } from './releases/catalog.ts'
import type { MirrorStep, StepWork } from './step.ts'

interface GoProgram {
  /** File name of the result. */
  readonly name: string
  /** Its main package; `.` for our own main, whose module has the program's name. */
  readonly package: string
}

interface GoModule {
  readonly name: string
  /** Folder below mirror/go whose go.mod and go.sum pin the module and its dependencies. Default: `name`. */
  readonly folder?: string
  /** Sibling folder with our main package, if several versions share it. Run `go mod tidy -modfile` there. */
  readonly sources?: string
  readonly summary: string
  readonly programs: readonly GoProgram[]
  readonly release?: Release
  /** Passed to the linker's -X, as `package.variable=value`. */
  readonly linkerVariables?: readonly string[]
  /** Build tags that omit features no lab can use. Not in the cache key: programs built without them work too. */
  readonly omitTags?: readonly string[]
  /** For programs that use C: linked statically, so that they run on any host and in an empty image. */
  readonly cgo?: { readonly tags: readonly string[]; readonly debianPackages: readonly string[] }
  /** Build time on two CPUs. Assumes that the packages shared with Kubernetes are already in Go's build cache. */
  readonly coldSeconds: number
}

/** Peak memory of the compiler or the linker for a large package. */
const bytesPerJob = 1.5 * 2 ** 30

const pathOf = (folder: string): string => fileURLToPath(new URL(`./go/${folder}/`, import.meta.url))

/**
 * Programs of one Go module, built from the module proxy's copy. go.sum pins all downloads (`-mod=readonly` keeps it
 * and go.mod unchanged), and no other toolchain is downloaded.
 */
export function goStep(module: GoModule): MirrorStep {
  const { name, folder = name, sources = folder, programs, linkerVariables = [], omitTags, cgo } = module
  const flags = [
    ...['-mod=readonly', '-trimpath', '-buildvcs=false', '-v'],
    ...(sources === folder ? [] : [`-modfile=../${folder}/go.mod`]),
    ...(cgo ? ['-tags', cgo.tags.join(' ')] : []),
    '-ldflags',
    ['-s -w', ...(cgo ? ['-extldflags=-static'] : []), ...linkerVariables.map(one => `-X ${one}`)].join(' '),
  ]
  return {
    name: `go-${name.replaceAll('.', '-')}`,
    summary: module.summary,
    needs: [],
    debianPackages: cgo?.debianPackages ?? [],
    usesGo: true,
    ...(module.release && { release: { ...module.release, programs: programs.map(one => one.name) } }),
    coldSeconds: module.coldSeconds,
    inputs: async () => {
      const files = (await readdir(pathOf(sources))).sort()
      const read = (file: string) =>
        readFile(join(pathOf(/^go\.(mod|sum)$/.test(file) ? folder : sources), file), 'utf8')
      const texts = await Promise.all(files.map(read))
      return ['revision 1', ...files, ...texts, ...programs.flatMap(one => [one.name, one.package, ...flags])]
    },
    build: work => {
      const tags = omitTags ? ['-tags', [...goTags, ...omitTags].join(',')] : []
      return compile(work, module, pathOf(sources), [...flags, ...tags])
    },
  }
}

/** One `go build` for all programs, because each call loads and hashes every package again. */
async function compile(work: StepWork, { programs, cgo }: GoModule, cwd: string, flags: string[]): Promise<void> {
  // /tmp may be in memory, and an interrupted Go leaves its files behind.
  const GOTMPDIR = join(work.scratch, 'tmp')
  await rm(GOTMPDIR, { recursive: true, force: true })
  await mkdir(GOTMPDIR)
  const env = { ...goEnvironment, GOTMPDIR, GOTOOLCHAIN: 'local', CGO_ENABLED: cgo ? '1' : '0' }
  const mains = programs.map(program => program.package)
  const go = (verb: string, args: readonly string[], onLine: (line: string) => void) =>
    // Linking a large program prints nothing.
    work.run('go', [verb, ...flags, ...args, ...mains], { cwd, env, silenceSeconds: 3600, onLine })

  const listing = await go('list', ['-deps', '-f', '{{.ImportPath}} {{.Stale}}'], line => {
    if (line.startsWith('go: downloading')) work.progress(line.slice('go: '.length))
  })
  const packages = listing.trim().split('\n')
  const stale = new Set(packages.flatMap(line => /^(\S+) true$/.exec(line)?.[1] ?? []))
  const report = () =>
    work.progress('compiling', { done: packages.length - stale.size, total: packages.length, unit: 'packages' })
  report()

  const jobs = Math.max(1, Math.min(availableParallelism(), Math.floor(totalmem() / bytesPerJob)))
  // With -v, go prints the name of every package that it compiles.
  await go('build', ['-p', String(jobs), '-o', `${work.out}/`], line => {
    if (stale.delete(line)) report()
  })
  for (const program of programs) await rename(join(work.out, nameGivenByGo(program)), join(work.out, program.name))
}

/** The last part of the package's path that is not a major version. */
const nameGivenByGo = (program: GoProgram): string =>
  program.package === '.' ? program.name : basename(program.package.replace(/\/v\d+$/, ''))
