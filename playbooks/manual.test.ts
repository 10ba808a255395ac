// Gives every andamio command in the manual's code blocks to the parser of that command.
import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { optionsOf } from '../engine/play/arguments/options.ts'
import { readOptions } from '../engine/play/arguments/read-options.mjs'
import { loadCommand } from '../lab/program/commands.mjs'

const project = new URL('../', import.meta.url)
const list = (folder: string, recursive: boolean) =>
  readdirSync(new URL(folder, project), { recursive, encoding: 'utf8' }).map(name => folder + name)
const pages = [
  ...['', 'systems/', 'test/support/conformance/'].flatMap(folder => list(folder, false)),
  ...['docs/', 'rubrics/'].flatMap(folder => list(folder, true)),
].filter(name => name.endsWith('.md'))

const start =
  /(?:^\s*|&& |\bif |\bsudo |=\S+ )(?:(?:npx )?andamio +([\w-]+)|npx zx (?:playbooks|scripts)\/([\w-]+)\.mjs)(.*)/
const otherProgram = /^\s*(curl|docker|git|helm|kubectl|node|npm|npx|resolvectl|rsync|scp|ssh|sudo) \S/

/** In a block with prompts, the other lines are output. */
function listCommandLines(page: string): readonly string[] {
  const blocks = [...page.matchAll(/^ *```.*\n([\s\S]*?)^ *```/gm)].map(([, block = '']) => block)
  return blocks
    .flatMap(block => block.match(/(?<=^\$ ).*/gm) ?? block.split('\n'))
    .map(line => line.replace(/^(?:eval "|\w+=)\$\((.*?)\)"?/, '$1'))
    .filter(line => start.test(line) || otherProgram.test(line))
}

/** Splits as a shell does, up to a comment, a redirection or the next command. */
function splitArguments(text: string): readonly string[] {
  const words = text.match(/(?:\$\([^)]*\)|'[^']*'|"[^"]*"|[^\s'";])+|;/g) ?? []
  const end = words.findIndex(word => /^(#|;|&|\||\d?[<>])/.test(word))
  return words.slice(0, end < 0 ? undefined : end).map(word => word.replace(/(['"])(.*?)\1/g, '$2'))
}

/** Throws what a user would be told. */
async function parse(line: string): Promise<void> {
  const [, command, name = command ?? '', rest = ''] = start.exec(line) ?? []
  // A command that takes any arguments would accept its explanation.
  if (/\S {2,}[^\s#]/.test(line.replace(/ #.*/, ''))) throw new Error('its explanation needs a #')
  if (!start.test(line) || ['help', '--help', '--version'].includes(name)) return
  const about = await loadCommand(name)
  const args = splitArguments(rest)
  if (args.includes('--help')) return
  optionsOf(name, readOptions(name, args, about), about)
}

test('every command in the manual can be pasted', async () => {
  const lines = pages.flatMap(page =>
    listCommandLines(readFileSync(new URL(page, project), 'utf8')).map(line => ({ page, line })),
  )
  const wrong: string[] = []
  for (const { page, line } of lines) await parse(line).catch(error => wrong.push(`${page}: ${line}: ${error.message}`))
  expect(lines.length).toBeGreaterThan(80)
  expect(wrong).toEqual([])
})

test('the manual installs the archive that npm pack makes', () => {
  const read = (path: string) => readFileSync(new URL(path, project), 'utf8')
  const archives = pages.flatMap(page => read(page).match(/andamio-[\d.]+tgz/g) ?? [])
  expect([...new Set(archives)]).toEqual([`andamio-${JSON.parse(read('package.json')).version}.tgz`])
})

test.each([
  ['npx andamio stauts', 'no command stauts'],
  ['npx andamio up --chekc', "unknown option '--chekc'"],
  ['npx zx playbooks/up.mjs --out plan.json', '--out requires --check'],
  ['npx andamio init --from nowhere', 'Allowed choices'],
  ['npx andamio forward   local ports', 'needs a #'],
  ['kubectl get pods   all of them', 'needs a #'],
])('%s is found to be wrong', (line, message) => expect(parse(line)).rejects.toThrow(message))
