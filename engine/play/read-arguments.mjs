// @ts-check
// Plain JavaScript, because `--help` runs before TypeScript is loaded; on Node 20 loading takes longer than the rest of
// `--help`.
import { CommanderError } from 'commander'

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
    const inventory = argv.find(word => /\.ya?ml$/.test(word))
    if (error.code === 'commander.excessArguments' && inventory !== undefined)
      return { refused, next: `did you mean --inventory ${inventory}?` }
    return { refused, next: hint === undefined ? `${command.name()} --help shows what there is` : sentence(hint) }
  }
}

/**
 * Returns the arguments after the program's own file, whether zx or node runs it.
 * @param {string} file how its path ends
 * @param {readonly string[]} argv
 */
export const argumentsAfter = (file, argv = process.argv) =>
  argv.slice(argv.findIndex(argument => argument.endsWith(file)) + 1)

/**
 * Turns commander's `(Did you mean --check?)` into a next step.
 * @param {string} hint
 */
const sentence = hint => hint.replace(/^\(D/, 'd').replace(/\)$/, '')
