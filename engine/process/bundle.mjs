// @ts-check
// Plain JavaScript, because it decides how TypeScript is loaded.
import './node-version.mjs'
import { createHash } from 'node:crypto'
import { readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { homedir } from 'node:os'
import { basename, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { cachedDataVersionTag } from 'node:v8'
import { Script } from 'node:vm'
import { enableTypeScript, provideAndamio } from './module-hooks.mjs'

/**
 * A program: its folder in the cache, its main files, relative to the project, and replacements for packages.
 * @typedef {{ readonly name: string, readonly entries: readonly string[], readonly alias?: Record<string, string> }} Program
 */

/**
 * Record of the files a bundle was made of, each with its size, times and inode at that moment.
 * @typedef {{ root: string, folder: string, inputs: [path: string, state: string][] }} Manifest
 */

export const root = fileURLToPath(new URL('../..', import.meta.url))
const here = fileURLToPath(import.meta.url)
/** Whether andamio is installed as a package of a project, not a checkout. */
const installed = /[\\/]node_modules[\\/]/.test(root)
export const scriptName = 'bundle.js'

/** @typedef {Record<string, () => Promise<any>>} Loaders */
/** @type {Map<string, Loaders>} */
const scripts = new Map()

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
 * Like `findBundle`, but builds a missing bundle. If the cache is not writable, reports that and returns undefined: the
 * sources work too, but take seconds to load.
 * @param {Program} program
 * @returns {Promise<string | undefined>}
 */
export async function bundleOf(program) {
  const found = findBundle(program)
  if (found !== undefined) return found
  const cache = cacheOf(program)
  const maker = fileURLToPath(new URL('./bundle-maker.mjs', import.meta.url))
  const { execFile } = await import('node:child_process')
  try {
    const { stdout } = await promisify(execFile)(process.execPath, [maker, JSON.stringify(program), cache])
    return stdout || undefined
  } catch (error) {
    const { stdout, message } = /** @type {Error & { stdout?: string }} */ (error)
    const [reason] = (stdout || message).split('\n')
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
 * @param {string} command
 */
export async function load(bundle, entry, command = basename(process.argv[1] ?? '')) {
  provideAndamio()
  if (bundle !== undefined) {
    if (!scripts.has(bundle)) scripts.set(bundle, runScript(bundle, command))
    return scripts.get(bundle)?.[entry]?.()
  }
  if (installed || !process.features.typescript) enableTypeScript()
  return import(pathToFileURL(join(root, entry)).href)
}

/**
 * Runs a bundle's script, with V8's code cache if there is one, and returns a loader for each main file.
 * @param {string} bundle
 * @param {string} command
 * @returns {Loaders}
 */
function runScript(bundle, command) {
  const filename = join(bundle, scriptName)
  // V8 compiles a function at its first call, so each command has a cache of its own. It fits only one version of V8.
  const cacheFile = join(bundle, `${encodeURIComponent(command)}.${cachedDataVersionTag()}.cache`)
  const cachedData = isPrivate(cacheFile) ? readFileSync(cacheFile) : undefined
  const script = new Script(readFileSync(filename).toString('latin1'), { filename, cachedData })
  if (cachedData === undefined || script.cachedDataRejected)
    process.once('exit', () => saveCodeCache(cacheFile, script))
  const module = { exports: {} }
  script.runInThisContext()(module, createRequire(here), (/** @type {string} */ url) => import(url))
  return module.exports
}

/**
 * Saves the code that V8 has compiled so far.
 * @param {string} file
 * @param {Script} script
 */
function saveCodeCache(file, script) {
  try {
    writeFileSync(`${file}.${process.pid}`, script.createCachedData(), { mode: 0o600, flush: true })
    renameSync(`${file}.${process.pid}`, file)
  } catch {
    // Without it, the next run only starts more slowly.
  }
}

/**
 * Each checkout and each installation has its own.
 * @param {Program} program
 */
function cacheOf({ name }) {
  const caches = process.env.XDG_CACHE_HOME || join(homedir(), '.cache')
  return join(caches, 'andamio', name, createHash('sha256').update(root).digest('hex').slice(0, 16))
}

/** @param {string} path */
export function stateOf(path) {
  const found = tryStat(path)
  return found ? [found.size, found.mtimeNs, found.ctimeNs, found.ino].join(' ') : 'gone'
}

/**
 * Whether no other user can have written it.
 * @param {string} path
 */
export function isPrivate(path) {
  const found = tryStat(path)
  return found !== undefined && Number(found.uid) === process.getuid?.() && (Number(found.mode) & 0o022) === 0
}

/** @param {string} path */
function tryStat(path) {
  try {
    return statSync(path, { bigint: true })
  } catch {
    return undefined
  }
}

/** @param {string} path */
export function read(path) {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return undefined
  }
}

/** @param {string | undefined} text */
export function parsed(text) {
  try {
    return text === undefined ? undefined : JSON.parse(text)
  } catch {
    return undefined
  }
}
