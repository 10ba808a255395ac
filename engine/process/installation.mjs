// @ts-check
// Which installation of andamio a typed command runs. Plain JavaScript, because `--help` needs it, too.
import { existsSync, readFileSync, realpathSync } from 'node:fs'
import { homedir } from 'node:os'
import { basename, delimiter, dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = resolve(fileURLToPath(new URL('../..', import.meta.url)))

/**
 * Returns the folder of the installation that `import 'andamio'` finds from `folder`: in a node_modules there or
 * above, or the checkout around it, once that has its packages.
 * @param {string} folder
 * @returns {string | undefined}
 */
export function findProjectInstallation(folder) {
  const packages = join(folder, 'node_modules')
  const found = existsSync(packages) ? [join(packages, 'andamio'), folder].find(isInstallation) : undefined
  if (found !== undefined) return realpathSync(found)
  return dirname(folder) === folder ? undefined : findProjectInstallation(dirname(folder))
}

/** @param {string} folder */
const isInstallation = folder => existsSync(commandIn(folder))

/** @param {string} installation */
const commandIn = installation => join(installation, 'playbooks/lib/cli.mjs')

/**
 * @param {string} installation
 * @returns {string | undefined} undefined if the installation is damaged
 */
function versionOf(installation) {
  try {
    return JSON.parse(readFileSync(join(installation, 'package.json'), 'utf8')).version
  } catch {
    return undefined
  }
}

/** A teacher grades, and presses Tab, in a student's folder, whose installation must not run. */
const neverHandedOver = ['grade', '__complete']

/**
 * Returns the command of the project's own installation if that replaces this one, and what the user must know. Only
 * the link of `npm install --global` gives way: npx, `andamio env` and a file's path have chosen already.
 * @param {string} link the file that Node was started with
 * @param {string} name the command that was typed, or whose help is asked for
 * @returns {{ command?: string, damaged?: string, notices: readonly string[] }}
 */
export function chooseInstallation(link, name) {
  const isGlobal =
    basename(link) === 'andamio' && !link.includes('node_modules') && realpathSync(link) === commandIn(root)
  const own = findProjectInstallation(process.cwd()) ?? root
  const notices = isGlobal ? adviseOnPath(link) : []
  if (own === root) return { notices }
  const [ours, theirs] = [root, own].map(versionOf)
  if (!isGlobal || neverHandedOver.includes(name)) {
    if (ours !== theirs)
      notices.push(`Running andamio ${ours} (${root}), not this project's ${theirs ?? 'damaged one'}.`)
    return { notices }
  }
  if (theirs === undefined) return { damaged: own, notices }
  if (ours !== theirs) notices.push(`Running this project's andamio ${theirs} (${own}), not the global ${ours}.`)
  return { command: commandIn(own), notices }
}

/** @param {string} link */
function adviseOnPath(link) {
  const { PATH = '', SHELL = '', SUDO_USER } = process.env
  // sudo has a PATH of its own.
  if (SUDO_USER || PATH.split(delimiter).some(folder => existsSync(join(folder, 'andamio')))) return []
  const folder = dirname(link)
  const home = `${homedir()}/`
  const escaped = (/** @type {string} */ text) => text.replace(/["$`\\]/g, '\\$&')
  const written = folder.startsWith(home) ? `$HOME/${escaped(folder.slice(home.length))}` : escaped(folder)
  const file = startupFiles[basename(SHELL)] ?? '~/.profile'
  return [
    `${folder} is not on your PATH. Add this line to ${file}, and open a new terminal:`,
    `  export PATH="${written}:$PATH"`,
  ]
}

/** @type {Record<string, string>} */
const startupFiles = {
  bash: process.platform === 'darwin' ? '~/.bash_profile' : '~/.bashrc',
  zsh: '~/.zshrc',
  fish: '~/.config/fish/config.fish',
}
