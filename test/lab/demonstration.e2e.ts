/**
 * The README's first command as an ordinary user, and then the file manager's demonstration, typed in a terminal as its
 * page has it. With a folder such as dist/VERSION, the user has only that release's files, and installs them as the
 * manual says. Needs root and tmux. `npm run e2e -- demonstration [FOLDER]`
 */
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { afterAll, beforeAll, expect } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { crictlProgram } from '../../mirror/go-modules.ts'
import manifest from '../../package.json' with { type: 'json' }
import { readDemonstration, typePart } from '../support/file-manager-lab/demonstration.ts'
import { firstUp } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { runScript, useOrdinaryUser, wholeMirror } from '../support/ordinary-user.ts'
import { project } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'
import { openTerminal, type Terminal } from '../support/terminal.ts'

const [release] = parseArgs({ allowPositionals: true }).positionals
const user = useOrdinaryUser(release ? [] : [...wholeMirror, crictlProgram], 'student')
const releaseCopy = join(user.home, 'Prácticas')
let terminal: Terminal

/** Returns the prefix of the user's commands in the checkout. */
function enterCheckout(): readonly string[] {
  // npx changes the mode of the package's programs, so the user must own them, as in a checkout of their own.
  const own = sh`for program in ${Object.values(manifest.bin)}; do
  install -D -o ${user.uid} "$program" ${user.home}/.programs/"$program"
  mount --bind ${user.home}/.programs/"$program" "$program"
done
exec "$@"`
  return ['unshare', '--mount', 'sh', '-euc', own, 'sh', ...user.within]
}

const within = release ? [...user.within, 'env', '--chdir', releaseCopy] : enterCheckout()

async function installRelease(): Promise<void> {
  const page = readFileSync(join(project, 'docs/guides/package.md'), 'utf8')
  const [, commands = ''] = /^## From a release\n.*\n```\n([^`]+)\n```/m.exec(page) ?? []
  expect(commands).toContain('andamio up')
  for (const command of commands.split('\n')) {
    const output = await terminal.type(command)
    say(`$ ${command}\n${output}`)
    if (command.includes('--import')) expect(output).toContain('Nothing is left to build')
  }
}

beforeAll(async () => {
  if (release) await runScript([], sh`cp -rT ${resolve(release)} ${releaseCopy}; chown -R ${user.uid} ${releaseCopy}`)
  terminal = await openTerminal(within)
})
afterAll(async () => {
  await terminal.close()
  if (!process.env.KEEP_LAB) await runScript(within, 'npx --no -- andamio down --yes')
})

if (release) step("the release's files give the default lab", installRelease, firstUp)
else step('up builds the default lab', async () => expect((await user.run('up')).exit).toBe(0), firstUp)

for (const part of readDemonstration()) step(part.name, () => typePart(terminal, part))
