import { existsSync, readFileSync, realpathSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import * as z from 'zod'
import { AndamioError } from '../../engine/errors.ts'

/** The Node of the images, and of the tests. */
const target = 'node26'

interface Bundle {
  /** The project; its packages are in a `node_modules` there or above. */
  readonly root: string
  /** The program's main file, relative to `root`. */
  readonly entry: string
}

/** Everything besides the sources that affects a bundle; callers hash the sources themselves. */
export function bundleInputs({ root, entry }: Bundle): { files: readonly string[]; pinned: readonly string[] } {
  const { files, packages } = sourcesOf(root, entry)
  const pinned = installedPackages(root, [...packages, 'esbuild']).map(({ pinned }) => pinned)
  return { files, pinned: [target, ...pinned] }
}

/** Bundles a TypeScript program and its packages into one ES module. Throws `image-build-failed`. */
export async function bundle({ root, entry }: Bundle, outfile: string): Promise<void> {
  const { build } = await import('esbuild')
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: [entry],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target,
    legalComments: 'eof',
    metafile: true,
    logLevel: 'silent',
  }).catch(error => {
    throw new AndamioError({
      code: 'image-build-failed',
      message: `The program ${entry} could not be bundled.`,
      place: join(root, entry),
      cause: (error as Error).message,
      next: 'Fix the error above, then run again.',
    })
  })
  assertAllInputsHashed({ root, entry }, Object.keys(metafile.inputs))
}

/**
 * The image's tag is a hash of the files found through imports. If the bundler used any other file, edits to that file
 * would not change the tag.
 */
function assertAllInputsHashed({ root, entry }: Bundle, inputs: readonly string[]): void {
  const { files, packages } = sourcesOf(root, entry)
  const names = new Set(installedPackages(root, packages).map(({ name }) => name))
  // Where andamio is an installed package, its dependencies lie beside it: `../zod/index.js`.
  const ownerOf = (input: string): string =>
    (/^(\.\.|node_modules)\//.test(input) && packageIn.exec(join(realpathSync(root), input))?.[1]) || input
  const owners = new Set(inputs.filter(input => !files.includes(input)).map(ownerOf))
  const missing = [...owners].filter(owner => !names.has(owner))
  if (missing.length > 0)
    throw new Error(`the bundle of ${entry} contains ${missing.join(', ')}, which the image tag does not cover`)
}

/** Name of the package that a file belongs to, by the last node_modules in its path. */
const packageIn = /.*\bnode_modules\/((?:@[^/]+\/)?[^/]+)\//

/** Sources of a TypeScript program, found through its imports. */
interface Sources {
  /** The program's own files, relative to `root`, sorted. */
  readonly files: readonly string[]
  /** Packages that they import by name, sorted. */
  readonly packages: readonly string[]
}

/** Static, type-only and dynamic imports, and re-exports. */
const imports = /^(?:import|export|\})[^'"`;]*?\bfrom '([^']+)'|^import '([^']+)'|\bimport\('([^']+)'\)/gm

/** Follows the relative imports of `entry`. Includes type imports, so it finds at least what a bundler does. */
function sourcesOf(root: string, entry: string): Sources {
  const files = new Set<string>([entry])
  const packages = new Set<string>()
  for (const file of files) {
    for (const [, from, bare, dynamic] of readFileSync(join(root, file), 'utf8').matchAll(imports)) {
      const name = from ?? bare ?? dynamic ?? ''
      if (name.startsWith('.')) files.add(relative(root, join(root, dirname(file), name)))
      else if (!name.startsWith('node:')) packages.add(packageOf(name))
    }
  }
  return { files: [...files].sort(), packages: [...packages].sort() }
}

/** `@scope/name/part` -> `@scope/name`. */
const packageOf = (name: string): string =>
  name
    .split('/')
    .slice(0, name.startsWith('@') ? 2 : 1)
    .join('/')

const manifest = z.object({ version: z.string(), dependencies: z.record(z.string(), z.string()).default({}) })

/** A package in its installed version: `zod 4.6.7`. */
type InstalledPackage = { readonly name: string; readonly pinned: string }

/**
 * Returns these packages and all their dependencies, sorted, resolved as Node does from `root`: this works in a
 * checkout and where andamio itself is an installed package without a lock file. Throws if one is not installed.
 */
export function installedPackages(root: string, names: readonly string[]): readonly InstalledPackage[] {
  const found = new Map<string, InstalledPackage>()
  const add = (name: string, from: string): void => {
    const folder = folderOf(name, from)
    if (folder === undefined) throw new Error(`the package ${name} is not installed`)
    if (found.has(folder)) return
    const { version, dependencies } = manifest.parse(JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')))
    found.set(folder, { name, pinned: `${name} ${version}` })
    for (const dependency of Object.keys(dependencies)) add(dependency, folder)
  }
  for (const name of names) add(name, realpathSync(root))
  const all = [...found.values()].sort((one, other) => (one.pinned < other.pinned ? -1 : 1))
  return all.filter(({ pinned }, at) => pinned !== all[at - 1]?.pinned)
}

/** Searches the folder's own `node_modules`, then those of the folders above it. */
function folderOf(name: string, from: string): string | undefined {
  const folder = join(from, 'node_modules', name)
  if (existsSync(join(folder, 'package.json'))) return realpathSync(folder)
  return dirname(from) === from ? undefined : folderOf(name, dirname(from))
}
