// @ts-check
// Plain JavaScript, because it decides how TypeScript is loaded.
import { createHash, randomBytes } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { homedir } from 'node:os'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { cachedDataVersionTag } from 'node:v8'
import { Script } from 'node:vm'

/**
 * A program: its folder in the cache, its main files, relative to the project, and replacements for packages.
 * @typedef {{ readonly name: string, readonly entries: readonly string[], readonly alias?: Record<string, string> }} Program
 */

/**
 * Record of the files a bundle was made of, each with its size, times and inode at that moment.
 * @typedef {{ root: string, folder: string, inputs: [path: string, state: string][] }} Manifest
 */

const root = fileURLToPath(new URL('../..', import.meta.url))
const here = fileURLToPath(import.meta.url)
/** Whether andamio is installed as a package of a project, not a checkout. */
const installed = /[\\/]node_modules[\\/]/.test(root)
/** Longer than any run, which may load a part of its bundle late. */
const keptMilliseconds = 4 * 60 * 60 * 1000
const scriptName = 'bundle.js'

/** @typedef {Record<string, () => Promise<any>>} Loaders */
/** @type {Map<string, Loaders>} */
const scripts = new Map()
/** @type {Map<string, Script>} */
const uncached = new Map()

/**
 * Returns the folder of a program's bundle: one script loads many times as fast as hundreds of small modules, and
 * Node strips no types below `node_modules`. The cache keeps the bundle until a source or a package changes. Undefined
 * where there is none that fits.
 * @param {Program} program
 * @returns {string | undefined}
 */
export function findBundle(program) {
  const cache = cacheOf(program)
  const record = join(cache, 'current.json')
  /** @type {Manifest | undefined} */
  const manifest = isPrivate(cache) && isPrivate(record) ? parsed(read(record)) : undefined
  return manifest?.inputs.every(([path, state]) => stateOf(path) === state) ? manifest.folder : undefined
}

/**
 * Returns the same, made if there is none. Where the cache cannot be written, it says so and returns undefined: the sources
 * do as well, but take seconds to load.
 * @param {Program} program
 * @returns {Promise<string | undefined>}
 */
export async function bundleOf(program) {
  const found = findBundle(program)
  if (found !== undefined) return found
  const cache = cacheOf(program)
  const out = join(cache, `${Date.now()}-${randomBytes(4).toString('hex')}`)
  try {
    return await make(program, cache, out)
  } catch (error) {
    if (look(out) !== undefined) rmSync(out, { recursive: true })
    const [reason] = (error instanceof Error ? error.message : String(error)).split('\n')
    process.stderr.write(
      `This program starts slowly, because it could not be prepared in ${cache} (${reason}).\n` +
        'XDG_CACHE_HOME can name another folder.\n',
    )
    return undefined
  }
}

/**
 * Loads a main file of a program: from the bundle, or from its source without one.
 * @param {string | undefined} bundle
 * @param {string} entry
 */
export async function load(bundle, entry) {
  if (bundle !== undefined) {
    if (!scripts.has(bundle)) scripts.set(bundle, runScript(bundle))
    return scripts.get(bundle)?.[entry]?.()
  }
  if (installed || !Reflect.get(process.features, 'typescript')) (await import('tsx/esm/api')).register()
  return import(pathToFileURL(join(root, entry)).href)
}

/**
 * Runs a bundle's script, with V8's code cache if there is one, and returns a loader for each main file.
 * @param {string} bundle
 * @returns {Loaders}
 */
function runScript(bundle) {
  const filename = join(bundle, scriptName)
  const cacheFile = codeCacheOf(bundle)
  const cachedData = isPrivate(cacheFile) ? readFileSync(cacheFile) : undefined
  const script = new Script(readFileSync(filename).toString('latin1'), { filename, cachedData })
  if (cachedData === undefined || script.cachedDataRejected) {
    uncached.set(bundle, script)
    process.once('exit', saveCodeCaches)
  }
  const module = { exports: {} }
  script.runInThisContext()(module, createRequire(here), (/** @type {string} */ url) => import(url))
  return module.exports
}

/**
 * V8 compiles a function at its first call, so each command has a cache of its own. It fits only one version of V8 and
 * its flags.
 * @param {string} bundle
 */
const codeCacheOf = bundle => join(bundle, `${basename(process.argv[1] ?? '')}.${cachedDataVersionTag()}.cache`)

/** Saves what V8 has compiled so far of the bundles that had no code cache. Happens at the exit, if not before. */
export function saveCodeCaches() {
  for (const [bundle, script] of uncached) {
    const file = codeCacheOf(bundle)
    try {
      writeFileSync(`${file}.${process.pid}`, script.createCachedData(), { mode: 0o600, flush: true })
      renameSync(`${file}.${process.pid}`, file)
    } catch {
      // Without it, the next run only starts more slowly.
    }
  }
  uncached.clear()
}

/**
 * Each checkout and each installation has its own.
 * @param {Program} program
 */
function cacheOf({ name }) {
  const caches = process.env.XDG_CACHE_HOME || join(homedir(), '.cache')
  return join(caches, 'andamio', name, createHash('sha256').update(root).digest('hex').slice(0, 16))
}

/**
 * @param {Program} program
 * @param {string} cache
 * @param {string} out
 */
