import { existsSync, readdirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { AndamioError } from '../../engine/errors.ts'
import type { Emit } from '../../engine/report/events.ts'
import { readText } from '../../engine/state/text-file.ts'
import type { GoToolchainSource, GoVariables, ImageProgram, ImageSource } from './program.ts'
import { fileChecksums, runTool, tryTool } from './tool.ts'

/** With these tags, programs that use cgo share their compiled packages with those that do not. */
export const goTags = ['netgo', 'osusergo']

/**
 * Environment of every Go build, of images and of the mirror: Go's cache shares a compiled package only between builds
 * with the same flags.
 */
export const goEnvironment = {
  // The linker drops debug information, so the compiler need not write it. Modules stay writable, for `rm -r`.
  GOFLAGS: `-tags=${goTags.join(',')} -gcflags=all=-dwarf=false -modcacherw`,
  // Compiler and linker trade memory for time.
  GOGC: '400',
  GOMEMLIMIT: '2GiB',
  GOWORK: 'off',
  CGO_ENABLED: '0',
}

/** Without paths, symbols and build ids: the same sources and compiler give the same bytes. */
const reproducible = ['-trimpath', '-buildvcs=false', '-ldflags=-s -w -buildid=']

/**
 * A Go program, compiled statically into the build context. It is either a module, named after the last part of the
 * module path, or a package in a module, named after its folder. That package may also be another project's, named as a
 * `tool` in go.mod.
 */
export const goProgram: ImageProgram = {
  detect: (folder, files) =>
    files.includes('go.mod') || (isPackage(folder) && (files.includes('main.go') || toolIn(folder) !== undefined)),
  outputName: folder => (isPackage(folder) ? basename(folder) : moduleName(folder)),
  excludes: path => path.endsWith('_test.go'),
  hashInputs: folder => (isPackage(folder) ? fileChecksums(dirname(folder), goSources(dirname(folder))) : []),
  requireTools: async (source, toolchain) => void (await chooseGo(source, toolchain)),
  hostBuild: ({ name, folder }) => ({
    name: `${name}-program`,
    folder: isPackage(folder) ? dirname(folder) : folder,
    dockerfile: fileURLToPath(new URL('./toolchains/go/Dockerfile', import.meta.url)),
    args: {
      PACKAGE: toolIn(folder) ?? (isPackage(folder) ? `./${basename(folder)}` : '.'),
      PROGRAM: goProgram.outputName(folder),
    },
  }),
  build: compileGo,
}

/** Compiles the program into a folder. With `emit`, it reports the packages that Go's cache lacks, and the time left. */
export async function compileGo(
  source: ImageSource,
  into: string,
  toolchain?: GoToolchainSource,
  emit?: Emit,
): Promise<void> {
  const { name, folder, platform } = source
  const provideGo = await chooseGo(source, toolchain)
  const [GOOS = '', GOARCH = ''] = platform.split('/')
  const options = { cwd: folder, timeoutSeconds: 1800, env: { ...goEnvironment, ...(await provideGo()), GOOS, GOARCH } }
  const target = [...reproducible, '-mod=readonly', toolIn(folder) ?? '.']
  // A failure of `go list` is ignored: `go build` reports the same error.
  const listing =
    emit && (await tryTool('go', ['list', '-deps', '-f', '{{if .Stale}}{{.ImportPath}}{{end}}', ...target], options))
  const stale = new Set(listing?.stdout.match(/\S+/g))
  const [total, began] = [stale.size, performance.now()]
  const seconds = () => (performance.now() - began) / 1000
  const report = (fields: object) =>
    emit?.({ type: 'progress', task: `program ${name}`, seconds: seconds(), ...fields })
  // With -v, go prints the name of every package that it compiles.
  function onLine(line: string): void {
    if (stale.delete(line)) report({ detail: describeCompiling(total - stale.size, total, seconds()) })
  }
  try {
    await runTool('go', ['build', '-v', '-o', join(into, goProgram.outputName(folder)), ...target], {
      ...options,
      onLine,
    })
    report({ detail: 'built', ended: 'ok' })
  } catch (error) {
    report({ ended: 'failed' })
    throw error
  }
}

function describeCompiling(done: number, total: number, seconds: number): string {
  const minutesLeft = Math.max(1, Math.round((seconds * (total - done)) / done / 60))
  // The first packages are too few for an estimate.
  return `compiling ${done} of ${total} packages${done < total / 10 ? '' : `, about ${minutesLeft} min left`}`
}

/** Whether the module's go.mod is in the folder above, where other programs may share its packages. */
const isPackage = (folder: string): boolean =>
  !existsSync(join(folder, 'go.mod')) && existsSync(join(dirname(folder), 'go.mod'))

/** The `tool` package in the parent folder's go.mod whose path ends with this folder's name. */
const toolIn = (folder: string): string | undefined => {
  if (!isPackage(folder)) return undefined
  const tool = new RegExp(`^(?:tool )?\\s*([\\w.-]+/\\S+/${basename(folder)})$`, 'm')
  return tool.exec(readText(join(dirname(folder), 'go.mod')))?.[1]
}

const goSources = (module: string): readonly string[] =>
  readdirSync(module, { recursive: true, encoding: 'utf8' })
    .filter(path => /(\.go|^go\.(mod|sum))$/.test(path) && !goProgram.excludes(path))
    .sort()

function moduleName(folder: string): string {
  const module = /^module\s+(\S+)/m.exec(readText(join(folder, 'go.mod')))?.[1]
  if (!module) throw new TypeError(`${join(folder, 'go.mod')} names no module`)
  return module.split('/').at(-1) ?? module
}

/** Since 1.21, Go downloads the toolchain that a module needs. */
const oldestGoMinor = 21

/** Returns a function that provides Go, downloading it only if necessary. Reads only. Throws `go-missing`. */
async function chooseGo({ name }: ImageSource, toolchain?: GoToolchainSource): Promise<() => Promise<GoVariables>> {
  const found = await toolchain?.find()
  if (found) return async () => found
  const { code, stdout, stderr } = await tryTool('go', ['version'], { timeoutSeconds: 20 })
  const isTooOld = Number(/\bgo1\.(\d+)/.exec(stdout)?.[1]) < oldestGoMinor
  const isUsable = code === 0 && !isTooOld
  const offline = `Without a network, import a mirror archive of this release that has the image ${name}.`
  function fallBack(error: unknown): GoVariables {
    // The installed Go may still be new enough for this module.
    if (isUsable) return {}
    if (!(error instanceof AndamioError)) throw error
    throw new AndamioError({ ...error.failure, next: `${error.failure.next ?? ''} ${offline}`.trim() }, error.exit)
  }
  if (toolchain && (await toolchain.canFetch())) return () => toolchain.fetch().catch(fallBack)
  if (isUsable) return async () => ({})
  throw new AndamioError({
    code: 'go-missing',
    message: `The image ${name} contains a Go program, and Go is ${isTooOld ? 'too old' : 'not installed'} here.`,
    cause: (isTooOld ? stdout : stderr).trim(),
    next: `Install Go 1.27 or newer (https://go.dev/dl), or set \`source: upstream\`: a host of the lab then builds the images. ${offline}`,
  })
}
