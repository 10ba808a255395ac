// @ts-check
// Plain JavaScript, because it decides how TypeScript is loaded.
import { readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { installed, programIn } from '../../engine/inventory/called-as.mjs'
import { bundleOf, load } from '../../engine/process/bundle.mjs'
import { watchOutput } from '../../engine/process/output.mjs'
import { commandsByName } from '../../lab/program/commands.mjs'

const here = dirname(fileURLToPath(import.meta.url))
const scripts = [...commandsByName].flatMap(([name, { program }]) => (program ? [[name, program]] : []))
/** @type {Record<string, string>} */
const entries = {
  playbook: 'lab/program/playbook.ts',
  library: 'lab/program/library.ts',
  ...Object.fromEntries(scripts),
}
/**
 * @typedef {{
 *   playbook: typeof import('../../lab/program/playbook.ts'),
 *   library: typeof import('../../lab/program/library.ts'),
 *   [script: string]: any,
 * }} Parts
 */
/** Files that load everything else through `loadProgram`. */
const ours = ['playbook.mjs', 'index.mjs', 'lab-plays.mjs', 'program.mjs'].map(name => join(here, name))
/** @type {Promise<string | undefined> | undefined} */
let bundle

/**
 * Runs `main` with the arguments of this process, which ends with its status.
 * @param {(args: readonly string[]) => Promise<number>} main
 */
export async function asProgram(main) {
  watchOutput()
  process.exitCode = await main(programIn().args)
  // Sockets that a library keeps open must not keep the process alive after the last output.
  if (process.exitCode !== 0) process.stdout.write('', () => process.exit())
}

/**
 * Loads a main file and its imports in the quickest way: from a bundle. In a checkout, a playbook that imports
 * TypeScript of its own gets the sources instead, because there must be one instance of each module. A package has no
 * sources to import.
 * @template {string} Part
 * @param {Part} part
 * @returns {Promise<Parts[Part]>}
 */
export async function loadProgram(part) {
  // Node 14 cannot parse `??=`, and would not get as far as the version check.
  bundle = bundle ?? prepare()
  return load(await bundle, entries[part] ?? part)
}

async function prepare() {
  const program = { name: 'program', entries: Object.values(entries) }
  // Other playbooks import up.mjs at run time, for its plays.
  const playbooks = [programIn().file, join(here, '../up.mjs')]
  return installed || playbooks.every(file => isPlain(file)) ? bundleOf(program) : undefined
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
