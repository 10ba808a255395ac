// @ts-check
// Plain JavaScript, because `--help` needs it before TypeScript is loaded.
import { existsSync, realpathSync } from 'node:fs'
import { basename, delimiter, dirname, extname, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../..', import.meta.url))

/** Whether andamio is installed as a package of a project, not a checkout. */
export const installed = /[\\/]node_modules[\\/]/.test(root)

/** Set by the command `andamio`. A global, because the bundle has its own copy of this module. */
export const launcher = Symbol.for('andamio.launcher')

/** The programs that `andamio env` puts on the PATH. */
export const programsFolder = join(root, 'playbooks/terminal/bin')

/** Whether this terminal runs `andamio` and the bundled clients without npx. */
export const isOnPath = () =>
  Reflect.get(globalThis, launcher) === 'andamio' || (process.env.PATH ?? '').split(delimiter).includes(programsFolder)

/**
 * Returns the command that starts a playbook or a script, without arguments, so that the user can copy it: `npx andamio
 * up` if that was typed or from a package, `npx zx playbooks/up.mjs` in a checkout, `node site.mjs` for a user's own playbook.
 * @param {string} name
 * @param {readonly string[]} argv
 */
export function calledAs(name, argv = process.argv) {
  const { runner, file } = programIn(argv)
  const ours = ['playbooks', 'scripts'].map(folder => join(root, folder, `${name}.mjs`)).find(path => existsSync(path))
  const own = basename(file, extname(file)) === name && !isOurs(file)
  if (own || ours === undefined) return `${runner} ${word(fromHere(file))}`
  if (isOnPath()) return `andamio ${name}`
  if (installed || launcher in globalThis) return `npx andamio ${name}`
  // From another folder, npx would ask the registry for zx.
  const path = fromHere(ours)
  return `${path.startsWith('..') ? 'node' : 'npx zx'} ${word(path)}`
}

/**
 * Splits a command line. The program's file follows `node`, or zx and its options.
 * @param {readonly string[]} argv
 * @returns {{ runner: string, file: string, args: string[] }}
 */
export function programIn(argv = process.argv) {
  const zx = /(^|[\\/])zx([\\/]build[\\/]cli\.c?js)?$/.test(argv[1] ?? '')
  const found = zx ? argv.findIndex((argument, at) => at > 1 && /\.[cm]?[jt]s$/.test(argument)) : 1
  const at = found < 0 ? 1 : found
  return { runner: zx ? 'npx zx' : 'node', file: argv[at] ?? '', args: argv.slice(at + 1) }
}

/** @param {string} file */
function isOurs(file) {
  const folder = dirname(resolve(file))
  return folder.startsWith(root) || (existsSync(folder) && realpathSync(folder).startsWith(root))
}

/** @param {string} file */
const fromHere = file => relative(process.cwd(), resolve(file))

/**
 * Quotes a path for a shell; like `quote`, but in plain JavaScript.
 * @param {string} path
 */
const word = path => (/^[A-Za-z0-9_/.,:@%+-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`)
