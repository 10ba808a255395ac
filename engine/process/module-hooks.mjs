// @ts-check
// How Node finds andamio for users' files, and loads their TypeScript. Plain JavaScript, because it may have to load
// ours too.
import { readFileSync } from 'node:fs'
import { createRequire, registerHooks, setSourceMapsSupport } from 'node:module'

/** @import { LoadHookSync, ResolveHookSync } from 'node:module' */

/**
 * `import 'andamio'` means the installation that runs, whether the importer has a node_modules or not: a role of
 * another copy would not be recognized. Node resolves a package's own name inside that package.
 * @type {ResolveHookSync}
 */
const resolve = (specifier, context, next) =>
  next(specifier, specifier === 'andamio' ? { ...context, parentURL: import.meta.url } : context)

/**
 * Node's own type stripping refuses enums and files below node_modules, and follows the `"type": "commonjs"` of
 * `npm init`.
 * @type {LoadHookSync}
 */
const load = (url, context, next) =>
  /^file:[^?#]*\.m?ts($|[?#])/.test(url)
    ? { format: 'module', source: compile(url), shortCircuit: true }
    : next(url, context)

/** @param {string} url */
function compile(url) {
  /** @type {typeof import('esbuild')} */
  const { transformSync } = createRequire(import.meta.url)('esbuild')
  const source = readFileSync(new URL(url))
  try {
    return transformSync(source, { loader: 'ts', target: 'node26', sourcefile: url, sourcemap: 'inline' }).code
  } catch (error) {
    const [{ text, location } = {}] = /** @type {import('esbuild').TransformFailure} */ (error).errors ?? []
    if (!location) throw error
    const stack = `SyntaxError: ${text}\n    at ${url}:${location.line}:${location.column + 1}`
    throw Object.assign(new SyntaxError(text), { stack })
  }
}

/** @type {{ resolve?: unknown, load?: unknown }} */
const registered = {}

export function provideAndamio() {
  registered.resolve ??= registerHooks({ resolve })
}

export function enableTypeScript() {
  setSourceMapsSupport(true, { nodeModules: true })
  registered.load ??= registerHooks({ load })
}
