// @ts-check
// Plain JavaScript: see read-arguments.mjs.

import { Help } from 'commander'
import { exitMeanings } from './option-list.mjs'
import { helpWidth } from './read-arguments.mjs'

/** @import { ExitStatus } from './option-list.mjs' */
/** @import { OptionsFor } from './options.ts' */

/**
 * The part of `--help` that commander does not write: examples and exit codes.
 * @param {string} called
 * @param {Pick<OptionsFor, 'examples' | 'exits'>} about
 */
export function helpFooter(called, { examples = [''], exits = every }) {
  const shown = examples.flatMap(example => formatExample(`  ${called} ${example}`.trimEnd()))
  const ends = exits.map(status => indentHanging(`  ${String(status).padStart(3)}  `, exitMeanings[status]))
  return `\nExamples:\n${shown.join('\n')}\n\nExit codes:\n${ends.join('\n')}\n`
}

/**
 * Formats a command and, after several blanks, its description; the description goes below if the line is too long.
 * @param {string} line
 */
function formatExample(line) {
  const [, command = line, text] = /^(.*?\S) {2,}(\S.*)$/.exec(line.trimStart()) ?? []
  return line.length <= helpWidth() || text === undefined
    ? [line]
    : [`  ${command}`, indentHanging(' '.repeat(6), text)]
}

/**
 * @param {string} start text before the first line; the others are indented by its length
 * @param {string} text
 */
function indentHanging(start, text) {
  const wrapped = formatter.boxWrap(text, helpWidth() - start.length)
  return start + wrapped.replaceAll('\n', `\n${' '.repeat(start.length)}`)
}

const formatter = Object.assign(new Help(), { minWidthToWrap: 10 })
const every = /** @type {ExitStatus[]} */ (Object.keys(exitMeanings).map(Number))
