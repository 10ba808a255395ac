// @ts-check
// Plain JavaScript: see read-arguments.mjs.
import { exitMeanings } from './option-list.mjs'
import { helpWidth } from './read-arguments.mjs'

/** @import { ExitStatus } from './option-list.mjs' */
/** @import { OptionsFor } from './options.ts' */

/**
 * The part of `--help` that commander does not write: examples, words and exit codes.
 * @param {string} called
 * @param {Pick<OptionsFor, 'examples' | 'exits' | 'uses'>} about
 */
export function teaching(called, { examples = [''], exits = every, uses }) {
  const shown = examples.flatMap(example => fitted(`  ${called} ${example}`.trimEnd()))
  const ends = exits.map(status => hanging(`  ${String(status).padStart(3)}  `, exitMeanings[status]))
  return `\nExamples:\n${shown.join('\n')}\n${meanings(uses)}\nExit codes:\n${ends.join('\n')}\n`
}

/**
 * Explains words that Ansible users do not know.
 * @param {OptionsFor['uses']} uses
 */
function meanings(uses) {
  if (uses && !uses.includes('json')) return ''
  const all = [
    ...(uses && !uses.includes('check')
      ? []
      : [['assumed', 'expected to be ok, judging by the image of a host that does not exist yet']]),
    ['round trip', 'a script or request to a host or API, and its answer'],
    ['MB', 'peak memory use of this program'],
  ]
  const lines = all.map(([word = '', meaning = '']) => hanging(`  ${word.padEnd(10)}  `, meaning))
  return `\nWords (more in docs/reference/output.md):\n${lines.join('\n')}\n`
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
