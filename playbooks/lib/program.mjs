// @ts-check
// Plain JavaScript, because it decides how TypeScript is loaded.
import { readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { installed, programIn } from '../../engine/inventory/called-as.mjs'
import { bundleOf, load } from '../../engine/process/bundle.mjs'

const here = dirname(fileURLToPath(import.meta.url))
const entries = { playbook: 'lab/program/playbook.ts', library: 'lab/program/library.ts' }
/** @typedef {{ playbook: typeof import('../../lab/program/playbook.ts'), library: typeof import('../../lab/program/library.ts') }} Parts */
/** Files that load everything else through `loadProgram`. */
const ours = ['cli.mjs', 'playbook.mjs', 'index.mjs', 'program.mjs'].map(name => join(here, name))
/** @type {Promise<string | undefined> | undefined} */
let bundle

/**
 * Loads a main file and its imports in the quickest way: from a bundle. In a checkout, a playbook that imports
 * TypeScript of its own gets the sources instead, because there must be one instance of each module. A package has no
 * sources to import.
 * @template {keyof Parts} Part
 * @param {Part} part
 * @param {string} [command] Each one has its own cache of compiled code.
 * @returns {Promise<Parts[Part]>}
 */
export async function loadProgram(part, command) {
  // Node 14 cannot parse `??=`, and would not get as far as the version check.
  bundle = bundle ?? prepare()
  return load(await bundle, entries[part], command)
}

async function prepare() {
  const program = { name: 'program', entries: Object.values(entries) }
  // Commands import up.mjs at run time, for its plays.
  const playbooks = [programIn().file, join(here, '../up.mjs')]
  return installed || playbooks.every(file => ours.includes(file) || isPlain(file)) ? bundleOf(program) : undefined
}

/**
 * Whether a playbook and the JavaScript files that it imports import no TypeScript, and nothing that is known only at
 * run time.
 * @param {string} file
 * @param {Set<string>} seen
 * @returns {boolean}
 */
export function isPlain(file, seen = new Set()) {
  if (seen.has(file)) return true
  seen.add(file)
  if (!/\.m?js$/.test(file)) return false
  const text = read(file)
    ?.replace(/\/\*[\s\S]*?\*\//g, '')
    .replace(/(^|[^:/'"`])\/\/.*$/gm, '$1')
  if (text === undefined || /\bimport\s*\(\s*[^'"\s]|\brequire\b|\bcreateRequire\b/.test(text)) return false
  const names = [...text.matchAll(/\b(?:from|import)\s*\(?\s*['"]([^'"]+)['"]/g)].map(([, name = '']) => name)
  return names.every(name => {
    if (!/^(\.{0,2}\/|file:)/.test(name)) return true
    const path = name.startsWith('file:') ? fileURLToPath(name) : resolve(dirname(file), name)
    return ours.includes(path) || isPlain(path, seen)
  })
}

/** @param {string} file */
function read(file) {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return undefined
  }
}
