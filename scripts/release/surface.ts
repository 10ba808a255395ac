// What users' programs can rely on in a checkout. playbooks/surface.test.ts holds the next release against it.
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseCommands, parseHelp, readCheckSources, readErrorCodes, type Surface } from '../../lab/testing/surface.ts'

/** Runs in the checkout, with its own modules. */
const printVocabulary = `import * as vocabulary from './lab/program/vocabulary.ts'
import { systemsByKey as systems } from './lab/inventory/lab-systems.ts'
import { upstreamVars as upstream } from './kube/upstream.ts'
const defaultsOf = all => Object.fromEntries(Object.entries(all).map(([key, { name, vars }]) => [key, { name, vars }]))
const [words, resources] = [vocabulary, vocabulary.resources].map(Object.keys)
const promised = [...words, 'phases']
console.log(JSON.stringify({ words: promised, resources, upstream, roles: defaultsOf(vocabulary.roles), systems: defaultsOf(systems) }))`

export function readSurface(checkout: string): Surface {
  const runNode = (...args: string[]): string =>
    execFileSync(process.execPath, args, { cwd: checkout, encoding: 'utf8' })
  const commands = parseCommands(runNode('playbooks/lib/cli.mjs', '--help'))
  const client = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')).bin.clienteFileManager
  const checks = readCheckSources(checkout).match(/(?<=')(S\d|CIS)-[\w-]*\w(?=')|(?<=id: ')site-[\w-]+/g)
  return {
    programs: Object.fromEntries(
      [client, 'playbooks/up.mjs', 'playbooks/down.mjs', ...commands.map(name => `playbooks/lib/cli.mjs ${name}`)].map(
        line => [line, parseHelp(runNode(...line.split(' '), '--help'))],
      ),
    ),
    ...JSON.parse(runNode('--input-type=module', '--eval', printVocabulary)),
    errors: readErrorCodes(checkout),
    commands,
    exports: JSON.parse(runNode('-e', "import('andamio').then(all => console.log(JSON.stringify(Object.keys(all))))")),
    inventories: readdirSync(join(checkout, 'inventory')).filter(file => file.endsWith('.yaml')),
    checks: [...new Set(checks)].sort(),
  }
}
