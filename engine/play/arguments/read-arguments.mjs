// @ts-check
// Plain JavaScript, because `--help` runs before TypeScript is loaded; loading takes longer than the rest of
// `--help`.
import { CommanderError, Option } from 'commander'
import { listBuiltinInventories } from './option-list.mjs'

/** @import { Command } from 'commander' */

/** Longer lines are hard to read. */
const maxColumns = 100

/**
 * Result of a command line: the help text, an error, or values.
 * @typedef {{ help: string } | { refused: string, next: string } | { values: Record<string, unknown>, args: string[] }} Read
 */

/**
 * Configures commander so that it neither prints nor exits by itself.
 * @param {Command} command
 */
export function quietly(command) {
  return command
    .helpOption('-h, --help', 'show this')
    .allowExcessArguments(false)
    .exitOverride()
    .configureOutput({ writeOut: () => undefined, writeErr: () => undefined })
    .configureHelp({ helpWidth: helpWidth(), minWidthToWrap: 10 })
}

/**
 * Lets `--dry-run` mean `--check`, if the command has only the latter.
 * @param {Command} command
 */
export function acceptDryRun(command) {
  if (!hasFlag(command, '--check') || hasFlag(command, '--dry-run')) return command
  return command.addOption(new Option('--dry-run').implies({ check: true }).hideHelp())
}

/** Number of columns for a program's help. */
export const helpWidth = () => Math.min(process.stdout.columns || maxColumns, maxColumns)

/**
 * Reads `argv` with a command made by `quietly`.
 * @param {Command} command
 * @param {readonly string[]} argv
 * @returns {Read}
 */
export function readArguments(command, argv) {
  try {
    command.parse([...argv], { from: 'user' })
    return { values: command.opts(), args: command.args }
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error
    if (error.code === 'commander.helpDisplayed') return { help: command.helpInformation() }
    const [refused = '', hint] = error.message.replace(/^error: /, '').split('\n')
    const meant =
      error.code === 'commander.excessArguments' ? guessOmittedFlag(command) : translateFlag(command, refused)
    if (meant) return { refused, next: `did you mean ${meant}?` }
    return { refused, next: hint === undefined ? `${command.name()} --help shows what there is` : sentence(hint) }
  }
}

/**
 * For `up ec2`, and for Vagrant's habit of naming a host: `stop worker1`.
 * @param {Command} command
 */
function guessOmittedFlag(command) {
  const inventory = command.args.find(word => /\.ya?ml$/.test(word) || listBuiltinInventories().includes(word))
  if (inventory !== undefined && hasFlag(command, '--inventory')) return `--inventory ${inventory}`
  const areHosts = command.args.every(word => /^(cp|nfs|workers|[a-z-]+\d+)$/.test(word))
  return areHosts && hasFlag(command, '--limit') ? `--limit ${command.args.join(',')}` : undefined
}

/** Our flags, with what other provisioning tools call them. */
const foreignFlags = {
  '--check': ['--dry-run', '--dryrun', '--dry', '--noop'],
  '--inventory': ['--provider', '--driver', '--name', '--lab', '--config'],
  '--yes': ['--auto-approve', '-auto-approve', '--force'],
  '--only': ['--tags'],
  '--skip': ['--skip-tags'],
  '--var': ['--extra-vars', '-e', '--set'],
}

/**
 * @param {Command} command
 * @param {string} message commander's
 */
function translateFlag(command, message) {
  const [, given = ''] = /^unknown option '([^'=]+)/.exec(message) ?? []
  return Object.entries(foreignFlags).find(([ours, theirs]) => theirs.includes(given) && hasFlag(command, ours))?.[0]
}

/**
 * @param {Command} command
 * @param {string} flag
 */
const hasFlag = ({ options }, flag) => options.some(({ long }) => long === flag)

/**
 * Turns commander's `(Did you mean --check?)` into a next step.
 * @param {string} hint
 */
const sentence = hint => hint.replace(/^\(D/, 'd').replace(/\)$/, '')
