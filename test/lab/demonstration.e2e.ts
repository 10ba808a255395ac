/**
 * An ordinary user builds the default lab from the installed package, and types the file manager's demonstration in a
 * terminal as its page has it. With a folder such as dist/VERSION, the user has only that release's files, and
 * installs them as the manual says. Needs root and tmux. `npm run e2e -- demonstration [FOLDER]`
 */
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { afterAll, beforeAll, expect } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { crictlProgram } from '../../mirror/go-modules.ts'
import { readDemonstration, typePart } from '../support/file-manager-lab/demonstration.ts'
import { installGlobally, withProgramsOnPath } from '../support/global-install.ts'
import { firstUp } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { runScript, useOrdinaryUser, wholeMirror } from '../support/ordinary-user.ts'
import { project, startCommand } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'
import { openTerminal, type Terminal } from '../support/terminal.ts'

const [release] = parseArgs({ allowPositionals: true }).positionals
const user = useOrdinaryUser(release ? [] : [...wholeMirror, crictlProgram], 'student')
const folder = join(user.home, 'Prácticas')
let terminal: Terminal

const within = [...user.within, 'env', '--chdir', folder, ...withProgramsOnPath]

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

async function succeed(command: string): Promise<void> {
  const { exit } = await startCommand(command, [...within, 'andamio', command, '--json']).done
  expect(exit, `exit status of ${command}`).toBe(0)
}

beforeAll(async () => {
  await runScript([], release ? sh`cp -rT ${resolve(release)} ${folder}` : sh`mkdir -p ${folder}`)
  await runScript([], sh`chown -R ${user.uid} ${folder}`)
  if (!release) await installGlobally(user)
  terminal = await openTerminal(within)
})
afterAll(async () => {
  await terminal.close()
  if (!process.env.KEEP_LAB) await runScript(within, 'andamio down --yes')
})

if (release) step("the release's files give the default lab", installRelease, firstUp)
else step('the installed package builds the default lab', () => succeed('up'), firstUp)

step('verify passes', () => succeed('verify'))

for (const part of readDemonstration()) step(part.name, () => typePart(terminal, part))
