import { readFileSync, statSync } from 'node:fs'
import { cp, mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { versions } from '../kube/versions.ts'
import { chooseSource, sourceInputs, unpackSource } from './kernel-source.ts'
import type { MirrorStep, StepWork } from './step.ts'

const labConfig = new URL('./kernel/lab.config', import.meta.url)
const omittedConfig = new URL('./kernel/omitted.config', import.meta.url)
const precompiledHeaders = new URL('./kernel/pch/', import.meta.url)
/** Number of objects in a build with lab.config, for progress only. */
const expectedObjectCount = 1320

const inspected = new Map<string, boolean>()

/** Whether the kernel in this folder has a message of `07-shoot-down-the-tlb.patch`. */
export function hasTlbShootdown(folder: string): boolean {
  const file = join(folder, 'linux')
  const stats = statSync(file, { throwIfNoEntry: false })
  if (!stats) return false
  const identity = [file, stats.size, stats.mtimeMs].join()
  const hasPatch = inspected.get(identity) ?? readFileSync(file).includes('TLB shootdown timed out')
  inspected.set(identity, hasPatch)
  return hasPatch
}

/** Whether the kernel in this folder can label connections, as the policy agent does. */
export const hasConntrackLabels = (folder: string): boolean =>
  readFileSync(join(folder, 'config'), 'utf8').includes('CONFIG_NF_CONNTRACK_LABELS=y')

/**
 * User Mode Linux from Debian's own source package. Debian's ready-made kernels cannot run a cluster: bookworm's uses
 * ptrace only, which makes a Go program start four times slower, and sid's was built without nftables. `kernel/patches`
 * has our changes. Creates `linux` (a program that is the kernel) and `modules/<release>`, which a guest needs as
 * /lib/modules/<release>: everything is built in, but `modprobe overlay` can only know that from there.
 */
export const kernel: MirrorStep = {
  name: 'kernel',
  summary: `User Mode Linux ${versions.linux.version} from Debian's source package`,
  needs: [],
  debianPackages: [
    ...['gcc', 'make', 'flex', 'bison', 'bc', 'xz-utils', 'kmod', 'binutils'],
    ...['libelf-dev', 'libssl-dev', 'patch', 'debian-archive-keyring'],
  ],
  needsPlainPath: true,
  needsRestart: true,
  coldSeconds: 385,
  chooseSource: work => chooseSource(work),
  inputs: async cacheFolder => {
    const { version, patches } = await sourceInputs(cacheFolder)
    return ['revision 1', version, await readFile(labConfig, 'utf8'), ...patches]
  },
  build: async work => {
    const tree = await unpackSource(work)
    const isPrecompiled = await canPrecompileHeaders(work, tree)
    if (isPrecompiled) await cp(precompiledHeaders, join(tree, 'pch'), { recursive: true })
    const compiler = isPrecompiled ? [`CC=sh ${join(tree, 'pch', 'cc')}`] : []
    const make = (targets: readonly string[], onLine?: (line: string) => void) =>
      work.run('make', ['ARCH=um', `-j${availableParallelism()}`, ...compiler, ...targets], {
        cwd: tree,
        ...(onLine ? { onLine } : {}),
      })

    await make(['defconfig'])
    // Copies, because merge_config.sh splits its arguments at spaces, which the checkout's path may contain.
    await cp(labConfig, join(tree, 'lab.config'))
    await cp(omittedConfig, join(tree, 'omitted.config'))
    const merge = ['-m', '-Q', '.config', 'lab.config', 'omitted.config']
    await work.run('./scripts/kconfig/merge_config.sh', merge, { cwd: tree })
    await make(['olddefconfig'])
    const missing = missingOptions(await readFile(labConfig, 'utf8'), await readFile(join(tree, '.config'), 'utf8'))
    if (missing.length > 0) throw new Error(`these kernel options were not applied: ${missing.join(', ')}`)

    if (isPrecompiled) await make(['PRECOMPILE=1', 'kernel/exit.o'])
    const compiled = new Set(await compiledObjects(tree))
    await make(['linux'], line => {
      const [, object] = /^ {2}CC +(\S+)$/.exec(line) ?? []
      if (object === undefined) return
      const { size: done } = compiled.add(object)
      work.progress('compiling', { done, total: Math.max(expectedObjectCount, done), unit: 'objects' })
    })
    await work.run('strip', ['-o', join(work.out, 'linux'), 'linux'], { cwd: tree })
    await cp(join(tree, '.config'), join(work.out, 'config'))
    await writeModulesFolder(work, tree)
  },
}

/**
 * A macro that a file defines before its includes does not reach a precompiled header, and gcc does not warn. So
 * precompiled headers are used only with the Linux and gcc versions whose kernel has passed `npm run e2e -- kernel`.
 */
export const isTestedWithPrecompiledHeaders = (linux: string, gcc: string): boolean =>
  /^7\.2\./.test(linux) && /^(12|16)\./.test(gcc)

async function canPrecompileHeaders(work: StepWork, tree: string): Promise<boolean> {
  const linux = await work.run('make', ['--silent', 'kernelversion'], { cwd: tree })
  return isTestedWithPrecompiledHeaders(linux, await work.run('gcc', ['-dumpfullversion']))
}

/**
 * The C objects that an earlier attempt has compiled, which make does not list again. Excludes the build's own tools.
 */
export async function compiledObjects(tree: string): Promise<readonly string[]> {
  const files = new Set(await readdir(tree, { recursive: true }))
  const isCounted = (file: string) => /\.o$/.test(file) && !/^(?:scripts|tools)\//.test(file)
  return [...files].filter(file => isCounted(file) && files.has(file.replace(/o$/, 'c')))
}

async function writeModulesFolder(work: StepWork, tree: string): Promise<void> {
  const release = (await readFile(join(tree, 'include/config/kernel.release'), 'utf8')).trim()
  const folder = join(work.out, 'modules', release)
  await mkdir(folder, { recursive: true })
  for (const file of ['modules.builtin', 'modules.builtin.modinfo']) await cp(join(tree, file), join(folder, file))
  await writeFile(join(folder, 'modules.order'), '')
  // depmod expects /lib/modules below its base; this temporary base has it.
  const base = join(work.scratch, 'depmod')
  await mkdir(join(base, 'lib'), { recursive: true })
  await work.run('ln', ['-sfn', join(work.out, 'modules'), join(base, 'lib', 'modules')])
  await work.run('depmod', ['-b', base, release])
}

/**
 * Lines of the wanted kernel configuration that are missing in the final one. Kconfig silently drops options with unmet
 * dependencies; a lab without nftables would then fail an hour later, in kube-proxy.
 */
export function missingOptions(desired: string, final: string): readonly string[] {
  const finalLines = new Set(final.split('\n'))
  return desired.split('\n').filter(line => {
    const off = /^# (CONFIG_\w+) is not set$/.exec(line)
    // An option whose menu was removed has no line at all: it is off, too.
    if (off) return new RegExp(`^${off[1]}=`, 'm').test(final)
    return line.startsWith('CONFIG_') && !finalLines.has(line)
  })
}
