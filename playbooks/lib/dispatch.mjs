// @ts-check
// Finds the command that `andamio` was called with.
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Command } from 'commander'
import { cliFile, isOnPath, launcher } from '../../engine/inventory/called-as.mjs'
import { quietly, readArguments } from '../../engine/play/arguments/read-arguments.mjs'
import { watchOutput } from '../../engine/process/output.mjs'
import { commands } from '../../lab/program/commands.mjs'

const [, file = '', ...words] = process.argv
const isLink = basename(file) === 'andamio'
// npx and npm scripts find the link in node_modules/.bin, which is not on the user's PATH.
const typed = isOnPath() || (isLink && !file.includes('node_modules')) ? 'andamio' : 'npx andamio'
if (isLink) Reflect.set(globalThis, launcher, typed)

/** Our commands, with what other tools call them. These are only suggested: `delete` may be meant for a pod. */
const synonyms = {
  up: ['start', 'create', 'launch', 'provision', 'resume', 'apply', 'deploy', 'install'],
  'up --check': ['plan', 'check', 'diff', 'validate'],
  'up --update': ['update', 'upgrade'],
  stop: ['halt', 'pause', 'suspend', 'shutdown'],
  down: ['destroy', 'delete', 'remove', 'rm', 'teardown', 'uninstall', 'reset'],
  status: ['ps', 'info'],
  list: ['ls', 'global-status'],
  ssh: ['shell', 'login'],
  checkpoint: ['snapshot', 'revert', 'rollback'],
  forward: ['tunnel', 'port-forward', 'service'],
  env: ['use', 'switch', 'profile', 'completion'],
  image: ['load', 'build'],
  kubectl: ['get', 'describe', 'apply', 'create', 'delete'],
}

/** @param {string} word */
function adviseOnHabit(word) {
  if (/^(-i|--inventory)\b/.test(word)) return `options follow the command: ${typed} status --inventory NAME`
  const meant = Object.entries(synonyms).flatMap(([ours, theirs]) => (theirs.includes(word) ? [ours] : []))
  const hints = meant.map(ours => {
    const summary = commands.get(ours)?.summary
    return `did you mean ${ours}?${summary ? ` (${summary})` : ''}`
  })
  return hints.join('\n        ') || undefined
}

const [name = '--help', ...args] = words[0] === 'help' ? [...words.slice(1, 2), '--help'] : words
if (commands.has(name)) {
  process.argv = [process.execPath, cliFile, ...args]
  await (await import('./playbook.mjs')).command(name)
} else if (name === '__complete') {
  watchOutput()
  const { complete } = await import('./complete.mjs')
  for (const candidate of await complete(args)) process.stdout.write(`${candidate}\n`)
} else if (['--version', '-V', 'version'].includes(name)) {
  watchOutput()
  process.stdout.write(`${JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8')).version}\n`)
} else {
  watchOutput()
  const command = quietly(new Command(typed).description('Builds real Kubernetes labs over SSH.'))
  command.usage('<command> [options]').option('-V, --version', 'show the version').helpCommand(false)
  for (const [name, { group, summary }] of commands)
    command.command(name).summary(summary).helpGroup(`${group} commands:`)
  const read = readArguments(command, [name])
  if ('help' in read)
    process.stdout.write(
      `${read.help}\nEach command has --help. Manuals: ${fileURLToPath(new URL('../../docs', import.meta.url))}\n`,
    )
  else if ('refused' in read) {
    process.stderr.write(`error   ${read.refused}\nnext    ${adviseOnHabit(name) ?? read.next}\n`)
    process.exitCode = 64
  }
}
