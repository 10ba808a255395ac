// @ts-check
// Plain JavaScript: see read-arguments.mjs.
import { exitMeanings } from './option-list.mjs'
import { helpWidth } from './read-arguments.mjs'

/** @import { ExitStatus } from './option-list.mjs' */
/** @import { OptionsFor } from './options.ts' */

/**
 * The part of `--help` that commander does not write: examples and exit codes.
 * @param {string} called
 * @param {Pick<OptionsFor, 'examples' | 'exits'>} about
 */
export function teaching(called, { examples = [''], exits = every }) {
  const shown = examples.flatMap(example => fitted(`  ${called} ${example}`.trimEnd()))
  const ends = exits.map(status => hanging(`  ${String(status).padStart(3)}  `, exitMeanings[status]))
  return `\nExamples:\n${shown.join('\n')}\n\nExit codes:\n${ends.join('\n')}\n`
}

/**
 * Formats a command and, after several blanks, its description; the description goes below if the line is too long.
 * @param {string} line
 */
function fitted(line) {
  const [, command = line, words] = /^(.*?\S) {2,}(\S.*)$/.exec(line.trimStart()) ?? []
  return line.length <= helpWidth() || words === undefined ? [line] : [`  ${command}`, hanging(' '.repeat(6), words)]
}

/**
 * @param {string} start text before the first line; the others are indented by its length
 * @param {string} words
 */
function hanging(start, words) {
  const lines = ['']
  for (const word of words.split(' ')) {
    const longer = `${lines.at(-1)} ${word}`.trimStart()
    if (start.length + longer.length <= helpWidth()) lines[lines.length - 1] = longer
    else lines.push(word)
  }
  return start + lines.join(`\n${' '.repeat(start.length)}`)
}

const every = /** @type {ExitStatus[]} */ (Object.keys(exitMeanings).map(Number))
