// @ts-check
// Makes a bundle: node bundle-maker.mjs PROGRAM CACHE. Prints its folder, or with status 1 the reason. A process of its
// own, because the heap that this work needs would stay with the run that follows.
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { isPrivate, parsed, read, root, scriptName, stateOf } from './bundle.mjs'

/** @import { Manifest, Program } from './bundle.mjs' */

const here = fileURLToPath(import.meta.url)
const loader = join(dirname(here), 'bundle.mjs')
/** Another run may have just found an older bundle, or not yet written its code cache. */
const keptMilliseconds = 4 * 60 * 60 * 1000

/**
 * Returns `out`, or undefined if a source has changed meanwhile.
 * @param {Program} program
 * @param {string} cache
 * @param {string} out
 */
async function make({ entries, alias = {} }, cache, out) {
  const began = Date.now()
  mkdirSync(cache, { recursive: true, mode: 0o700 })
  if (!isPrivate(cache)) throw new Error('other users can write to it')
  const { build } = await import('esbuild')
  const script = join(out, scriptName)
  const { metafile } = await build({
    absWorkingDir: root,
    stdin: { contents: mainOf(entries), resolveDir: root },
    alias,
    outfile: script,
    bundle: true,
    format: 'cjs',
    supported: { 'dynamic-import': false },
    platform: 'node',
    target: 'node26',
    // Keep names for stack traces, and keep lines short, because Node prints the line of an uncaught error.
    minifyWhitespace: true,
    lineLimit: 200,
    metafile: true,
    logLevel: 'silent',
    banner: { js: '(function (module, require, importModule) { "use strict";' },
    footer: { js: '})' },
    external: ['cpu-features', '*.node'],
    plugins: [inPlace],
  })
  const sources = Object.keys(metafile.inputs).filter(path => path !== '<stdin>')
  const inputs = [...new Set([here, loader, ...sources.map(path => changesWith(resolve(root, path)))])]
  // The bundle may or may not contain a source that was written in the meantime.
  if (inputs.some(path => statSync(path).ctimeMs >= began - 50)) {
    rmSync(out, { recursive: true })
    return undefined
  }
  writeFileSync(script, toAscii(readFileSync(script)), { encoding: 'latin1', flush: true })
  /** @type {Manifest} */
  const manifest = { root, folder: out, inputs: [...inputs, script].map(path => [path, stateOf(path)]) }
  writeFileSync(`${out}.json`, JSON.stringify(manifest), { mode: 0o600, flush: true })
  renameSync(`${out}.json`, join(cache, 'current.json'))
  forget(cache, out)
  return out
}

/**
 * Escapes the non-ASCII characters that esbuild leaves in comments and regular expressions: a single one would double
 * the text's size in memory.
 * @param {Buffer} code
 */
function toAscii(code) {
  const escaped = (/** @type {string} */ unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
  return code
    .toString('latin1')
    .replace(/[\x80-\xff]+/g, bytes => Buffer.from(bytes, 'latin1').toString().replace(/./gs, escaped))
}

/**
 * esbuild runs a dynamically imported module lazily, but keeps its unused code. So a single entry is imported
 * statically, which drops most of the AWS SDK.
 * @param {readonly string[]} entries
 */
function mainOf(entries) {
  const [first] = entries.map(entry => JSON.stringify(`./${entry}`))
  const loaders = entries.map(entry => {
    const module = entries.length === 1 ? 'only' : `import(${JSON.stringify(`./${entry}`)})`
    return `${JSON.stringify(entry)}: async () => ${module}`
  })
  return `${entries.length === 1 ? `import * as only from ${first}` : ''}\nmodule.exports = { ${loaders} }`
}

/**
 * Maps a package's file to its package.json, which changes with the package under any package manager.
 * @param {string} path
 */
function changesWith(path) {
  const inside = relative(root, path)
  if (!/^(\.\.|node_modules)[\\/]/.test(inside)) return path
  const [folder] = /^.*[\\/]node_modules[\\/](@[^\\/]+[\\/])?[^\\/]+/.exec(path) ?? []
  return folder === undefined ? path : join(folder, 'package.json')
}

/**
 * Keeps the original paths of packages that cannot be bundled or are too large, and of files beside a source. A script
 * cannot import, so a module named at run time is loaded by a function that bundle.mjs passes in.
 * @type {import('esbuild').Plugin}
 */
const inPlace = {
  name: 'in-place',
  setup(build) {
    build.onResolve({ filter: /^esbuild(\/|$)/ }, ({ path }) => ({
      path: createRequire(here).resolve(path),
      external: true,
    }))
    build.onLoad({ filter: /\.([cm]?js|ts)$/ }, ({ path }) => {
      const bytes = readFileSync(path)
      if (!['import.meta.url', '__dirname', '__filename', 'import('].some(word => bytes.includes(word)))
        return undefined
      const text = bytes.toString()
      const isOurs = path.endsWith('.ts')
      const contents = (isOurs ? text.replace(/\bimport\((?!\s*['"])/g, 'importModule(') : text)
        .replace(/\bimport\.meta\.url\b/g, () => JSON.stringify(pathToFileURL(path).href))
        .replace(/\b__dirname\b/g, () => JSON.stringify(dirname(path)))
        .replace(/\b__filename\b/g, () => JSON.stringify(path))
      return { contents, loader: isOurs ? 'ts' : 'js' }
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
    if (checkout !== undefined && stateOf(checkout) === 'gone') remove(path)
  }
}

const [program = '', cache = ''] = process.argv.slice(2)
const out = join(cache, `${Date.now()}-${randomBytes(4).toString('hex')}`)
try {
  process.stdout.write((await make(JSON.parse(program), cache, out)) ?? '')
} catch (error) {
  if (existsSync(out)) rmSync(out, { recursive: true })
  process.stdout.write(error instanceof Error ? error.message : String(error))
  process.exitCode = 1
}