async function make({ entries, alias = {} }, cache, out) {
  const began = Date.now()
  mkdirSync(cache, { recursive: true, mode: 0o700 })
  if (!isPrivate(cache)) throw new Error('other users can write to it')
  const { build } = await import('esbuild')
  const { metafile, outputFiles } = await build({
    absWorkingDir: root,
    stdin: { contents: `module.exports = { ${entries.map(loaderOf)} }`, resolveDir: root },
    alias,
    write: false,
    bundle: true,
    format: 'cjs',
    supported: { 'dynamic-import': false },
    platform: 'node',
    target: 'node20',
    metafile: true,
    logLevel: 'silent',
    banner: { js: '(function (module, require, importModule) { "use strict";' },
    footer: { js: '})' },
    external: ['cpu-features', '*.node'],
    plugins: [inPlace],
  })
  const sources = Object.keys(metafile.inputs).filter(path => path !== '<stdin>')
  const inputs = [...new Set([here, ...sources.map(path => changesWith(resolve(root, path)))])]
  // The bundle may or may not contain a source that was written in the meantime.
  if (inputs.some(path => statSync(path).ctimeMs >= began - 50)) return undefined
  mkdirSync(out)
  writeFileSync(join(out, scriptName), toAscii(outputFiles[0]?.text ?? ''))
  /** @type {Manifest} */
  const manifest = { root, folder: out, inputs: inputs.map(path => [path, stateOf(path)]) }
  writeFileSync(`${out}.json`, JSON.stringify(manifest), { mode: 0o600 })
  renameSync(`${out}.json`, join(cache, 'current.json'))
  forget(cache, out)
  return out
}

/**
 * Escapes what esbuild leaves, in comments and regular expressions: one such character would double the size of the whole
 * text in memory.
 * @param {string} code
 */
const toAscii = code =>
  code.replace(/[\u0080-\uffff]/g, character => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)

/**
 * esbuild runs a module that is imported like this only when it is asked for.
 * @param {string} entry
 */
const loaderOf = entry => `${JSON.stringify(entry)}: () => import(${JSON.stringify(`./${entry}`)})`

/**
 * Maps a file of a package to the package.json, which changes with the whole package, whichever program installs it.
 * @param {string} path
 */
function changesWith(path) {
  const inside = relative(root, path)
  if (!/^(\.\.|node_modules)[\\/]/.test(inside)) return path
  const [folder] = /^.*[\\/]node_modules[\\/](@[^\\/]+[\\/])?[^\\/]+/.exec(path) ?? []
  return folder === undefined ? path : join(folder, 'package.json')
}

/**
 * Programs that cannot be bundled are found where they are, and so are the files beside a source. A script cannot
 * import, so a module that is named at run time is imported by the function that `runScript` hands it.
 * @type {import('esbuild').Plugin}
 */
const inPlace = {
  name: 'in-place',
  setup(build) {
    build.onResolve({ filter: /^(esbuild|tsx)(\/|$)/ }, ({ path }) => ({
      path: createRequire(here).resolve(path),
      external: true,
    }))
    build.onLoad({ filter: /\.([cm]?js|ts)$/ }, ({ path }) => {
      const text = readFileSync(path, 'utf8')
      const isOurs = path.endsWith('.ts')
      const contents = (isOurs ? text.replace(/\bimport\((?!\s*['"])/g, 'importModule(') : text)
        .replace(/\bimport\.meta\.url\b/g, () => JSON.stringify(pathToFileURL(path).href))
        .replace(/\b__dirname\b/g, () => JSON.stringify(dirname(path)))
      return contents === text ? undefined : { contents, loader: isOurs ? 'ts' : 'js' }
    })
  },
}

/**
 * Removes earlier bundles of this program, and those of checkouts and installations that no longer exist.
 * @param {string} cache
 * @param {string} current
 */
function forget(cache, current) {
  const remove = (/** @type {string} */ path) => rmSync(path, { recursive: true, force: true })
  for (const name of readdirSync(cache)) {
    const path = join(cache, name)
    const age = Date.now() - Number.parseInt(name, 10)
    if (path !== current && /^\d+-/.test(name) && age > keptMilliseconds) remove(path)
  }
  for (const name of readdirSync(dirname(cache))) {
    const path = join(dirname(cache), name)
    const checkout = parsed(read(join(path, 'current.json')))?.root
    // The first release kept the file manager's client as one file here.
    if (/^[0-9a-f]{32}\.mjs$/.test(name) || (checkout !== undefined && stateOf(checkout) === 'gone')) remove(path)
  }
}

/** @param {string} path */
function stateOf(path) {
  const found = look(path)
  return found ? [found.size, found.mtimeNs, found.ctimeNs, found.ino].join(' ') : 'gone'
}

/**
 * Whether no other user can have written it.
 * @param {string} path
 */
function isPrivate(path) {
  const found = look(path)
  return found !== undefined && Number(found.uid) === process.getuid?.() && (Number(found.mode) & 0o022) === 0
}

/** @param {string} path */
function look(path) {
  try {
    return statSync(path, { bigint: true })
  } catch {
    return undefined
  }
}

/** @param {string} path */
function read(path) {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return undefined
  }
}

/** @param {string | undefined} text */
function parsed(text) {
  try {
    return text === undefined ? undefined : JSON.parse(text)
  } catch {
    return undefined
  }
}
