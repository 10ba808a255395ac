// @ts-check
// Plain JavaScript, because `--help` needs it before TypeScript is loaded.
import { existsSync } from 'node:fs'
import { delimiter, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../..', import.meta.url))

/** Whether andamio is installed as a package of a project, not a checkout. */
export const installed = /[\\/]node_modules[\\/]/.test(root)

/** Set by the command `andamio`. A global, because the bundle has its own copy of this module. */
export const launcher = Symbol.for('andamio.launcher')

/** Set by a user's playbook to its name. */
export const ownPlaybook = Symbol.for('andamio.playbook')

/** The command `andamio`. */
export const cliFile = join(root, 'playbooks/lib/cli.mjs')

/** The programs that `andamio env` puts on the PATH. */
export const programsFolder = join(root, 'playbooks/terminal/bin')

/** Whether this terminal runs `andamio` and the bundled clients without npx. */
export const isOnPath = () =>
  Reflect.get(globalThis, launcher) === 'andamio' || (process.env.PATH ?? '').split(delimiter).includes(programsFolder)

/**
 * Returns the command that starts a command or a playbook, without arguments, so that the user can copy it: `npx andamio
 * up` if that was typed or from a package, `npx zx playbooks/up.mjs` in a checkout, `node site.mjs` for a user's own playbook.
 * @param {string} name
 * @param {readonly string[]} argv
 */
export function calledAs(name, argv = process.argv) {
  const { runner, file } = programIn(argv)
  if (Reflect.get(globalThis, ownPlaybook) === name) return `${runner} ${word(fromHere(file))}`
  if (isOnPath()) return `andamio ${name}`
  if (installed || launcher in globalThis) return `npx andamio ${name}`
  // From outside the checkout, npx would ask the registry for zx or andamio.
  const isInside = join(process.cwd(), '/').startsWith(root)
  const playbook = join(root, 'playbooks', `${name}.mjs`)
  if (existsSync(playbook)) return `${isInside ? 'npx zx' : 'node'} ${word(fromHere(playbook))}`
  return isInside ? `npx andamio ${name}` : `node ${word(fromHere(cliFile))} ${name}`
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
const fromHere = file => relative(process.cwd(), resolve(file))

/**
 * Quotes a path for a shell; like `quote`, but in plain JavaScript.
 * @param {string} path
 */
const word = path => (/^[A-Za-z0-9_/.,:@%+-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`)
