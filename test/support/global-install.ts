/** andamio, installed once by an ordinary user with the manual's command. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { sh } from '../../engine/shell/sh.ts'
import type { defineOrdinaryUser } from './ordinary-user.ts'
import { project } from './run-playbook.ts'

const checkout = '../andamio'

/** Runs a command as a new terminal does, once the user has added the line for the PATH that andamio prints. */
export const withProgramsOnPath = ['sh', '-c', 'export PATH="$HOME/.local/bin:$PATH" && exec "$@"', 'sh'] as const

/** Returns what the command prints. `source` is a checkout, an archive or a git URL. */
export function installGlobally(user: ReturnType<typeof defineOrdinaryUser>, source = checkout): Promise<string> {
  const [command = ''] =
    /^npm install --global .*/m.exec(readFileSync(join(project, 'docs/guides/package.md'), 'utf8')) ?? []
  const registry = execFileSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' }).trim()
  return user.sh(sh`printf 'registry=%s\nprefer-offline=true\n' ${registry} >~/.npmrc
bash -c ${command.replace(checkout, sh`${source}`)} 2>&1`)
}
