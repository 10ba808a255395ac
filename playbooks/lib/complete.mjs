// @ts-check
// `andamio __complete WORD...`, which the shell calls at a Tab. Plain JavaScript, because the user waits for it.

import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { listBuiltinInventories } from '../../engine/play/arguments/option-list.mjs'
import { createParser } from '../../engine/play/arguments/read-options.mjs'
import { commands, loadCommand } from '../../lab/program/commands.mjs'

/**
 * Lists what the last word may become.
 * @param {readonly string[]} words those after `andamio`; the last one may be empty
 * @returns {Promise<string[]>}
 */
export async function complete(words) {
  const [word = '', before] = [words.at(-1), words.slice(0, -1)]
  const [, flag, value = ''] = /^(--[\w-]+)=(.*)$/.exec(word) ?? []
  if (flag) return (await complete([...before, flag, value])).map(candidate => `${flag}=${candidate}`)
  return (await listCandidates(before, word)).filter(candidate => candidate.startsWith(word))
}

/**
 * @param {readonly string[]} before
 * @param {string} word
 */
async function listCandidates([name, ...args], word) {
  if (name === undefined || name === 'help') return [...commands.keys()]
  if (!commands.has(name) || args.includes('--')) return []
  const previous = args.at(-1)
  if (previous === '--inventory' || (previous === '-i' && name !== 'kubectl')) return listInventories()
  if (name === 'kubectl') return askKubectl([...args, word])
  const flags = createParser(name, await loadCommand(name)).options.filter(({ hidden }) => !hidden)
  if (word.startsWith('-')) return [...flags.flatMap(({ long }) => long ?? []), '--help']
  return flags.find(({ long }) => long === previous)?.argChoices ?? []
}

/** Files whose names need quotes are left to the shell. */
const listInventories = () => [
  ...listBuiltinInventories(),
  ...readdirSync('.').filter(name => /^[\p{L}\d][\p{L}\d._-]*\.ya?ml$/u.test(name)),
]

/**
 * kubectl answers with lines of `CANDIDATE<tab>DESCRIPTION`, and then `:DIRECTIVE`. With 8, they are file extensions.
 * @param {readonly string[]} words
 */
function askKubectl(words) {
  const lines = outputOf('kubectl', ['__complete', ...words])
    .trimEnd()
    .split('\n')
  return lines.pop() === ':8' ? [] : lines.map(line => line.replace(/\t.*/, ''))
}

/**
 * @param {string} program
 * @param {readonly string[]} args
 */
const outputOf = (program, args) => spawnSync(program, args, { encoding: 'utf8', timeout: 20_000 }).stdout ?? ''
