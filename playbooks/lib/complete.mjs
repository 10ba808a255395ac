// @ts-check
// `andamio __complete WORD...`, which the shell calls at a Tab. Plain JavaScript, because the user waits for it.
import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { listBuiltinInventories } from '../../engine/play/arguments/option-list.mjs'
import { commandsByName } from '../../lab/program/commands.mjs'

/**
 * Lists what the last word may become.
 * @param {readonly string[]} words those after `andamio`; the last one may be empty
 * @returns {string[]}
 */
export function complete(words) {
  const [word = '', before] = [words.at(-1), words.slice(0, -1)]
  const [, flag, value = ''] = /^(--[\w-]+)=(.*)$/.exec(word) ?? []
  if (flag) return complete([...before, flag, value]).map(candidate => `${flag}=${candidate}`)
  return listCandidates(before, word).filter(candidate => candidate.startsWith(word))
}

/**
 * @param {readonly string[]} before
 * @param {string} word
 */
function listCandidates([name, ...args], word) {
  if (name === undefined || name === 'help') return [...commandsByName.keys()]
  if (!commandsByName.has(name) || args.includes('--')) return []
  const previous = args.at(-1)
  if (previous === '--inventory' || (previous === '-i' && name !== 'kubectl')) return listInventories()
  if (name === 'kubectl') return askKubectl([...args, word])
  const flags = readFlags(name)
  if (word.startsWith('-')) return [...flags.keys()]
  return flags.get(previous ?? '') ?? []
}

/** Files whose names need quotes are left to the shell. */
const listInventories = () => [
  ...listBuiltinInventories(),
  ...readdirSync('.').filter(name => /^[\p{L}\d][\p{L}\d._-]*\.ya?ml$/u.test(name)),
]

/**
 * A command's long flags, each with its choices. Scripts define them as they run, so they are read from the help.
 * @param {string} name
 * @returns {Map<string, string[]>}
 */
function readFlags(name) {
  const help = outputOf(process.execPath, [fileURLToPath(new URL('cli.mjs', import.meta.url)), 'help', name])
  const rows = help.replace(/\n {5,}/g, ' ').matchAll(/^ {2}(?:-\w, )?(--[\w-]+)(?:.*\(choices: (.*)\))?/gm)
  return new Map([...rows].map(([, flag = '', choices]) => [flag, choices?.match(/(?<=")[\w-]+(?=")/g) ?? []]))
}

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
